// One egress thread's part in pacing the lines: it follows each line's allowance, and sends the held packets and the gauge's
// probes when they are due.
#pragma once

#include <array>
#include <deque>
#include <vector>

#include "sender.h"
#include "table_slot.h"

namespace arctic::tunnel {

class Pacer {
 public:
  // `slots`: of all egress threads, by number.
  Pacer(Sender* sender, size_t thread, std::deque<TableSlot>* slots) : sender_(*sender), thread_(thread), slots_(*slots) {}

  void Notice(Label label) {
    Traffic& traffic = batch_[label.path].traffic;
    traffic = std::max(traffic, label.bulk ? Traffic::kBulk : Traffic::kSparse);
  }
  // Gives a packet to its line's shaper while that holds, and to the next datagrams otherwise.
  void Forward(const PeerEntry& entry, Shaper::Queued&& packet, uint8_t flags);
  // Flushes, and tends the lines to which the packets since the last call matter.
  void EndBatch(const PeerEntry& entry);
  // Finds the lines that this thread wakes for. Call it with each table, and when the thread is woken.
  void Keep(const Table* table);
  // Tends those that are due. Answers the nanoseconds until the next one, or UINT64_MAX.
  uint64_t TendKept();

 private:
  void Tend(const PeerEntry& entry, Path& path, Traffic traffic);

  Sender& sender_;
  const size_t thread_;
  std::deque<TableSlot>& slots_;
  std::vector<std::pair<const PeerEntry*, Path*>> kept_;
  // For each path since the last EndBatch: the heaviest traffic, and whether the shaper has taken a packet.
  struct Batch {
    Traffic traffic = Traffic::kNone;
    bool held = false;
  };
  std::array<Batch, kMostPaths> batch_{};
};

}  // namespace arctic::tunnel
