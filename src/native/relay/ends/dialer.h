// Opens the exit's connections to destinations, and chooses their source ports.
#pragma once

#include <vector>

#include "../wire/frames.h"

namespace arctic::relay {

class Dialer {
 public:
  struct Request {
    const Open& open;
    // Dial from the client's address.
    bool transparent;
    // The client's first data is here already.
    bool data_follows;
    uint32_t mark;
    // 0: the system's.
    int ttl = 0;
  };

  // A connecting socket, or -errno.
  int Dial(const Request& request, int64_t now_us);

 private:
  void ReadPorts(int64_t now_us);

  // The ports to choose from, without net.ipv4.ip_local_reserved_ports.
  std::vector<uint16_t> ephemeral_, privileged_;
  int64_t read_until_ = 0, scarce_until_ = 0;
};

}  // namespace arctic::relay
