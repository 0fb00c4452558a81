#include "junction.h"

#include <errno.h>

#include "../wire/sockets.h"

namespace arctic::relay {
namespace {

constexpr Address kLoopback{4, {127, 0, 0, 1}};

}  // namespace

int Junction::Dial(Onward onward, uint32_t own_mark, uint16_t* port) {
  Descriptor dialed(socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  if (dialed.fd() < 0) return -errno;
  SetInt(dialed.fd(), SOL_SOCKET, SO_MARK, static_cast<int>(own_mark));
  SetResetOnClose(dialed.fd(), true);
  sockaddr_storage address;
  socklen_t length = ToSockaddr(kLoopback, listener_, &address);
  // Another thread may accept the connection before its port is noted.
  const std::lock_guard lock(mutex_);
  if (connect(dialed.fd(), reinterpret_cast<sockaddr*>(&address), length) < 0 && errno != EINPROGRESS) return -errno;
  if (getsockname(dialed.fd(), reinterpret_cast<sockaddr*>(&address), &length) < 0) return -errno;
  Address from;
  FromSockaddr(address, &from, port);
  dialed_.insert_or_assign(*port, std::move(onward));
  return dialed.Release();
}

std::optional<Junction::Onward> Junction::Take(const Open& ends) {
  if (KeyOf(ends.source) != KeyOf(kLoopback) || KeyOf(ends.destination) != KeyOf(kLoopback)) return std::nullopt;
  const std::lock_guard lock(mutex_);
  auto found = dialed_.extract(ends.source_port);
  return found ? std::optional(std::move(found.mapped())) : std::nullopt;
}

void Junction::Forget(uint16_t port) {
  const std::lock_guard lock(mutex_);
  dialed_.erase(port);
}

void Junction::Report(int fd, int error) {
  uint8_t outcome[2];
  Store16(outcome, static_cast<uint16_t>(error));
  send(fd, outcome, sizeof outcome, MSG_NOSIGNAL);
}

std::optional<int> Junction::Outcome(int fd) {
  uint8_t outcome[2];
  const ssize_t got = recv(fd, outcome, sizeof outcome, 0);
  if (got < 0 && (errno == EAGAIN || errno == EINTR)) return std::nullopt;
  return got == sizeof outcome ? Load16(outcome) : ECONNRESET;
}

}  // namespace arctic::relay
