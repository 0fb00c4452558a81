// Collects the loads of a path into a group, and computes the group's parity (datagram.h has the format). All flows share the
// groups, so a call beside a transfer costs no more. It has no socket and no clock. Times are microseconds.
//
// Parity for a backlogged flow would displace that flow's own packets, so its loads open no group. A sender that slows down for
// loss drains its backlog before that. A sender that does not keeps the whole line.
#pragma once

#include <limits>
#include <vector>

#include "../parity/reed_solomon.h"
#include "datagram.h"
#include "repair_plan.h"

namespace arctic::tunnel {

class RepairEncoder {
 public:
  static constexpr int64_t kNever = std::numeric_limits<int64_t>::max();
  // So many loads may be added between two looks at Fits.
  static constexpr size_t kMaxBatch = 16;

  struct Load {
    uint64_t counter;
    uint32_t flow, service;
    const uint8_t* text;
    size_t length;
    bool is_backlogged = false;
  };

  void Protect(const Protection& protection) { protection_ = protection; }
  // `stream` names the sequence of the counters. A group of another stream ends without parity. The place has the kind
  // kNone if the load is in no group.
  GroupPlace Add(int64_t now, uint64_t stream, const Load& load);
  // False if the open group has to close before so many loads are added.
  bool Fits(size_t loads) const;
  // The time for the open group's parity.
  int64_t DueAt() const;

  // The parity of the open group; no rows if there is none in `stream`.
  ParityEncoder Parity(uint64_t stream) const;
  // The lowest DSCP of the open group's loads. With it, parity is as fast as a marked call, and overtakes no unmarked load.
  uint8_t ParityDscp() const;
  // Of a row that gets this counter. None if the group lies too far behind.
  std::optional<GroupPlace> PlaceOfParity(uint64_t counter, size_t row) const;
  // Calls `charge(service, part)` with each load's part of the open group's bytes.
  template <typename Charge>
  void Apportion(const Charge& charge) const {
    for (const Member& one : members_) charge(one.service, static_cast<double>(one.length) / static_cast<double>(texts_.size()));
  }
  void Close();

 private:
  struct Member {
    size_t index, offset, length;
    uint32_t flow, service;
    uint8_t dscp;
  };

  size_t count() const { return members_.empty() ? 0 : members_.back().index + 1; }

  Protection protection_;
  uint64_t stream_ = 0, first_ = 0;
  int64_t opened_at_ = 0;
  // The open group has loads with different DSCPs.
  bool is_mixed_ = false;
  std::vector<Member> members_;
  std::vector<uint8_t> texts_;
};

}  // namespace arctic::tunnel
