// Between two sites with services in both directions, each packet matches a route of its sender. The client of a conversation
// then decides which service the packet belongs to. An ICMP type or a server's port shows the client; otherwise it is the end
// that spoke first. Any thread may call this: a race can only change who counts as the client.
#pragma once

#include <atomic>
#include <optional>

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
  // Flows that are older than this agent show up within this time after the peer's first packet.
  static constexpr uint32_t kStartSeconds = 5;
  static constexpr size_t kWays = 4;
  // Keys of a pair of addresses, which no protocol number equals: it has had a packet; its first packet was an answer.
  static constexpr uint32_t kSeen = 256, kResumed = 257;

  // The two ends of a conversation, with the packet's direction in the last bit.
  static uint64_t KeyOf(const Packet& packet, uint32_t kind, uint16_t from = 0, uint16_t to = 0) {
    uint64_t source = MixHash(0, from), dest = MixHash(0, to);
    for (size_t i = 0; i < packet.address_length; i += 4) {
      source = MixHash(source, Read32(packet.source + i));
      dest = MixHash(dest, Read32(packet.dest + i));
    }
    return MixHash(source + dest, kind) >> 20 << 1 | (source < dest ? 1 : 0);
  }

  // RTP's ports begin at 10,000.
  static bool IsServerAndClient(uint16_t server, uint16_t client) { return server < 10'000 && client >= 32'768; }

  bool IsAnswer(const Packet& packet, uint8_t protocol, const uint8_t* transport, size_t length, uint32_t now_s) {
    const bool has_ports = length >= 4 && (protocol == kUdp || protocol == kTcp);
    const uint16_t from = has_ports ? Read16(transport) : 0, to = has_ports ? Read16(transport + 2) : 0;
    std::optional<bool> shown;
    if (IsServerAndClient(from, to) || IsServerAndClient(to, from)) shown = from < to;
    if (length >= 4 && (protocol == kIcmp || protocol == kIcmp6)) {
      if (transport[0] == (protocol == kIcmp ? 8 : 128)) shown = false;
      if (transport[0] == (protocol == kIcmp ? 0 : 129)) shown = true;
    }
    if (began_s_.load(std::memory_order_relaxed) == 0) began_s_.store(now_s, std::memory_order_relaxed);
    // After a restart a server may speak first. If that is plain in one flow, it holds for the other flows of the two hosts.
    const bool is_starting = now_s - began_s_.load(std::memory_order_relaxed) <= kStartSeconds;
    if (is_starting && !Find(KeyOf(packet, kSeen), now_s).has_value()) {
      Keep(KeyOf(packet, kSeen), now_s);
      if (shown.value_or(false)) Keep(KeyOf(packet, kResumed) ^ 1, now_s);
    }
    if (shown.has_value()) return *shown;
    const uint64_t key = KeyOf(packet, protocol, from, to);
    if (const std::optional<bool> known = Find(key, now_s)) return *known;
    const bool is_answer = is_starting && Find(KeyOf(packet, kResumed), now_s).value_or(false);
    Keep(key ^ (is_answer ? 1 : 0), now_s);
    return is_answer;
  }

  // A slot has the low half of a request's key, and the time of its last use.
  std::atomic<uint64_t>& Slot(uint64_t key, size_t way) { return slots_[((key >> 32) + way) % slots_.size()]; }

  // Whether the key is that of an answer, if its conversation is known.
  std::optional<bool> Find(uint64_t key, uint32_t now_s) {
    for (size_t way = 0; way < kWays; ++way) {
      const uint64_t slot = Slot(key, way).load(std::memory_order_relaxed);
      const auto difference = static_cast<uint32_t>(slot >> 32 ^ key), idle_s = now_s - static_cast<uint32_t>(slot);
      if (difference > 1 || idle_s > kIdleSeconds) continue;
      if (idle_s > 0) Slot(key, way).store(slot >> 32 << 32 | now_s, std::memory_order_relaxed);
      return difference == 1;
    }
    return std::nullopt;
  }

  // Other conversations keep their slots while they are active.
  void Keep(uint64_t request, uint32_t now_s) {
    for (size_t way = 0; way < kWays; ++way) {
      if (now_s - static_cast<uint32_t>(Slot(request, way).load(std::memory_order_relaxed)) <= kIdleSeconds) continue;
      return Slot(request, way).store(request << 32 | now_s, std::memory_order_relaxed);
    }
  }

  std::atomic<uint32_t> began_s_{0};
  std::array<std::atomic<uint64_t>, 4096> slots_{};
  std::array<std::atomic<bool>, 256> fragments_{};
};

}  // namespace arctic::tunnel
