#include "junction.h"

#include <errno.h>

#include "../wire/sockets.h"

namespace arctic::relay {
namespace {

constexpr Address kLoopback{4, {127, 0, 0, 1}};
constexpr uint8_t kOpened = 0xff;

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

void Junction::ReportOpened(int fd, int notes) { Report(fd, kOpened << 8 | notes); }

std::optional<int> Junction::Outcome(int fd, uint8_t* notes) {
  uint8_t outcome[2];
  const ssize_t got = recv(fd, outcome, sizeof outcome, 0);
  if (got < 0 && (errno == EAGAIN || errno == EINTR)) return std::nullopt;
  if (got != sizeof outcome) return ECONNRESET;
  if (outcome[0] != kOpened) return Load16(outcome);
  *notes |= outcome[1] & kAllNotes;
  return 0;
}

}  // namespace arctic::relay
