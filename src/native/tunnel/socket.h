// A UDP socket of the tunnel. It closes with its last user, so no thread sends on a descriptor that has been given away.
#pragma once

#include <unistd.h>

namespace arctic::tunnel {

struct Socket {
  explicit Socket(int fd) : fd(fd) {}
  ~Socket() {
    if (fd >= 0) close(fd);
  }
  Socket(const Socket&) = delete;
  Socket& operator=(const Socket&) = delete;

  const int fd;
};

}  // namespace arctic::tunnel
