#pragma once

#include <time.h>

#include <cstdint>

namespace arctic::tunnel {

inline uint64_t MonotonicNanoseconds() {
  timespec now{};
  clock_gettime(CLOCK_MONOTONIC, &now);
  return static_cast<uint64_t>(now.tv_sec) * 1000000000u + static_cast<uint64_t>(now.tv_nsec);
}

inline int64_t Microseconds(uint64_t nanoseconds) { return static_cast<int64_t>(nanoseconds / 1000); }

}  // namespace arctic::tunnel
