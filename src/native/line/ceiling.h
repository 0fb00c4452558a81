// The rate at which a line last dropped packets for congestion, and the way back to it. As CUBIC (RFC 9438), but of a rate:
// quickly towards the limit, slowly past it, and then ever faster.
#pragma once

#include <algorithm>
#include <cmath>

#include "feedback.h"

namespace arctic::line {

class Ceiling {
 public:
  // The part of the limit that a cut gives up.
  static constexpr double kCut = 0.12;

  struct Alarm {
    int64_t at, base_us, rtt_us;
    // The rate of the packets that were lost, their share of losses, and the line's own share.
    double sent, loss, own_loss;
  };

  void Cut(const Alarm& alarm) {
    // Gross loss means another line, not another user.
    const double faded = top_ * std::exp(-static_cast<double>(age_) / kTopHoldsUs);
    top_ = alarm.loss > alarm.own_loss + 0.15 ? 0 : std::max(faded, measured_ ? limit_ : 0);
    before_ = limit_;
    limit_ = std::max(alarm.sent * std::min((1 - alarm.loss) / (1 - alarm.own_loss), 1.0), kLeastRate);
    alarm_ = alarm;
    age_ = 0;
    measured_ = false;
  }
  // Arrivals replace the limit that Cut has derived from the share of losses.
  void Measure(double arriving) {
    limit_ = std::max(std::min(arriving, alarm_.sent), kLeastRate);
    measured_ = true;
  }
  // Only time under load counts.
  void Age(int64_t us) { age_ += us; }

  bool stands() const { return limit_ > 0; }
  double limit() const { return limit_; }
  bool measured() const { return measured_; }
  const Alarm& alarm() const { return alarm_; }

  double Rate(int64_t ago_us = 0) const {
    if (!stands()) return HUGE_VAL;
    // One measurement may be far too low, so it holds for only a few round trips.
    const bool confirmed = limit_ > before_ / 2 && limit_ < before_ * 2;
    const double holds = confirmed ? kHoldsUs : std::max(3 * static_cast<double>(alarm_.base_us), 0.3e6);
    const double beyond = static_cast<double>(std::max<int64_t>(age_ - ago_us, 0)) / holds - 1;
    // Meanwhile a third of the cut stays free for other users, as in BBRv3.
    const double headroom = confirmed ? kCut / 3 * std::clamp(1 - 3 * beyond, 0.0, 1.0) : 0;
    return limit_ * (1 - headroom + (beyond > 0 ? 4 * kCut : kCut - headroom) * beyond * beyond * beyond);
  }
  // Whether packets left well under the limit, and before other users could take the room.
  bool Reduced(int64_t ago_us) const {
    return age_ - ago_us < std::max<int64_t>(3 * alarm_.rtt_us, 300'000) && Rate(ago_us) < limit_ * (1 - kCut / 3);
  }
  // Cuts in a row have given up a third of the line.
  bool Yielded() const { return Rate() < 0.65 * top_; }
  // The loss has gone on at the lower rate, so it is the line's own.
  bool IsExplainedBy(double own_loss) const {
    return stands() && own_loss - alarm_.own_loss > (alarm_.loss - alarm_.own_loss) / 2;
  }

 private:
  static constexpr double kHoldsUs = 2e6, kTopHoldsUs = 60e6;

  Alarm alarm_{};
  // The limit of this cut, of the one before, and the highest of the recent ones.
  double limit_ = 0, before_ = 0, top_ = 0;
  int64_t age_ = 0;
  bool measured_ = false;
};

}  // namespace arctic::line
