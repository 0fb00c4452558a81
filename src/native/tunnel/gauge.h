// The tunnel as a sender on the line of one path (line/ledger.h): when to probe, what the receipts say, and the pace that
// follows. It has no socket and no clock. Times are microseconds.
//
// The flows in the tunnel have their own congestion control, or a fixed rate. They are held back only while that keeps the line's
// queue short. In doubt they are not.
#pragma once

#include <deque>
#include <limits>
#include <optional>

#include "../line/ledger.h"
#include "datagram.h"
#include "repair_plan.h"
#include "shaper.h"

namespace arctic::tunnel {

enum class Traffic { kNone, kSparse, kBulk };

class Gauge {
 public:
  static constexpr int64_t kNever = std::numeric_limits<int64_t>::max();

  explicit Gauge(std::shared_ptr<line::Ledger> ledger) : share_(std::move(ledger)) {}

  // Packets have left for the peer.
  void Notice(int64_t now, Traffic traffic);
  // Until this time such traffic changes nothing, so the caller need not report it.
  int64_t HeedsAt(Traffic traffic) const;

  // The pace of bulk flows, or none if they are not held back. `sent`: all so far. `headers`: the bytes of IP and UDP in front
  // of a datagram. `weight`: of the flows with a backlog.
  std::optional<Pace> Allow(int64_t now, Count sent, size_t headers, double weight);
  double Weigh(int64_t now, line::Claims* claims) { return share_.Weigh(now, claims); }
  // Any thread may call this one at any time.
  line::View Show(int64_t now) const { return share_.Show(now); }
  bool ProbeIsDue(int64_t now) const { return now >= ProbeAt(now); }
  // The ticket of a probe that leaves now. `slack`: the flows were held back and have not used their pace; none if they were
  // not held back.
  uint64_t Probe(int64_t now, Count sent, size_t headers, std::optional<bool> slack);
  // The peer is authenticated and still not believed. The loads that a report accounts for are added to `totals`.
  void OnReceipt(int64_t now, const Receipt& receipt, LossTotals* totals = nullptr);
  // For a peer that repairs: the count of sent loads. Answers the count at which the next probe for loss is due.
  uint64_t NoticeLoads(int64_t now, uint64_t loads);
  std::optional<Protection> Protect(int64_t now) const { return plan_.Protect(now, share_.Show(now)); }
  // The next time for Allow and ProbeIsDue.
  int64_t DueAt(int64_t now) const { return std::min(ProbeAt(now), changes_at_); }

 private:
  struct Sent {
    uint64_t ticket = 0;
    int64_t at = std::numeric_limits<int64_t>::min() / 2;
    Count count;
    size_t headers = 0;
    bool backlogged = false, presumed = false;
    // Only the counts of bulk traffic reach the model. It hears nothing of a probe that only measures the loss.
    bool is_bulk = false, is_for_loss = false;
  };

  int64_t ProbeAt(int64_t now) const;
  void CountArrivals(const Sent& probe, Count received, line::Feedback* feedback);
  void FollowQueue(int64_t now);

  line::Share share_;
  int64_t bulk_until_ = 0, local_until_ = 0, changes_at_ = kNever, sampled_at_ = Sent{}.at;
  bool sample_wanted_ = false, loss_wanted_ = false;
  RepairPlan plan_;
  LossBalance balance_;
  std::deque<Sent> unanswered_;
  Sent newest_, answered_;
  // The peer's count in the receipt for `answered_`, and the datagrams that have arrived after they were counted as lost.
  Count received_;
  uint64_t surplus_ = 0;
  // Of the last receipt, or of the start of bulk traffic; and the bytes sent before that.
  int64_t heard_at_ = 0, rtt_ = 0;
  std::optional<uint64_t> settled_bytes_;
  // Bytes a microsecond: the line's rate, and the tunnel's recent part of it.
  double line_rate_ = 0, usual_ = 0;
  bool holds_ = false;
  // While the line's queue is too long: its length at the last check, and the time of the next.
  int64_t long_queue_ = 0, check_at_ = 0;
  // Flows that are not held back last sent more than the line carries.
  int64_t flooded_at_ = 0;
  // Other users keep the queue long until then; and the length of that time.
  int64_t contested_until_ = 0, contest_us_ = 0;
};

}  // namespace arctic::tunnel
