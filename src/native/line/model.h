// The model of a line in one direction, and the rate that follows from it (ops/docs/lines.md). It has no socket and no clock.
//
// While a queue stands, the peer receives at the line's rate; without one, the line carries at least that much. The model
// therefore keeps a short queue. A line that drops packets before it queues them gets a ceiling instead.
#pragma once

#include "delay.h"
#include "loss.h"
#include "meter.h"

namespace arctic::line {

class Model {
 public:
  // `wall_us`: the wall clock minus the monotonic one.
  explicit Model(int64_t wall_us = 0) : wall_us_(wall_us) {}

  // `backlogged` is that of all senders together.
  void Report(int64_t now_us, const Feedback& feedback);
  Allowance Allow(int64_t now_us) const;
  View Show(int64_t now_us) const;

 private:
  // A pause lets our own packets leave the queue. The rest of it belongs to others, or is a longer path.
  struct Pause {
    int64_t from = 0, until = 0;
    // The queue and the rate before it.
    int64_t queue = 0;
    double rate = 0;
    // Its packets have not all been heard of.
    bool open = false;
    int64_t rest = 0;
    // Another one follows soon.
    bool doubtful = false;
  };
  struct Rest {
    int64_t queue = 0;
    // Of the queue before the pause.
    double part = 0;
  };
  // The rate at which the line last dropped packets, and the approach to it.
  struct Ceiling {
    double limit = 0;
    int64_t cut_at = 0;
    // Time under load since then.
    int64_t age = 0;
    // Alarms in a row that a lower rate has not stopped, the loss of the last, and `full_rate_` before the first.
    int strikes = 0;
    double loss = 0, full_rate_before = 0;
  };

  void FollowRate(int64_t sent_at);
  void FollowLoss(int64_t now_us, int64_t sent_at, const Feedback& feedback);
  void Cut(int64_t now_us);
  void MeasureLimit();
  void FollowPause(int64_t now_us, int64_t sent_at);
  void EndPause();

  int64_t PacketTime() const;
  int64_t OwnTarget() const;
  int64_t Target() const;
  double Floor(int64_t now_us) const;
  bool QueueStands() const;
  double Gain() const;
  double CeilingRate() const;

  const int64_t wall_us_;
  Delay delay_;
  Meter meter_;
  Loss loss_;
  // The rate of arrivals that the line allows; and the same when it was last seen to be full, 0 if never.
  double rate_ = 0, full_rate_ = 0;
  // The most bytes that have arrived within one round trip.
  uint64_t best_round_ = 0;
  int64_t reported_at_ = 0, backlogged_at_ = 0, lag_us_ = 0;
  // On the meter's clock: since then the senders are backlogged; a queue stands as well; and packets are being lost.
  int64_t busy_since_ = 0, full_since_ = 0, lossy_since_ = 0;
  // The longest queue that the line has held without loss.
  double depth_ = 0;
  // Of the last pauses, the newest first.
  Rest rests_[3];
  // The queue of others, and the rate that their queue must not take away.
  int64_t foreign_ = 0;
  double floor_ = 0;
  // Since then the queue is far above its target; 0 while it is not.
  int64_t excess_since_ = 0;
  Pause pause_;
  Ceiling ceiling_;
};

}  // namespace arctic::line
