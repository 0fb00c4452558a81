// The number of a path: this host's uplink in the high four bits, and the peer's in the low ones (src/vocabulary/net/uplinks.ts).
// Uplink 0 is the routing of a host that has declared none.
#pragma once

#include <cstdint>
#include <string>

namespace arctic::path {

using Number = uint8_t;
constexpr int kMostUplinks = 4;

// So a peer can name at most 25 paths.
constexpr bool IsValid(Number number) { return number >> 4 <= kMostUplinks && (number & 15) <= kMostUplinks; }
// The same path as its other end numbers it. A sender writes its own number, and the receiver turns it.
constexpr Number Turned(Number number) { return static_cast<Number>(number << 4 | number >> 4); }

struct Id {
  std::string peer;
  Number number = 0;
  bool operator<(const Id& other) const { return peer != other.peer ? peer < other.peer : number < other.number; }
};

// The key of a path in the atlas of lines and in statistics.
inline std::string NameOf(const std::string& peer, Number number) {
  if (number == 0) return peer;
  return peer + '/' + static_cast<char>('0' + (number >> 4)) + static_cast<char>('0' + (number & 15));
}

}  // namespace arctic::path
