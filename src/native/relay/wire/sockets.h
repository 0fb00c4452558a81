// Socket options and addresses, for all parts of the relay.
#pragma once

#include <netinet/in.h>
#include <sys/eventfd.h>
#include <sys/socket.h>

#include <utility>

#include "frames.h"

namespace arctic::relay {

// Closes its file descriptor.
class Descriptor {
 public:
  explicit Descriptor(int fd) : fd_(fd) {}
  Descriptor(Descriptor&& other) noexcept : fd_(other.Release()) {}
  ~Descriptor();

  int fd() const { return fd_; }
  int Release() { return std::exchange(fd_, -1); }

 private:
  int fd_;
};

// Wakes another thread: readable from Raise until Clear.
class Signal : public Descriptor {
 public:
  Signal() : Descriptor(eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC)) {}
  void Raise() { eventfd_write(fd(), 1); }
  void Clear() {
    eventfd_t count;
    eventfd_read(fd(), &count);
  }
};

void SetInt(int fd, int level, int option, int value);
// Past the kernel's bounds where it allows that; 0 leaves the buffer alone.
void SetBuffer(int fd, int force, int ordinary, uint32_t bytes);
// A flow's connection is reset when its descriptor is closed, also by a process that is killed: a FIN would tell the client or
// server that it has all the data. An orderly close clears this first.
void SetResetOnClose(int fd, bool reset);
// For a socket of either family. A TTL of -1 is the system's.
void SetDscp(int fd, uint8_t dscp);
void SetTtl(int fd, int ttl);
// Of an IP header with at least two bytes.
uint8_t DscpOf(const uint8_t* header);
void ResetAndClose(int fd);
// Two connected local sockets, which have no address.
bool OpenPair(int ends[2]);
int PendingError(int fd);
uint32_t MarkOf(int fd);
socklen_t ToSockaddr(const Address& address, uint16_t port, sockaddr_storage* out);
void FromSockaddr(const sockaddr_storage& from, Address* address, uint16_t* port);
std::string RemoteText(const sockaddr_storage& from);
// Bytes for the key of a map.
std::string KeyOf(const Address& address, uint16_t port = 0);

}  // namespace arctic::relay
