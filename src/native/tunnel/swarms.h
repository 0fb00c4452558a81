// Many small flows of one client fill a line as one large flow does. This finds such clients, so that the line may hold their
// flows back. Any thread may call it: a race can only lose the count of one packet.
#pragma once

#include <algorithm>
#include <array>
#include <atomic>

#include "../line/claims.h"

namespace arctic::tunnel {

class Swarms {
 public:
  // Counts a frame of a flow that is not bulk by itself. Answers whether all such flows of the client are bulk together.
  bool Note(line::Client client, size_t length, uint64_t now_us) {
    const uint64_t owner = OwnerOf(client);
    std::atomic<uint64_t>& slot = SlotOf(client);
    const uint64_t before = slot.load(std::memory_order_relaxed);
    uint64_t ahead = (before - now_us) & kTime;
    // Another thread may have read the clock later.
    const bool empty = ahead > 2 * kBulkAheadUs;
    // A call must not be held back for a neighbour's bytes.
    if (!empty && (before & kOwner) != owner) return false;
    bool bulk = !empty && (before & kBulk) != 0;
    // This spares the threads a write for each packet.
    if (bulk && ahead > kBulkAheadUs) return true;
    ahead = (empty ? 0 : ahead) + length * (bulk ? kBulkUsPerByte : kCallsUsPerByte);
    bulk = bulk || ahead > kCallsAheadUs;
    slot.store(owner | (bulk ? kBulk : 0) | ((now_us + ahead) & kTime), std::memory_order_relaxed);
    return bulk;
  }
  // The same for all flows of the low class together, which has no calls to spare: they are bulk from 500 kbit/s.
  bool NoteLow(size_t length, uint64_t now_us) { return Note(~line::Client{0}, 16 * length, now_us); }
  // One of the client's flows has become bulk. Its first bytes must not count against the client's calls.
  void Forget(line::Client client) {
    std::atomic<uint64_t>& slot = SlotOf(client);
    if ((slot.load(std::memory_order_relaxed) & kOwner) == OwnerOf(client)) slot.store(0, std::memory_order_relaxed);
  }

 private:
  static uint64_t Mixed(line::Client client) { return client * 0x9e3779b97f4a7c15; }
  static uint64_t OwnerOf(line::Client client) { return Mixed(client) << 16 & kOwner; }
  std::atomic<uint64_t>& SlotOf(line::Client client) { return slots_[(Mixed(client) >> 48) % slots_.size()]; }

  // Bulk from 2 MB ahead of 8 Mbit/s, which two video calls are not; until two seconds behind 4 Mbit/s, which one call is.
  static constexpr uint64_t kCallsUsPerByte = 1, kCallsAheadUs = 2'000'000;
  static constexpr uint64_t kBulkUsPerByte = 2, kBulkAheadUs = 2'000'000;
  // A slot is a leaky bucket of one client: the time at which it is empty, a flag, and a part of the client's hash.
  static constexpr uint64_t kBulk = uint64_t{1} << 44, kTime = kBulk - 1, kOwner = ~(kBulk | kTime);

  std::array<std::atomic<uint64_t>, 512> slots_{};
};

}  // namespace arctic::tunnel
