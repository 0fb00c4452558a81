// The queue that keeps a line full. It has to outlast the line's unrest, which is observed: round trips that scatter, a rate
// that swings, a delay that a pause does not remove, and a queue that runs empty.
//
// Of several agents on one line, that with the longest queue takes the others' shares. So a sender that loses a part of its rate
// returns to the usual queue for a while, in which all are equal.
#pragma once

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <utility>

namespace arctic::line {

class Reserve {
 public:
  // The model's figures at one report of a full line.
  struct Sight {
    // `packet`: the time of one on the line, by which round trips differ on any line.
    int64_t rtt, packet, passed;
    double rate;
    // The queue has run empty without a pause.
    bool ran_empty;
  };

  void Note(const Sight& sight) {
    const int64_t step = std::abs(sight.rtt - std::exchange(rtt_, sight.rtt));
    const auto scatter = static_cast<double>(std::clamp<int64_t>(step - sight.packet / 2, 0, kMaxScatterUs));
    const auto passed = static_cast<double>(std::min(sight.passed, kMaxStepUs));
    rate_ -= (sight.rate - rate_) * std::expm1(-passed / kRateUs);
    usual_for_ = rate_ < kKept * top_ ? kUsualUs : usual_for_ - passed;
    top_ = usual_for_ > 0 ? 0 : std::max(top_, rate_);
    const double unrest = sight.ran_empty || usual_for_ > 0 ? kEmptyUs : kPerScatter * scatter;
    unrest_ -= (unrest - unrest_) * std::expm1(-passed / kFadeUs);
  }

  // `rest`: the queue that the last pause has left. `swing`: the part by which the rate errs, times the round trip.
  int64_t Needed(int64_t rest, double swing) const {
    return std::max(kMinUs, static_cast<int64_t>(std::max(unrest_, kPerSwing * swing))) + kPerRest * rest;
  }

 private:
  // Senders wake once a millisecond, and later on a busy host.
  static constexpr int64_t kMinUs = 4000;
  static constexpr int64_t kMaxScatterUs = 10'000, kMaxStepUs = 100'000, kPerRest = 2;
  static constexpr double kEmptyUs = 40'000, kPerScatter = 6, kPerSwing = 6, kFadeUs = 1e6;
  static constexpr double kKept = 0.88, kRateUs = 0.2e6, kUsualUs = 8e6;

  double unrest_ = kEmptyUs;
  // The smoothed rate, its highest value with a short queue, and the time under load for which the usual queue still holds.
  double rate_ = 0, top_ = 0, usual_for_ = 0;
  int64_t rtt_ = 0;
};

}  // namespace arctic::line
