// Between two sites with services in both directions, each packet matches a route of its sender. Of two addresses, the one that
// spoke first then counts as the client, unless that first packet is plainly an answer, as after a restart.
// Any thread may call this: a race can only change who counts.
#pragma once

#include <atomic>

#include "flows.h"

namespace arctic::tunnel {

class Askers {
 public:
  // An echo reply, or UDP from the port of a server to that of a client. RTP's ports begin at 10,000.
  static bool LooksLikeAnswer(const Packet& packet, const uint8_t* bytes, size_t length) {
    if (packet.fragment || length < packet.header + 4u) return false;
    const uint8_t* at = bytes + packet.header;
    if (packet.protocol == kUdp) return Read16(at) < 10'000 && Read16(at + 2) >= 32'768;
    return (packet.protocol == kIcmp && at[0] == 0) || (packet.protocol == kIcmp6 && at[0] == 129);
  }

  // Whether the packet's destination is the client.
  bool IsAnswer(const Packet& packet, uint32_t now_s, bool looks_like_answer = false) {
    uint64_t source = 0, dest = 0;
    for (size_t i = 0; i < packet.address_length; i += 4) {
      source = MixHash(source, Read32(packet.source + i));
      dest = MixHash(dest, Read32(packet.dest + i));
    }
    const uint64_t pair = MixHash(source + dest, 0);
    std::atomic<uint64_t>& slot = slots_[(pair >> 32) % slots_.size()];
    // The pair, with its direction in the last bit.
    const uint32_t own = static_cast<uint32_t>(pair >> 33 << 1) | (source < dest ? 1 : 0);
    const uint64_t before = slot.load(std::memory_order_relaxed);
    const bool is_idle = now_s - static_cast<uint32_t>(before) > kIdleSeconds;
    const uint32_t first = is_idle ? own ^ (looks_like_answer ? 1 : 0) : static_cast<uint32_t>(before >> 32);
    // Another pair keeps its slot while it is active.
    if ((first ^ own) > 1) return false;
    if (const uint64_t after = uint64_t{first} << 32 | now_s; after != before) slot.store(after, std::memory_order_relaxed);
    return first != own;
  }

 private:
  // As conntrack's for UDP.
  static constexpr uint32_t kIdleSeconds = 30;

  std::array<std::atomic<uint64_t>, 2048> slots_{};
};

}  // namespace arctic::tunnel
