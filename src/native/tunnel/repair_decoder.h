// Restores the lost loads of one path under one key from their group's parity (datagram.h has the format). A load waits while an
// earlier one of its own flow is missing, because QUIC takes reordering for loss. Other flows do not wait.
//
// A router that serves one DSCP first lets loads overtake the parity of earlier groups, so several groups may be open. Loads with
// the same DSCP keep their order on the line, so a load ends the wait of those in earlier groups.
//
// It has no socket and no clock. Times are microseconds.
#pragma once

#include <array>
#include <limits>
#include <map>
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
  // Of all open groups. The oldest one makes room.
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
  // The same for a probe or a load of version 1, while a group is open. The caller delivers such a load after `ready`.
  void NoteUngrouped(const Arrival& arrival, const ReplayWindow& received, Ready* ready);
  // Gives up the groups whose parity is overdue. Their loads wait no longer, and their memory is free.
  void Expire(int64_t now, Ready* ready);
  // The time for Expire.
  int64_t DueAt() const;
  bool is_open() const { return !groups_.empty(); }
  size_t bytes() const;

 private:
  struct Load {
    ReadyLoad ready;
    uint8_t follows = 0, dscp = 0;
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
  // By the counter of the first load.
  using Groups = std::map<uint64_t, Group>;

  static void AddLoad(int64_t now, const Arrival& arrival, Group* group, Ready* ready);
  static void AddRow(const Arrival& arrival, Group* group);
  // Ends the wait of the loads with this DSCP in the groups that begin before `counter`.
  void Release(uint64_t counter, uint8_t dscp, Ready* ready);
  // False while too much is missing.
  bool Solve(uint64_t first, const ReplayWindow& received, Group* group, Ready* ready);
  Groups::iterator Close(Groups::iterator group, Ready* ready);

  Groups groups_;
  // The first counters of all groups so far. A group that has closed never opens again, because its loads are gone.
  ReplayWindow begun_;
  // The counters that parity has restored.
  ReplayWindow restored_;
};

}  // namespace arctic::tunnel
