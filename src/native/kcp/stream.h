// One conversation: KCP's ordered, reliable stream of bytes in numbered segments, each direction with its own window.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "../line/claims.h"
#include "datagram.h"

namespace arctic::kcp {

struct Segment {
  uint32_t number = 0;
  uint16_t length = 0;
  // Sending: the stamp of the datagram in which it went last; 0 before it went.
  uint64_t counter = 0;
  bool acked = false, waits_again = false;
  uint8_t bytes[kMostSegment];
};

using SegmentPtr = std::unique_ptr<Segment>;

// What all associations with one peer hold together, so that a peer gains nothing by having many.
struct Holdings {
  // In use, of both directions.
  size_t segments = 0;
  // That may still come under the windows told.
  size_t promised = 0;
  // That the peer has begun.
  size_t conversations = 0;
};

// Segments that were used already; the allocator is not asked for every packet.
class SegmentPool {
 public:
  explicit SegmentPool(std::shared_ptr<Holdings> holdings) : holdings_(std::move(holdings)) {}

  SegmentPtr Take();
  void Give(SegmentPtr segment);
  // Gives the spare ones back to the allocator.
  void Trim() { spare_.clear(); }
  Holdings& holdings() { return *holdings_; }
  const Holdings& holdings() const { return *holdings_; }

 private:
  static constexpr size_t kMostSpare = 4096;
  std::vector<SegmentPtr> spare_;
  std::shared_ptr<Holdings> holdings_;
};

class SendQueue {
 public:
  // `first`: segments that may leave before the peer has said what it takes.
  SendQueue(SegmentPool* pool, uint32_t first) : pool_(pool), edge_(first) {}
  ~SendQueue() { Clear(); }

  // In segments of at most `most` bytes.
  void Write(const uint8_t* bytes, size_t length, size_t most);
  // One to be repeated, or else the next new one inside the window. At least `backlog` bytes of its kind have to wait.
  Segment* Next(size_t backlog);
  void OnSent(Segment* segment, uint64_t counter);
  void Ack(uint32_t number);
  void AckBefore(uint32_t una);
  // The datagram `counter` is lost: what it carried goes again, unless it has gone again since.
  void Lost(uint32_t number, uint64_t counter);
  // As far as the peer takes segments; it never moves back.
  void SetEdge(uint32_t edge) {
    if (static_cast<int32_t>(edge - edge_) > 0) edge_ = edge;
  }
  void Clear();

  bool empty() const { return segments_.empty(); }
  bool sendable() const { return !again_.empty() || (fresh_ != end() && static_cast<int32_t>(edge_ - fresh_) > 0); }
  // There is new data, and the peer's window is shut.
  bool blocked() const { return fresh_ != end() && static_cast<int32_t>(edge_ - fresh_) <= 0; }
  size_t unsent() const { return unsent_; }
  uint64_t repeated() const { return repeated_; }
  // Segments that have left for the first time.
  uint64_t begun() const { return begun_; }

 private:
  uint32_t end() const { return first_ + static_cast<uint32_t>(segments_.size()); }
  Segment* Find(uint32_t number);
  void PopAcked();

  SegmentPool* pool_;
  std::deque<SegmentPtr> segments_;
  std::deque<uint32_t> again_;
  // Numbers of segments_[0] and of the first that has never been sent.
  uint32_t first_ = 0, fresh_ = 0;
  uint32_t edge_;
  size_t unsent_ = 0;
  uint64_t repeated_ = 0, begun_ = 0;
};

class ReceiveQueue {
 public:
  // The most a sender starts with, in segments: so many are taken whatever was promised.
  static constexpr uint32_t kFirstWindow = 1024;
  static constexpr uint32_t kLeastWindow = 8;
  static constexpr uint32_t kMostWindow = 32768;

  ReceiveQueue(SegmentPool* pool, uint32_t first) : pool_(pool), size_(first), promised_(std::min(first, kFirstWindow)) {
    CountPromised(promised_);
  }
  ~ReceiveQueue() { Clear(); }

  // False when it lies beyond the window that was promised.
  bool Push(uint32_t number, const uint8_t* bytes, size_t length);
  // Copies what can be read, at most `room` bytes, and leaves it there.
  size_t Peek(uint8_t* to, size_t room) const;
  // Takes bytes that Peek has shown. `most` bounds the window, in segments.
  void Consume(size_t length, int64_t now_us, int64_t rtt_us, uint32_t most);
  bool readable() const { return !ready_.empty(); }
  // Nothing is read any more, so what still comes is not kept.
  void Clear();

  uint32_t next() const { return next_; }
  // Segments from `next` on that may come; noted as told.
  uint16_t Window();
  // Whether the window has grown by so much that the peer ought to know.
  bool ought_tell() const;

 private:
  uint32_t Edge() const;
  void CountPromised(size_t promised) {
    pool_->holdings().promised += promised - counted_;
    counted_ = promised;
  }

  SegmentPool* pool_;
  std::deque<SegmentPtr> ready_;
  // Out of order: waiting_[0] has number next_, null where one is missing.
  std::deque<SegmentPtr> waiting_;
  // Bytes of ready_[0] that are taken.
  size_t taken_ = 0;
  uint32_t next_ = 0;
  uint32_t size_, promised_;
  // Of this one, in the holdings.
  size_t counted_ = 0;
  // First segment that is not taken any more.
  uint32_t limit_ = kFirstWindow;
  uint32_t consumed_ = 0;
  int64_t measured_at_ = 0;
};

struct Stream {
  using Order = std::multimap<uint64_t, Stream*>;

  Stream(uint32_t number, SegmentPool* pool, uint32_t first_sent, uint32_t first_received)
      : conversation(number), send(pool, first_sent), receive(pool, first_received) {}

  const uint32_t conversation;
  // Whoever reads and writes it; null once it has let go.
  void* owner = nullptr;
  SendQueue send;
  ReceiveQueue receive;
  // These two belong to Turns.
  line::Client client = 0;
  std::optional<Order::iterator> turn;
  // Its owner lets no standby lane carry it.
  bool avoids_standby = false;
  // In the association's lists.
  // Its owner has found it fast enough for so many unsent bytes, however many conversations there are.
  size_t earned_unsent = 0;
  bool told_readable = false, told_writable = true, tell_window = false, killed = false, overrun = false;
  int tell_again = 0;
};

}  // namespace arctic::kcp
