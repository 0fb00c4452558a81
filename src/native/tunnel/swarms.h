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
    const uint64_t mixed = client * 0x9e3779b97f4a7c15, owner = mixed << 16 & kOwner;
    std::atomic<uint64_t>& slot = slots_[(mixed >> 48) % slots_.size()];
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

 private:
  // Twice the bounds of one flow (flows.h), so two video calls pass: bulk from 500 kB ahead of 8 Mbit/s, until two seconds behind
  // 1 Mbit/s.
  static constexpr uint64_t kCallsUsPerByte = 1, kCallsAheadUs = 500'000;
  static constexpr uint64_t kBulkUsPerByte = 8, kBulkAheadUs = 2'000'000;
  // A slot is a leaky bucket of one client: the time at which it is empty, a flag, and a part of the client's hash.
  static constexpr uint64_t kBulk = uint64_t{1} << 44, kTime = kBulk - 1, kOwner = ~(kBulk | kTime);

  std::array<std::atomic<uint64_t>, 512> slots_{};
};

}  // namespace arctic::tunnel
