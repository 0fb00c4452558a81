// Restores the lost loads of one path under one key from their group's parity (datagram.h has the format). A load waits while an
// earlier one of its own flow is missing, because QUIC takes reordering for loss. Other flows do not wait.
//
// It holds only the newest group, and has no socket and no clock. Times are microseconds.
#pragma once

#include <array>
#include <limits>
#include <memory>
#include <vector>

#include "../crypto/replay_window.h"
#include "../parity/reed_solomon.h"
#include "datagram.h"

namespace arctic::tunnel {

// The records of a load that may be delivered now.
struct ReadyLoad {
  std::vector<uint8_t> text;
  uint8_t tos = 0;
  bool repaired = false;
};

class RepairDecoder {
 public:
  static constexpr int64_t kNever = std::numeric_limits<int64_t>::max();
  // Of one group. A larger one is not repaired.
  static constexpr size_t kMaxBytes = 512 * 1024;
  // The longest wait of a load: until its group's parity is overdue.
  static constexpr int64_t kMaxWaitUs = 50'000;

  struct Arrival {
    const DatagramHeader& header;
    const uint8_t* text;
    size_t length;
    uint8_t tos;
  };
  using Ready = std::vector<ReadyLoad>;

  // For an authenticated load or parity that `received` has just accepted. Without `may_open`, a new group is not repaired.
  // False if parity has restored this load before.
  bool Take(int64_t now, const Arrival& arrival, const ReplayWindow& received, bool may_open, Ready* ready);
  // Gives the group up: no load waits any longer, and the memory is free.
  void Close(Ready* ready);
  // The time for Close.
  int64_t DueAt() const { return group_ ? group_->due_at : kNever; }
  bool is_open() const { return group_ != nullptr; }
  size_t bytes() const { return group_ ? group_->bytes : 0; }

 private:
  struct Load {
    ReadyLoad ready;
    uint8_t follows = 0;
    bool here = false, waits = false;
  };
  struct Group {
    std::array<Load, kMostData> loads;
    std::array<std::vector<uint8_t>, kMostParity> rows;
    // The first parity tells both.
    size_t count = 0, row_length = 0;
    size_t bytes = 0;
    int64_t due_at = 0;
  };

  void AddLoad(int64_t now, const Arrival& arrival, Ready* ready);
  void AddRow(const Arrival& arrival);
  // False while too much is missing.
  bool Solve(const ReplayWindow& received);

  // The counter of the newest group's first load. A group that has closed never opens again, because its loads are gone.
  uint64_t first_ = 0;
  std::unique_ptr<Group> group_;
  // The counters that parity has restored.
  ReplayWindow restored_;
};

}  // namespace arctic::tunnel
