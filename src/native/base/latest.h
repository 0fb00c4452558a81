// A time in microseconds that only advances, for several threads.
#pragma once

#include <atomic>
#include <cstdint>

namespace arctic {

class Latest {
 public:
  operator int64_t() const { return at_.load(std::memory_order_relaxed); }
  // Steps under 10 ms are left out, so that busy threads seldom write.
  void Note(int64_t at_us) {
    if (at_us - *this >= 10 * 1000) at_.store(at_us, std::memory_order_relaxed);
  }
  // True for one caller in each period.
  bool Due(int64_t now_us, int64_t period_us) {
    int64_t before = *this;
    return now_us - before >= period_us && at_.compare_exchange_strong(before, now_us, std::memory_order_relaxed);
  }

 private:
  std::atomic<int64_t> at_{0};
};

}  // namespace arctic
