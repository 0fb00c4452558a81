// The frames of the tunnel's link: any stream in any pieces, and the queue in front of a socket that stalls.
#pragma once

#include "../../../src/native/tunnel/link_frames.h"
#include "states.h"

namespace arctic::tunnel {

// The datagrams of a stream that arrives in pieces of `piece` bytes, up to a broken frame.
inline std::vector<std::vector<uint8_t>> Reassemble(const uint8_t* bytes, size_t length, size_t piece) {
  std::vector<std::vector<uint8_t>> datagrams;
  std::vector<uint8_t> buffer(length + 1);
  LinkReader reader;
  for (size_t at = 0; at < length; at += piece) {
    const size_t held = reader.Resume(buffer.data()), got = std::min(piece, length - at);
    Require(held < kMaxLinkFrame, "less than a frame is held");
    memcpy(buffer.data() + held, bytes + at, got);
    const auto keep = [&](const uint8_t* one, size_t size) {
      Require(size >= kOverhead, "a datagram has a header and a tag");
      datagrams.emplace_back(one, one + size);
    };
    if (!reader.Read(buffer.data(), held + got, keep)) break;
  }
  return datagrams;
}

inline void Linking(const uint8_t* bytes, size_t length) {
  if (length == 0) return;
  Require(Reassemble(bytes + 1, length - 1, bytes[0] + 1u) == Reassemble(bytes + 1, length - 1, length), "pieces change nothing");

  // Each datagram carries its number and its time.
  LinkQueue queue;
  int64_t now = 0;
  uint32_t pushed = 0, last[2] = {0, 0};
  size_t gone = 0;
  const auto take = [&](size_t enough) {
    std::vector<uint8_t> out;
    queue.Take(&out, enough, now);
    for (const std::vector<uint8_t>& one : Reassemble(out.data(), out.size(), out.size())) {
      Require(std::exchange(last[one[2] != 0], Load32(&one[4])) < Load32(&one[4]), "each kind keeps its order");
      Require(now - Load32(&one[8]) <= LinkQueue::kMaxWaitUs, "no old datagram leaves");
      gone += 1;
    }
  };
  for (size_t i = 0; i + 3 <= std::min<size_t>(length, 300); i += 3) {
    now += bytes[i] * 100;
    std::vector<uint8_t> datagram(kOverhead + bytes[i + 1] * bytes[i + 1]);
    datagram[1] = kVersion;
    datagram[2] = bytes[i + 2] & kOvertakes;
    Store32(&datagram[4], ++pushed);
    Store32(&datagram[8], static_cast<uint32_t>(now));
    queue.Push(datagram.data(), datagram.size(), now);
    Require(queue.bytes() <= LinkQueue::kMaxBytes, "the queue is bounded");
    if (bytes[i + 2] > 200) take(bytes[i] * 64u);
  }
  take(SIZE_MAX);
  Require(queue.bytes() == 0 && gone + queue.TakeDropped() == pushed, "each datagram leaves or counts as dropped");
}

}  // namespace arctic::tunnel
