// The tunnel's datagrams on a TCP link, for a path that passes no UDP. Pure. Times are microseconds.
//
//    | length u16 BE | a sealed datagram (datagram.h) |
//
// A frame of length 0 is a greeting. A length that is too short for a datagram closes the link.
#pragma once

#include <string.h>

#include <deque>
#include <utility>
#include <vector>

#include "../base/byte_order.h"
#include "datagram.h"

namespace arctic::tunnel {

constexpr size_t kLengthBytes = 2;
constexpr size_t kMaxLinkFrame = kLengthBytes + UINT16_MAX;

// Cuts the stream into datagrams. Between two reads it holds less than one frame.
class LinkReader {
 public:
  // Copies the unfinished frame to the beginning of `buffer`, and answers its length. The next bytes belong behind it.
  size_t Resume(uint8_t* buffer) const {
    if (!rest_.empty()) memcpy(buffer, rest_.data(), rest_.size());
    return rest_.size();
  }

  // Calls `each(bytes, length)` with the datagrams in such a buffer. False if the format is broken.
  template <typename F>
  bool Read(uint8_t* buffer, size_t filled, const F& each) {
    size_t at = 0;
    while (filled - at >= kLengthBytes) {
      const size_t length = Load16(buffer + at);
      if (length > 0 && length < kOverhead) return false;
      if (filled - at - kLengthBytes < length) break;
      if (length > 0) each(buffer + at + kLengthBytes, length);
      at += kLengthBytes + length;
    }
    rest_.assign(buffer + at, buffer + filled);
    return true;
  }

 private:
  std::vector<uint8_t> rest_;
};

// The datagrams that the socket has not taken yet. TCP would deliver each of them however late, so the old ones are dropped here.
class LinkQueue {
 public:
  // A call has no use for a later packet, and a bulk sender needs the loss to slow down.
  static constexpr int64_t kMaxWaitUs = 100'000;
  // Two batches of a sender.
  static constexpr size_t kMaxBytes = 512 * 1024;

  void Push(const uint8_t* datagram, size_t length, int64_t now) {
    std::vector<uint8_t> frame(kLengthBytes + length);
    Store16(frame.data(), static_cast<uint16_t>(length));
    if (length > 0) memcpy(frame.data() + kLengthBytes, datagram, length);
    bytes_ += frame.size();
    (MayOvertake(datagram, length) ? urgent_ : others_).push_back({std::move(frame), now});
    while (bytes_ > kMaxBytes) Drop(others_.empty() ? urgent_ : others_);
  }

  // Appends whole frames to `out` until that has `enough` bytes. Datagrams that may overtake come first.
  void Take(std::vector<uint8_t>* out, size_t enough, int64_t now) {
    for (Frames* frames : {&urgent_, &others_}) {
      while (!frames->empty() && now - frames->front().at > kMaxWaitUs) Drop(*frames);
      for (; !frames->empty() && out->size() < enough; Pop(*frames))
        out->insert(out->end(), frames->front().bytes.begin(), frames->front().bytes.end());
    }
  }

  size_t bytes() const { return bytes_; }
  size_t TakeDropped() { return std::exchange(dropped_, 0); }

 private:
  struct Frame {
    std::vector<uint8_t> bytes;
    int64_t at;
  };
  using Frames = std::deque<Frame>;

  void Pop(Frames& frames) {
    bytes_ -= frames.front().bytes.size();
    frames.pop_front();
  }
  void Drop(Frames& frames) {
    Pop(frames);
    dropped_ += 1;
  }

  Frames urgent_, others_;
  size_t bytes_ = 0, dropped_ = 0;
};

}  // namespace arctic::tunnel
