// Another user of the line: an endless download under CUBIC (RFC 9438), with HyStart's test of the delay.
#pragma once

#include <algorithm>
#include <cmath>

#include "wire.h"

namespace simulation {

class Cubic {
 public:
  Cubic(const int64_t* now, Wire* there, Wire* back) : now_(*now), there_(*there), back_(*back) {}

  void Step() {
    if (sent_ > acked_ && now_ - heard_at_ > 200'000 + 2 * rtt_) {
      Reduce();
      window_ = 2;
      acked_ = sent_;
    }
    if (sent_ == acked_) heard_at_ = now_;
    // A few packets a step: a sender's own link is faster than the line, but not infinitely so.
    for (int burst = 0; burst < 8 && static_cast<double>(sent_ - acked_) < window_; burst += 1) {
      carry([this, number = ++sent_, at = now_] {
        received += 1448;
        back_.Send(now_, 26, [this, number, at] { OnAck(number, now_ - at); });
      });
    }
  }

  uint64_t received = 0;
  // Takes a packet to the receiver.
  std::function<void(std::function<void()>)> carry = [this](auto arrive) { there_.Send(now_, 1500, std::move(arrive)); };

 private:
  void OnAck(uint64_t number, int64_t rtt) {
    if (number <= acked_) return;
    if (number > acked_ + 1 && number > recovers_at_) Reduce();
    acked_ = number;
    heard_at_ = now_;
    rtt_ = rtt;
    least_ = std::min(least_, rtt);
    if (number <= recovers_at_) return;
    if (window_ < threshold_) {
      window_ += 1;
      if (window_ < 16 || rtt < least_ + std::clamp<int64_t>(least_ / 8, 4000, 16000)) return;
      threshold_ = top_ = reno_ = window_;
      epoch_ = now_;
    }
    const double ahead = static_cast<double>(now_ - epoch_ + least_) / 1e6 - std::cbrt((top_ - threshold_) / 0.4);
    reno_ += 0.53 / window_;
    window_ += std::clamp(std::max(top_ + 0.4 * ahead * ahead * ahead, reno_) - window_, 0.0, window_ / 2) / window_;
  }
  void Reduce() {
    top_ = window_;
    threshold_ = reno_ = window_ = std::max(window_ * 0.7, 2.0);
    epoch_ = now_;
    recovers_at_ = sent_;
  }

  const int64_t& now_;
  Wire &there_, &back_;
  double window_ = 10, threshold_ = 1e9, top_ = 0, reno_ = 0;
  uint64_t sent_ = 0, acked_ = 0, recovers_at_ = 0;
  int64_t epoch_ = 0, heard_at_ = 0, rtt_ = 500'000, least_ = INT64_MAX;
};

}  // namespace simulation
