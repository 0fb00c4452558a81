// The protocol, ports and exceptions of a narrowed route (src/vocabulary/net/route-choice.ts), for the relay and the tunnel.
#pragma once

#include <netinet/in.h>
#include <string.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace arctic {

// In place of a port: the packet has none, or it is a later fragment, which may belong to any.
constexpr int32_t kNoPort = -1;
constexpr int32_t kHiddenPort = -2;

// The shortest destination prefix that leads to this address. A link-local one, such as a cloud's metadata service, needs a
// route that names its range (LINK_LOCAL in src/vocabulary/net/route-choice.ts).
inline uint8_t MinPrefixTo(const uint8_t* address, size_t width) {
  if (width == 4) return address[0] == 169 && address[1] == 254 ? 16 : 0;
  return address[0] == 0xfe && (address[1] & 0xc0) == 0x80 ? 10 : 0;
}

class RouteChoice {
 public:
  // Encoding: u8 IP protocol or 0; u8 number of port ranges, each two big-endian u16; u8 number of exceptions, each u8 prefix
  // length and `width` bytes. False when the bytes are not a choice.
  template <typename Reader>
  bool Read(Reader& in, size_t width) {
    protocol_ = in.U8();
    ports_.resize(in.U8());
    for (Range& range : ports_) {
      for (int32_t* port : {&range.first, &range.last}) {
        *port = in.U8() << 8;
        *port |= in.U8();
      }
    }
    exceptions_.resize(in.U8());
    for (Network& network : exceptions_) {
      network.length = in.U8();
      if (width > sizeof network.bytes || network.length > width * 8) return false;
      for (size_t at = 0; at < width; ++at) network.bytes[at] = in.U8();
    }
    return in.ok();
  }

  // `destination` has the width that was read.
  bool Takes(const uint8_t* destination, uint8_t protocol, int32_t port) const {
    if (protocol_ != 0 && protocol != protocol_) return false;
    if (!ports_.empty()) {
      if (protocol != IPPROTO_TCP && protocol != IPPROTO_UDP) return false;
      const auto has = [port](const Range& range) { return range.first <= port && port <= range.last; };
      if (port != kHiddenPort && std::none_of(ports_.begin(), ports_.end(), has)) return false;
    }
    return std::none_of(exceptions_.begin(), exceptions_.end(),
                        [destination](const Network& network) { return network.Has(destination); });
  }

 private:
  struct Range {
    int32_t first = 0, last = 0;
  };
  struct Network {
    uint8_t length = 0;
    uint8_t bytes[16] = {};

    bool Has(const uint8_t* address) const {
      const size_t whole = length / 8;
      const int rest = length % 8;
      return memcmp(address, bytes, whole) == 0 && (rest == 0 || (address[whole] ^ bytes[whole]) >> (8 - rest) == 0);
    }
  };

  uint8_t protocol_ = 0;
  std::vector<Range> ports_;
  std::vector<Network> exceptions_;
};

}  // namespace arctic
