// An endless transfer under BBR as Linux has it (version 1), without its detection of policers. It is the sender that users have
// without Arctic, and the kernel under Arctic's TCP links.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <utility>

#include "wire.h"

namespace simulation {

class Bbr {
 public:
  Bbr(const int64_t* now, Wire* there, Wire* back) : now_(*now), there_(*there), back_(*back) {}

  void Step() {
    if (flight_.empty()) heard_at_ = now_;
    if (!sending) return;
    // A timeout probes with one segment. The kernel undoes it when the segments were only late.
    if (now_ - heard_at_ > (rtt_us + std::max<int64_t>(200'000, rtt_us)) << backoff_) {
      backoff_ += 1;
      if (replaced && now_ - heard_at_ > 2'000'000) backoff_ = 0, heard_at_ = now_;
      Send();
    }
    const double rate = std::min(cap, Gain() * std::max(bandwidth(), rounds_ < 2 ? 10.0 * 1500 / Real(rtt_us) : 0));
    credit_ = std::min(credit_ + rate * Real(now_ - std::exchange(stepped_at_, now_)), std::max(rate * 1000, 3000.0));
    for (; credit_ > 0 && Real(flight_.size()) < (mode_ == Mode::kProbeRtt ? 4 : window_); credit_ -= 1500) Send();
  }
  // As when the congestion control is set anew.
  void Restart() {
    mode_ = Mode::kStartup;
    best_ = {};
    full_ = 0;
    stalled_rounds_ = rounds_ = 0;
  }
  // As Linux does when losses keep three rounds from growing.
  void EndSearch() {
    if (searches()) mode_ = Mode::kDrain, stalled_rounds_ = 3;
  }
  bool searches() const { return mode_ == Mode::kStartup; }
  // Bytes a microsecond, like `cap`.
  double bandwidth() const { return *std::max_element(best_.begin(), best_.end()); }

  double cap = 1e9;
  bool sending = false;
  // The relay replaces a link that is silent for 2 s, which ends its backoff.
  bool replaced = false;
  // Bytes on the line and payload at the receiver, until the simulator takes them; and segments as the sender knows them.
  uint64_t wire = 0, received = 0, delivered = 0, lost = 0;
  int64_t rtt_us = 100'000, least_rtt_us = INT64_MAX;
  // Takes a packet to the receiver.
  std::function<void(std::function<void()>)> carry = [this](auto arrive) { there_.Send(now_, 1500, std::move(arrive)); };

 private:
  enum class Mode { kStartup, kDrain, kCruise, kProbeRtt };
  struct Segment {
    uint64_t number, delivered;
    int64_t at, delivered_at, first_at;
  };
  template <class Number>
  static double Real(Number value) {
    return static_cast<double>(value);
  }

  double Gain() const {
    if (mode_ == Mode::kCruise) return phase_ == 0 ? 1.25 : phase_ == 1 ? 0.75 : 0.99;
    return mode_ == Mode::kStartup ? 2.885 : mode_ == Mode::kDrain ? 0.347 : 1;
  }
  double Product() const { return bandwidth() * Real(least_rtt_us) / 1500; }
  void Send() {
    if (flight_.empty()) first_at_ = delivered_at_ = now_;
    flight_.push_back({++sent_, delivered, now_, delivered_at_, first_at_});
    wire += 1500;
    carry([this, number = sent_] {
      received += 1448;
      back_.Send(now_, 26, [this, number, count = ++arrived_] { OnAck(number, count); });
    });
  }
  void OnAck(uint64_t number, uint64_t count) {
    const uint64_t resolved = number - flight_.front().number + 1, acked = count - std::exchange(delivered, count);
    const Segment segment = flight_[resolved - 1];
    flight_.erase(flight_.begin(), flight_.begin() + static_cast<ptrdiff_t>(resolved));
    lost += resolved - acked;
    backoff_ = 0;
    heard_at_ = delivered_at_ = now_;
    first_at_ = segment.at;
    const int64_t rtt = now_ - segment.at;
    rtt_us += least_rtt_us == INT64_MAX ? rtt - rtt_us : (rtt - rtt_us) / 8;
    const bool expired = now_ - least_at_ > 10'000'000 && least_at_ > 0;
    if (rtt < least_rtt_us || expired) least_rtt_us = rtt, least_at_ = now_;
    const bool round = segment.delivered >= round_ends_;
    if (round) round_ends_ = delivered, rounds_ += 1, best_[rounds_ % 10] = extra_[rounds_ % 10] = 0;
    const int64_t took = std::max(segment.at - segment.first_at, now_ - segment.delivered_at);
    best_[rounds_ % 10] = std::max(best_[rounds_ % 10], Real(delivered - segment.delivered) * 1500 / Real(took));
    NoteBunch(acked);
    Advance(round, expired, resolved > acked);
    const double extra = std::min(*std::max_element(extra_.begin(), extra_.end()), bandwidth() * 100'000 / 1500);
    const double target = mode_ == Mode::kStartup ? 2.885 * Product() + 6 : 2 * Product() + 6 + extra;
    if (mode_ == Mode::kProbeRtt) return;
    window_ = std::min(window_ + Real(acked), mode_ == Mode::kStartup ? std::max(window_, target) : target);
  }
  // Acknowledgements beyond the estimated rate widen the window.
  void NoteBunch(uint64_t acked) {
    if (bunch_ <= bandwidth() * Real(now_ - bunch_at_) / 1500) bunch_ = 0, bunch_at_ = now_;
    bunch_ += Real(acked);
    const double extra = std::min(bunch_ - bandwidth() * Real(now_ - bunch_at_) / 1500, window_);
    extra_[rounds_ % 10] = std::max(extra_[rounds_ % 10], extra);
  }
  void Advance(bool round, bool expired, bool loss) {
    const double flight = Real(flight_.size());
    if (mode_ == Mode::kStartup && round) {
      stalled_rounds_ = bandwidth() >= 1.25 * full_ ? 0 : stalled_rounds_ + 1;
      if (stalled_rounds_ == 0) full_ = bandwidth();
      if (stalled_rounds_ == 3) mode_ = Mode::kDrain;
    }
    if (mode_ == Mode::kDrain && flight <= Product() + 6) mode_ = Mode::kCruise, phase_ = 2 + sent_ % 6, phase_at_ = now_;
    const bool whole = now_ - phase_at_ > least_rtt_us;
    const bool ends = phase_ == 0 ? whole && (loss || flight >= 1.25 * Product()) : whole || (phase_ == 1 && flight <= Product());
    if (mode_ == Mode::kCruise && ends) phase_ = (phase_ + 1) % 8, phase_at_ = now_;
    if (expired && mode_ != Mode::kProbeRtt) mode_ = Mode::kProbeRtt, probe_until_ = 0;
    if (mode_ != Mode::kProbeRtt) return;
    if (probe_until_ == 0 && flight <= 4) probe_until_ = now_ + std::max<int64_t>(200'000, least_rtt_us);
    if (probe_until_ > 0 && now_ > probe_until_) mode_ = stalled_rounds_ < 3 ? Mode::kStartup : Mode::kDrain, least_at_ = now_;
  }

  const int64_t& now_;
  Wire &there_, &back_;
  std::deque<Segment> flight_;
  Mode mode_ = Mode::kStartup;
  std::array<double, 10> best_{}, extra_{};
  double window_ = 10, credit_ = 0, full_ = 0, bunch_ = 0;
  uint64_t sent_ = 0, arrived_ = 0, round_ends_ = 0, rounds_ = 0, phase_ = 0;
  int stalled_rounds_ = 0, backoff_ = 0;
  int64_t stepped_at_ = 0, heard_at_ = 0, delivered_at_ = 0, first_at_ = 0;
  int64_t least_at_ = 0, phase_at_ = 0, probe_until_ = 0, bunch_at_ = 0;
};

}  // namespace simulation
