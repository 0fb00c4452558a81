// Spaces an association's datagrams at the rate that the line allows, and knows whether that rate was used.
#pragma once

#include <algorithm>
#include <cstdint>

namespace arctic::kcp {

class Pacer {
 public:
  // Bytes a microsecond. Call it before each round of sending.
  void Advance(int64_t now_us, double rate) {
    if (held_until_ > 0 && now_us >= held_until_) late_ += (std::min(now_us - held_until_, kMostLateUs) - late_) / 8;
    const auto burst = static_cast<double>((dry_ ? 1 : 2) * kBurstUs + late_);
    const double most = std::max(dry_ ? kFirstBurst : kLeastBurst, rate * burst);
    credit_ += rate_ * static_cast<double>(now_us - at_);
    if (dry_ && credit_ >= std::max(kLeastBurst, rate * kBurstUs)) backlog_at_ = now_us;
    // Repetitions after a timeout leave without credit. Their debt must not silence a slow line.
    credit_ = std::clamp(credit_, -std::max(3 * kLeastBurst, rate * kMostDebtUs), most);
    at_ = now_us;
    rate_ = rate;
    held_until_ = 0;
    dry_ = false;
  }
  // A sparse conversation may borrow from the others.
  bool MaySend(bool sparse) {
    if (credit_ > (sparse ? -std::max(kLeastBurst * 2, rate_ * kBurstUs) : 0)) return true;
    held_until_ = NextAt();
    return false;
  }
  void OnSent(size_t bytes) { credit_ -= static_cast<double>(bytes); }
  // Nothing waits to be sent.
  void OnDry() { dry_ = true; }

  bool dry() const { return dry_; }
  int64_t NextAt() const { return credit_ > 0 ? at_ : at_ + static_cast<int64_t>((1 - credit_) / rate_) + 1; }
  // Since then no allowance was wasted for lack of data.
  int64_t backlog_at() const { return backlog_at_; }

 private:
  // A late wake-up may make up for twice this time, beside the lateness that is usual here. A busier host sends less.
  static constexpr int64_t kBurstUs = 4000, kMostLateUs = 50'000, kMostDebtUs = 500'000;
  // After a rest, the first window of TCP (RFC 6928) leaves at once.
  static constexpr double kLeastBurst = 2 * 1500, kFirstBurst = 10 * 1500;

  double rate_ = 1, credit_ = kFirstBurst;
  int64_t at_ = 0, held_until_ = 0, late_ = 0, backlog_at_ = 0;
  bool dry_ = true;
};

}  // namespace arctic::kcp
