// The kernel's clocks.
#pragma once

#include <time.h>

#include <cstdint>

namespace arctic {

inline int64_t ClockNs(clockid_t clock) {
  timespec now{};
  clock_gettime(clock, &now);
  return int64_t{now.tv_sec} * 1'000'000'000 + now.tv_nsec;
}

inline int64_t ClockUs(clockid_t clock) { return ClockNs(clock) / 1000; }
inline int64_t MonotonicUs() { return ClockUs(CLOCK_MONOTONIC); }

}  // namespace arctic
