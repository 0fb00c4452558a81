// The order in which conversations send: start-time fair queueing, weighted by class and client (line/claims.h). A conversation
// that had nothing to send a moment ago is sparse, and its first segment goes before the others (RFC 8290, 4.2).
#pragma once

#include "stream.h"

namespace arctic::kcp {

class Turns {
 public:
  // Does nothing if the conversation has a turn already.
  void Add(Stream* stream, bool sparse) {
    if (stream->turn) return;
    stream->turn = order_.emplace(sparse ? kSparse : served_, stream);
    claims_.Add(stream->client);
  }
  void Remove(Stream* stream) {
    if (!stream->turn) return;
    order_.erase(*stream->turn);
    stream->turn.reset();
    claims_.Remove(stream->client);
  }
  void SetClient(Stream* stream, line::Client client) {
    if (stream->turn) {
      claims_.Remove(stream->client);
      claims_.Add(client);
    }
    stream->client = client;
  }
  // The conversation has sent these bytes. It gets another turn even if it has no more, so that it is not sparse at once.
  void Charge(Stream* stream, size_t bytes) {
    auto node = order_.extract(*stream->turn);
    served_ = std::max(served_, node.key());
    node.key() = served_ + bytes * claims_.Price(stream->client);
    stream->turn = order_.insert(std::move(node));
  }

  bool empty() const { return order_.empty(); }
  Stream* first() const { return order_.begin()->second; }
  // The first that is wanted, among so many that are not sparse.
  template <typename Wanted>
  Stream* FirstBulk(size_t looks, Wanted wanted) const {
    for (auto at = order_.upper_bound(kSparse); at != order_.end() && looks-- > 0; ++at) {
      if (wanted(at->second)) return at->second;
    }
    return nullptr;
  }
  bool sparse() const { return !empty() && order_.begin()->first == kSparse; }
  const Stream::Order& all() const { return order_; }
  line::Claims* claims() { return &claims_; }

 private:
  static constexpr uint64_t kSparse = 0;

  Stream::Order order_;
  uint64_t served_ = kSparse + 1;
  line::Claims claims_;
};

}  // namespace arctic::kcp
