// One egress thread's part in pacing the lines: it follows each line's allowance, and sends the held packets and the gauge's
// probes when they are due.
#pragma once

#include <array>
#include <vector>

#include "sender.h"

namespace arctic::tunnel {

class Pacer {
 public:
  explicit Pacer(Sender* sender) : sender_(*sender) {}

  void Notice(Label label) {
    Traffic& traffic = batch_[label.path].traffic;
    traffic = std::max(traffic, label.bulk ? Traffic::kBulk : Traffic::kSparse);
  }
  // Gives a packet to its line's shaper while that holds, and to the next datagrams otherwise.
  void Forward(const PeerEntry& entry, Shaper::Queued&& packet, uint8_t flags);
  // Flushes, and tends the lines to which the packets since the last call matter.
  void EndBatch(const PeerEntry& entry);
  // Finds the lines that this thread wakes for. Call it with each table.
  void Keep(const Table* table);
  // Tends those that are due. Answers the nanoseconds until the next one, or UINT64_MAX.
  uint64_t TendKept();

 private:
  void Tend(const PeerEntry& entry, Path& path, Traffic traffic);

  Sender& sender_;
  std::vector<std::pair<const PeerEntry*, Path*>> kept_;
  // For each path since the last EndBatch: the heaviest traffic, and whether the shaper has taken a packet.
  struct Batch {
    Traffic traffic = Traffic::kNone;
    bool held = false;
  };
  std::array<Batch, kMostPaths> batch_{};
};

}  // namespace arctic::tunnel
