// Binary search in keys of one length that lie side by side in ascending order.
#pragma once

#include <string.h>

#include <cstddef>
#include <cstdint>
#include <vector>

namespace arctic {

// The index of the first key that is not below `wanted`, or the number of keys.
inline size_t FirstKey(const std::vector<uint8_t>& keys, const uint8_t* wanted, size_t length) {
  size_t low = 0;
  for (size_t high = keys.size() / length; low < high;) {
    const size_t middle = (low + high) / 2;
    if (memcmp(keys.data() + middle * length, wanted, length) < 0) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  return low;
}

inline bool IsKeyAt(const std::vector<uint8_t>& keys, size_t at, const uint8_t* wanted, size_t length) {
  return (at + 1) * length <= keys.size() && memcmp(keys.data() + at * length, wanted, length) == 0;
}

inline bool HasKey(const std::vector<uint8_t>& keys, const uint8_t* wanted, size_t length) {
  return IsKeyAt(keys, FirstKey(keys, wanted, length), wanted, length);
}

}  // namespace arctic
