// Holds packets back to a rate: a service's bandwidth limit, or the tunnel's part of a line. It has no socket and no clock.
//
// Flows share the rate by self-clocked fair queueing. A packet's turn is the number of bytes that its flow will have sent with
// it, divided by the flow's weight (line/claims.h) and counted from the turn being served. So a flow without a backlog goes
// first, and the last turn belongs to the longest backlog. A backlog that stands loses packets as in CoDel (RFC 8289), which
// slows its sender down.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <unordered_map>
#include <utility>
#include <vector>

#include "../line/claims.h"
#include "flows.h"

namespace arctic::tunnel {

struct Pace {
  // Bytes a second, above 0. The size of the queue follows `usual`, so that a short dip of `rate` drops nothing.
  double rate = 1, usual = 1;
  // The flows' round trip, if it is known. A sender needs that long to react to a drop.
  uint64_t rtt_ns = 0;
  // Bytes that each packet costs beyond its length.
  size_t overhead = 0;
  // The rate may be low only for a moment, so a standing backlog is no reason to slow its sender down.
  bool lenient = false;
};

class Shaper {
 public:
  struct Queued {
    std::vector<uint8_t> bytes;
    bool needs_csum = false;
    uint8_t tos = 0;
    Label label;
  };
  // The flows that have to wait. Packets of the others leave at once, and are charged to the rate.
  enum class Holds { kAll, kBulk };

  explicit Shaper(Holds holds) : holds_(holds) {}

  void SetPace(const Pace& pace) { pace_ = pace; }
  const Pace& pace() const { return pace_; }

  // A full queue drops the end of its longest backlog, which may be this packet.
  void Push(Queued&& packet, uint64_t now_ns);
  // The next packet, if it may leave now.
  std::optional<Queued> Pop(uint64_t now_ns);
  // Counts bytes that have left beside the packets, as parity does.
  void Charge(size_t bytes);
  // Nanoseconds from the last Pop until the next packet may leave.
  uint64_t Wait() const;

  bool empty() const { return turns_.empty() && passing_.empty(); }
  // Flows with a backlog.
  size_t flows() const { return backlogs_.size(); }
  line::Claims* claims() { return &claims_; }
  // Packets dropped since the last call.
  size_t TakeDropped() { return std::exchange(dropped_, 0); }
  // Whether a part of the rate has gone unused since the last call.
  bool TakeSlack() { return std::exchange(slack_, false); }

 private:
  struct Waiting {
    Queued packet;
    uint64_t since_ns;
    // The packet's weighted length, and the part of it that the flow's credit has paid.
    uint64_t price, paid;
  };
  struct Backlog {
    line::Client client = 0;
    uint64_t last_turn = 0;
    // The turns that CoDel's drops have used up. Without them a flow over its share would get less than its share.
    uint64_t credit = 0;
    size_t packets = 0;
    // CoDel's next drop, 0 while the backlog is short; and its drops since then.
    uint64_t drop_at_ns = 0;
    uint32_t drops = 0;
  };
  // All of CoDel's drops of a flow, for as long as its backlog keeps returning over the target.
  struct Drops {
    uint32_t count = 0;
    uint64_t until_ns = 0;
  };
  using Turns = std::multimap<uint64_t, Waiting>;

  bool Passes(const Label& label, uint64_t now_ns);
  void Pass(Queued&& packet);
  Queued Remove(Turns::iterator turn);
  bool IsOverTarget(const Waiting& waiting, uint64_t now_ns) const;
  // For a packet that has waited longer than the target.
  bool IgnoresDrops(uint32_t flow, bool drops, uint64_t now_ns);
  bool MustDrop(const Waiting& waiting, uint64_t now_ns);
  void Refill(uint64_t now_ns);
  size_t Room() const;
  double Cost(const Queued& packet) const { return static_cast<double>(packet.bytes.size() + pace_.overhead); }

  const Holds holds_;
  Pace pace_;
  // `tokens_` may go into debt by one packet. Passing packets are charged up to `chargeable_`.
  double tokens_ = 0, chargeable_ = 0;
  uint64_t refilled_ns_ = 0;
  Turns turns_;
  uint64_t served_turn_ = 0;
  std::unordered_map<uint32_t, Backlog> backlogs_;
  std::unordered_map<uint32_t, Drops> drops_;
  uint64_t pruned_ns_ = 0;
  line::Claims claims_;
  // Each class has bulk flows until then.
  std::array<uint64_t, line::kClasses> bulk_until_ns_{};
  std::deque<Queued> passing_;
  size_t waiting_bytes_ = 0, passing_bytes_ = 0, dropped_ = 0;
  bool slack_ = false;
};

}  // namespace arctic::tunnel
