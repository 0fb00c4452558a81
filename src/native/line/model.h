// The model of a line in one direction, and the rate that follows from it (ops/docs/congestion.md).
// It has no socket and no clock.
//
// While a queue stands, the peer receives at the line's rate; without one, the line carries at least that much. The model
// therefore keeps a short queue. A line that drops packets before it queues them gets a ceiling instead.
#pragma once

#include "ceiling.h"
#include "delay.h"
#include "loss.h"
#include "meter.h"
#include "reserve.h"
#include "rivals.h"
#include "trim.h"
#include "usual.h"

namespace arctic::line {

class Model {
 public:
  // The wall clock minus the monotonic one.
  void SetWall(int64_t wall_us) { rivals_.SetWall(wall_us); }
  // `backlogged` is that of all senders together.
  void Report(int64_t now_us, const Feedback& feedback);
  Allowance Allow(int64_t now_us) const;
  View Show(int64_t now_us) const;

 private:
  void FollowBuffer(int64_t passed_us);
  void FollowRate(int64_t sent_at, bool may_have_idled);
  void FollowLoss(int64_t now_us, const Feedback& feedback);
  Loss::Load LoadOf(const Feedback& feedback) const;
  void Cut(int64_t now_us);
  void MeasureLimit();

  bool searching() const { return full_rate_ == 0; }
  int64_t PacketTime() const;
  double FirstWindow() const;
  int64_t UsualTarget() const;
  int64_t OwnTarget() const;
  int64_t Target() const { return rivals_.foreign() + OwnTarget(); }
  int64_t OwnAim() const;
  int64_t Aim() const { return rivals_.foreign() + OwnAim(); }
  bool QueueStands() const;
  double Gain() const;

  Delay delay_;
  Meter meter_;
  Loss loss_;
  Ceiling ceiling_;
  Reserve reserve_;
  Rivals rivals_;
  Trim trim_;
  Usual usual_;
  // The rate of arrivals that the line allows; and the same when it was last seen to be full, 0 if never.
  double rate_ = 0, full_rate_ = 0;
  // The most bytes that have arrived within one round trip.
  uint64_t best_round_ = 0;
  int64_t reported_at_ = 0, full_at_ = 0;
  // The least round trip of a full packet; 0 before the first.
  int64_t full_packet_rtt_ = 0;
  // Of the backlogged senders: Feedback's `lag_us` and `self_regulated`.
  int64_t lag_us_ = 0;
  bool trims_ = false;
  // Such senders report losses in lumps and do not obey the cuts, so an exact sender does not inherit their ceiling.
  bool cut_while_trimming_ = false;
  // On the meter's clock: since then the senders are backlogged; a queue stands as well; and packets are being lost.
  int64_t busy_since_ = 0, full_since_ = 0, lossy_since_ = 0;
  // The part of the queue on the way back that has lasted.
  int64_t lasting_back_ = 0;
  // Reports since `full_since_`.
  int full_reports_ = 0;
  // The longest recent queue. And the same at the last loss, unless that buffer has room for the usual target.
  double depth_ = 0, buffer_ = 0;
};

}  // namespace arctic::line
