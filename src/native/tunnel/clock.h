#pragma once

#include "../base/clock.h"

namespace arctic::tunnel {

inline uint64_t MonotonicNanoseconds() { return static_cast<uint64_t>(ClockNs(CLOCK_MONOTONIC)); }
inline int64_t Microseconds(uint64_t nanoseconds) { return static_cast<int64_t>(nanoseconds / 1000); }

}  // namespace arctic::tunnel
