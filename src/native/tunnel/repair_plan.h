// Decides whether the datagrams of a path get parity, and how much (ops/docs/tunnel.md#repair). It has no socket and no clock.
// Times are microseconds.
//
// Parity must repair only the loss that the line has at any load, because senders need the loss of congestion as a signal. So the
// repair begins only for loss that was seen beside an empty queue. Three signs of congestion suspend it:
// - The queue stays long.
// - The loss rises above that baseline or becomes gross, as it does when a repaired flow pushes into a full line.
// - Parity is lost more often than loads. It leaves in trains, and a policer or a short buffer drops the ends of trains.
#pragma once

#include <optional>

#include "../line/delay.h"
#include "loss_report.h"

namespace arctic::tunnel {

struct Protection {
  // The chance that a run of losses begins at a datagram, and the mean length of a run.
  double runs = 0, run_length = 1;
  // The round trip of the empty line, and its queue in the sending direction.
  int64_t rtt_us = 0, queue_us = 0;

  // The number of parity datagrams for a group of `count`.
  size_t Rows(size_t count) const;
};

class RepairPlan {
 public:
  // The news of one receipt. `feedback` gives the delays, and `line` is the model's view. `rate`: sent bytes a microsecond.
  void Note(int64_t now, const line::Feedback& feedback, const line::View& line, const LossSample& seen, double rate);
  // None while the datagrams get no parity.
  std::optional<Protection> Protect(int64_t now, const line::View& line) const;
  // The loads between two probes.
  uint64_t Spacing() const;

 private:
  LossSample Believed(int64_t now, LossSample own, const line::View& line) const;
  void FollowQueue(int64_t now, const line::View& line);
  void Suspend(int64_t now);

  line::Delay delay_;
  // The baseline decides whether there is parity. `lasting_` has the samples under load too, and decides how much.
  LossSample baseline_, lasting_;
  // The samples that wait to join `baseline_`; the newest ones of all; and the newest ones with parity.
  LossSample pending_, recent_, trains_;
  int64_t noted_at_ = 0, alarm_at_ = 0, long_since_ = 0, suspended_until_ = 0, hold_down_us_ = 0;
  // The mean of the sent bytes a microsecond.
  double rate_ = 0;
  bool is_queued_ = false;
};

}  // namespace arctic::tunnel
