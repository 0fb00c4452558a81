// Between two sites with services in both directions, each packet matches a route of its sender. The client of a conversation
// then decides which service the packet belongs to. The client is the end that spoke first; an ICMP echo says so itself. For
// flows that are older than this table, the agent reads that end from conntrack. Any thread may call this: a race can only change
// who counts as the client. All peers share one table, because a flow may move between their tunnels.
#pragma once

#include <atomic>
#include <vector>

#include "flows.h"

namespace arctic::tunnel {

class Askers {
 public:
  // `slots` is a power of two. The default is all that the upper half of a key can address, and takes 1 MiB.
  explicit Askers(size_t slots = 131072) : slots_(slots) {}

  // A packet's addresses, protocol and ports. Only UDP and TCP have ports here.
  struct Ends {
    const uint8_t* source;
    const uint8_t* dest;
    size_t address_length;
    uint8_t protocol;
    uint16_t from, to;
  };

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

  // The source is the client, whichever end this table has heard first.
  void NoteRequest(const Ends& request, uint32_t now_s) {
    const uint64_t key = KeyOf(request);
    SlotOf(key, now_s).store(key << 32 | now_s, std::memory_order_relaxed);
  }

 private:
  // The time for which a quiet UDP flow stays in conntrack (QUIET_MS of src/rules/state.ts).
  static constexpr uint32_t kIdleSeconds = 300;
  static constexpr size_t kWays = 8;

  // The two ends of a conversation, with the packet's direction in the last bit.
  static uint64_t KeyOf(const Ends& ends) {
    const bool has_ports = ends.protocol == kUdp || ends.protocol == kTcp;
    uint64_t source = MixHash(0, has_ports ? ends.from : 0), dest = MixHash(0, has_ports ? ends.to : 0);
    for (size_t i = 0; i < ends.address_length; i += 4) {
      source = MixHash(source, Read32(ends.source + i));
      dest = MixHash(dest, Read32(ends.dest + i));
    }
    return MixHash(source + dest, ends.protocol) >> 19 << 1 | (source < dest ? 1 : 0);
  }

  // A slot has the low half of a request's key, and the time of its last use.
  static uint32_t IdleSeconds(uint64_t slot, uint32_t now_s) {
    // Another thread may have read the clock a second later.
    const uint32_t idle_s = now_s - static_cast<uint32_t>(slot);
    return idle_s == UINT32_MAX ? 0 : idle_s;
  }
  static uint32_t Difference(uint64_t slot, uint64_t key) { return static_cast<uint32_t>(slot >> 32 ^ key); }

  bool IsAnswer(const Packet& packet, uint8_t protocol, const uint8_t* transport, size_t length, uint32_t now_s) {
    if (length >= 4 && (protocol == kIcmp || protocol == kIcmp6)) {
      if (transport[0] == (protocol == kIcmp ? 8 : 128)) return false;
      if (transport[0] == (protocol == kIcmp ? 0 : 129)) return true;
    }
    const uint16_t from = length >= 4 ? Read16(transport) : 0, to = length >= 4 ? Read16(transport + 2) : 0;
    const uint64_t key = KeyOf({packet.source, packet.dest, packet.address_length, protocol, from, to});
    std::atomic<uint64_t>& slot = SlotOf(key, now_s);
    const uint64_t before = slot.load(std::memory_order_relaxed);
    const bool is_answer = Difference(before, key) == 1 && IdleSeconds(before, now_s) <= kIdleSeconds;
    const uint64_t after = (key ^ (is_answer ? 1 : 0)) << 32 | now_s;
    if (after != before) slot.store(after, std::memory_order_relaxed);
    return is_answer;
  }

  // The slot of the conversation. A new conversation gets the longest idle slot, so short flows displace no running one.
  std::atomic<uint64_t>& SlotOf(uint64_t key, uint32_t now_s) {
    std::atomic<uint64_t>* ways = &slots_[(key >> 32) * kWays & (slots_.size() - 1)];
    size_t oldest = 0;
    uint32_t longest_s = 0;
    for (size_t way = 0; way < kWays; ++way) {
      const uint64_t slot = ways[way].load(std::memory_order_relaxed);
      if (Difference(slot, key) <= 1) return ways[way];
      if (IdleSeconds(slot, now_s) <= longest_s) continue;
      longest_s = IdleSeconds(slot, now_s);
      oldest = way;
    }
    return ways[oldest];
  }

  std::vector<std::atomic<uint64_t>> slots_;
  std::array<std::atomic<bool>, 256> fragments_{};
};

}  // namespace arctic::tunnel
