// The token bucket of one service and direction, shared by all threads. Readers run it into debt, and each waits until the debt
// before its own is paid. So they take turns in the order of their arrival, and no thread has to wake another.
#pragma once

#include <algorithm>
#include <cstdint>
#include <mutex>

namespace arctic::relay {

class TokenBucket {
 public:
  TokenBucket(uint64_t bits_per_second, int64_t now_us) : bytes_per_us_(static_cast<double>(bits_per_second) / 8e6), at_(now_us) {}

  // Bytes to read at once: 10 ms of the rate, so that a slow rate does not come in bursts of a second.
  size_t Quantum(size_t most) const { return std::min(most, std::max(kLeastQuantum, static_cast<size_t>(bytes_per_us_ * kQuantumUs))); }
  // Takes the bytes unless there is a debt.
  bool TryTake(size_t bytes, int64_t now_us) {
    const std::lock_guard lock(mutex_);
    Accrue(now_us);
    if (tokens_ <= 0) return false;
    tokens_ -= static_cast<double>(bytes);
    return true;
  }
  // Takes the bytes, and answers the time from which they may be read.
  int64_t Reserve(size_t bytes) {
    const std::lock_guard lock(mutex_);
    const int64_t due = at_ + static_cast<int64_t>(std::max(0.0, -tokens_) / bytes_per_us_) + 1;
    tokens_ -= static_cast<double>(bytes);
    return due;
  }
  void GiveBack(size_t bytes) {
    const std::lock_guard lock(mutex_);
    tokens_ += static_cast<double>(bytes);
  }

 private:
  static constexpr double kLeastBurst = 131072, kBurstUs = 20000, kQuantumUs = 10000;
  static constexpr size_t kLeastQuantum = 2048;

  void Accrue(int64_t now_us) {
    // Another thread may have read the clock later.
    const int64_t passed = std::max<int64_t>(now_us - at_, 0);
    tokens_ = std::min(std::max(kLeastBurst, bytes_per_us_ * kBurstUs), tokens_ + static_cast<double>(passed) * bytes_per_us_);
    at_ += passed;
  }

  const double bytes_per_us_;
  std::mutex mutex_;
  double tokens_ = kLeastBurst;
  int64_t at_;
};

}  // namespace arctic::relay
