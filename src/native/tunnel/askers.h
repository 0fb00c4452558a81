// Between two sites with services in both directions, each packet matches a route of its sender. The client of a conversation
// then decides which service the packet belongs to. An ICMP type or a server's port shows the client; otherwise it is the end
// that spoke first. Any thread may call this: a race can only change who counts as the client.
#pragma once

#include <atomic>

#include "flows.h"

namespace arctic::tunnel {

class Askers {
 public:
  // Whether the packet's destination is the client.
  bool IsAnswer(const Packet& packet, const uint8_t* bytes, size_t length, uint32_t now_s) {
    const bool six = packet.version == 6;
    if (!packet.fragment) return IsAnswer(packet, packet.protocol, bytes + packet.header, length - packet.header, now_s);
    const size_t transport = packet.header + (six ? 8u : 0u);
    if (length < transport) return false;
    // Only the first fragment has ports. The later ones follow it.
    std::atomic<bool>& last = fragments_[(FlowHash(0, packet, 0, nullptr) + Read16(bytes + (six ? 46 : 4))) % fragments_.size()];
    if (six ? Read16(bytes + 42) >> 3 != 0 : (Read16(bytes + 6) & 0x1fff) != 0) return last.load(std::memory_order_relaxed);
    const bool is_answer = IsAnswer(packet, six ? bytes[40] : packet.protocol, bytes + transport, length - transport, now_s);
    last.store(is_answer, std::memory_order_relaxed);
    return is_answer;
  }

 private:
  // As conntrack's for UDP.
  static constexpr uint32_t kIdleSeconds = 30;
  static constexpr size_t kWays = 4;

  // RTP's ports begin at 10,000.
  static bool IsServerAndClient(uint16_t server, uint16_t client) { return server < 10'000 && client >= 32'768; }

  bool IsAnswer(const Packet& packet, uint8_t protocol, const uint8_t* transport, size_t length, uint32_t now_s) {
    if (length >= 4 && (protocol == kIcmp || protocol == kIcmp6)) {
      if (transport[0] == (protocol == kIcmp ? 8 : 128)) return false;
      if (transport[0] == (protocol == kIcmp ? 0 : 129)) return true;
    }
    uint64_t source = 0, dest = 0;
    if (length >= 4 && (protocol == kUdp || protocol == kTcp)) {
      const uint16_t from = Read16(transport), to = Read16(transport + 2);
      if (IsServerAndClient(from, to) || IsServerAndClient(to, from)) return from < to;
      source = MixHash(0, from);
      dest = MixHash(0, to);
    }
    for (size_t i = 0; i < packet.address_length; i += 4) {
      source = MixHash(source, Read32(packet.source + i));
      dest = MixHash(dest, Read32(packet.dest + i));
    }
    const uint64_t conversation = MixHash(source + dest, protocol);
    // The conversation, with its direction in the last bit.
    const uint32_t own = static_cast<uint32_t>(conversation >> 33 << 1) | (source < dest ? 1 : 0);
    std::atomic<uint64_t>* idle = nullptr;
    for (size_t way = 0; way < kWays; ++way) {
      std::atomic<uint64_t>& slot = slots_[((conversation >> 20) + way) % slots_.size()];
      const uint64_t before = slot.load(std::memory_order_relaxed);
      const auto first = static_cast<uint32_t>(before >> 32);
      if (now_s - static_cast<uint32_t>(before) > kIdleSeconds) {
        idle = &slot;
      } else if ((first ^ own) <= 1) {
        if (static_cast<uint32_t>(before) != now_s) slot.store(uint64_t{first} << 32 | now_s, std::memory_order_relaxed);
        return first != own;
      }
    }
    // Other conversations keep their slots while they are active.
    if (idle != nullptr) idle->store(uint64_t{own} << 32 | now_s, std::memory_order_relaxed);
    return false;
  }

  std::array<std::atomic<uint64_t>, 4096> slots_{};
  std::array<std::atomic<bool>, 256> fragments_{};
};

}  // namespace arctic::tunnel
