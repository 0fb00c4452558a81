#include "sockets.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

namespace arctic::relay {

Descriptor::~Descriptor() {
  if (fd_ >= 0) close(fd_);
}

void SetBuffer(int fd, int force, int ordinary, uint32_t bytes) {
  if (bytes == 0) return;
  const int value = static_cast<int>(bytes);
  if (setsockopt(fd, SOL_SOCKET, force, &value, sizeof value) < 0) SetInt(fd, SOL_SOCKET, ordinary, value);
}

void SetInt(int fd, int level, int option, int value) { setsockopt(fd, level, option, &value, sizeof value); }

void SetResetOnClose(int fd, bool reset) {
  const linger at_once{reset ? 1 : 0, 0};
  setsockopt(fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
}

void SetDscp(int fd, uint8_t dscp) {
  SetInt(fd, IPPROTO_IP, IP_TOS, dscp << 2);
  SetInt(fd, IPPROTO_IPV6, IPV6_TCLASS, dscp << 2);
}

void SetTtl(int fd, int ttl) {
  SetInt(fd, IPPROTO_IP, IP_TTL, ttl);
  SetInt(fd, IPPROTO_IPV6, IPV6_UNICAST_HOPS, ttl);
}

uint8_t DscpOf(const uint8_t* header) { return (header[0] >> 4 == 6 ? Load16(header) >> 6 : header[1] >> 2) & 63; }

void ResetAndClose(int fd) {
  SetResetOnClose(fd, true);
  close(fd);
}

bool OpenPair(int ends[2]) { return socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends) == 0; }

int PendingError(int fd) {
  int error = 0;
  socklen_t length = sizeof error;
  return getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &length) < 0 ? errno : error;
}

uint32_t MarkOf(int fd) {
  uint32_t mark = 0;
  socklen_t length = sizeof mark;
  getsockopt(fd, SOL_SOCKET, SO_MARK, &mark, &length);
  return mark;
}

socklen_t ToSockaddr(const Address& address, uint16_t port, sockaddr_storage* out) {
  memset(out, 0, sizeof *out);
  if (address.width == 4) {
    auto* four = reinterpret_cast<sockaddr_in*>(out);
    four->sin_family = AF_INET;
    four->sin_port = htons(port);
    memcpy(&four->sin_addr, address.bytes, 4);
    return sizeof *four;
  }
  auto* six = reinterpret_cast<sockaddr_in6*>(out);
  six->sin6_family = AF_INET6;
  six->sin6_port = htons(port);
  memcpy(&six->sin6_addr, address.bytes, 16);
  return sizeof *six;
}

void FromSockaddr(const sockaddr_storage& from, Address* address, uint16_t* port) {
  if (from.ss_family == AF_INET) {
    const auto& four = reinterpret_cast<const sockaddr_in&>(from);
    address->width = 4;
    memcpy(address->bytes, &four.sin_addr, 4);
    *port = ntohs(four.sin_port);
    return;
  }
  const auto& six = reinterpret_cast<const sockaddr_in6&>(from);
  // The API listens for both families with one socket.
  address->width = IN6_IS_ADDR_V4MAPPED(&six.sin6_addr) ? 4 : 16;
  memcpy(address->bytes, six.sin6_addr.s6_addr + 16 - address->width, address->width);
  *port = ntohs(six.sin6_port);
}

std::string RemoteText(const sockaddr_storage& from) {
  Address address;
  uint16_t port = 0;
  FromSockaddr(from, &address, &port);
  return AddressText(address);
}

std::string KeyOf(const Address& address, uint16_t port) {
  std::string key{static_cast<char>(address.width), static_cast<char>(port >> 8), static_cast<char>(port)};
  return key.append(reinterpret_cast<const char*>(address.bytes), address.width);
}

}  // namespace arctic::relay
