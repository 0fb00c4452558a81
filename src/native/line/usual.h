// The mean rate of a line under load, and how far the rate jumps from moment to moment. A mobile line changes its rate several
// times in each round trip, so its newest rate says little about the time in which the next packets arrive.
#pragma once

#include <algorithm>
#include <cmath>
#include <cstdint>

namespace arctic::line {

class Usual {
 public:
  void Note(double rate, int64_t passed_us) {
    if (mean_ == 0) mean_ = recent_ = rate;
    // A line that has paused returns at its earlier rate.
    const auto step = static_cast<double>(std::min(passed_us, kLongestStepUs));
    const auto follow = [step](double* average, double value, double us) {
      *average -= (value - *average) * std::expm1(-step / us);
    };
    follow(&swing_, std::abs(rate - recent_) / std::max(recent_, rate), 1.5e6);
    follow(&recent_, rate, 0.1e6);
    follow(&mean_, rate, 1e6);
  }

  // A line that swings by a fifth soon returns from a dip to its mean. A steady line stays at its new rate.
  double After(double rate) const { return rate + std::max(mean_ - rate, 0.0) * std::min(5 * swing_, 1.0); }
  double mean() const { return mean_; }
  // From 0 on a steady line to 1.
  double swing() const { return swing_; }
  // From 0 on a line that changes about once a second, to 1 on a mobile line in motion.
  double Jumps() const { return std::clamp(15 * (swing_ - 0.1), 0.0, 1.0); }

 private:
  static constexpr int64_t kLongestStepUs = 100'000;

  double mean_ = 0, recent_ = 0, swing_ = 0;
};

}  // namespace arctic::line
