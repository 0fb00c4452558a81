#include "dialer.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <openssl/rand.h>
#include <stdio.h>
#include <unistd.h>

#include <bitset>

#include "../wire/sockets.h"

namespace arctic::relay {
namespace {

constexpr int kMostPortTries = 16;
// How long the kernel is not asked again for a port once it had none: it looks through all of them, which takes milliseconds.
constexpr int64_t kScarceUs = 1000 * 1000;
constexpr int64_t kRereadUs = 1000 * 1000;
// The range of Linux's own NFS client (sunrpc.min_resvport); management controllers intercept ports 623 and 664.
constexpr unsigned kLeastPrivileged = 665, kMostPrivileged = 1023;

bool IsTaken(int result) { return result == -EADDRINUSE || result == -EADDRNOTAVAIL; }

// With port 0 the kernel chooses.
int DialFrom(const Dialer::Request& request, uint16_t port) {
  const Open& open = request.open;
  const bool six = open.destination.width == 16;
  const int fd = socket(six ? AF_INET6 : AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) return -errno;
  const auto fail = [fd] {
    const int error = errno;
    close(fd);
    return -error;
  };
  SetInt(fd, SOL_SOCKET, SO_MARK, static_cast<int>(request.mark));
  SetResetOnClose(fd, true);
  if (open.way.dscp != 0) SetDscp(fd, open.way.dscp);
  if (request.ttl != 0) SetTtl(fd, request.ttl);
  // A byte sent as urgent stays in its place among the others (RFC 6093 section 3.1); otherwise recv leaves it out.
  SetInt(fd, SOL_SOCKET, SO_OOBINLINE, 1);
  // The last packet of the handshake then is the first with data (tcp_rcv_synsent_state_process in net/ipv4/tcp_input.c);
  // Flows::Write takes it back.
  if (request.data_follows) SetInt(fd, IPPROTO_TCP, TCP_QUICKACK, 0);
  // On both the old connection of a port and the new one, or bind refuses it.
  SetInt(fd, SOL_SOCKET, SO_REUSEADDR, 1);
  sockaddr_storage address;
  if (request.transparent || port != 0) {
    Address from;
    from.width = open.destination.width;
    if (request.transparent) {
      SetInt(fd, six ? SOL_IPV6 : SOL_IP, six ? IPV6_TRANSPARENT : IP_TRANSPARENT, 1);
      from = open.source;
    }
    // Otherwise bind would reserve one port for all destinations.
    if (port == 0) SetInt(fd, SOL_IP, IP_BIND_ADDRESS_NO_PORT, 1);
    const socklen_t length = ToSockaddr(from, port, &address);
    if (bind(fd, reinterpret_cast<sockaddr*>(&address), length) < 0) return fail();
  }
  const socklen_t length = ToSockaddr(open.destination, open.destination_port, &address);
  if (connect(fd, reinterpret_cast<sockaddr*>(&address), length) < 0 && errno != EINPROGRESS) return fail();
  return fd;
}

int DialFromAny(const Dialer::Request& request, const std::vector<uint16_t>& ports) {
  int result = -EADDRNOTAVAIL;
  for (int tries = 0; tries < kMostPortTries && IsTaken(result) && !ports.empty(); tries += 1) {
    uint32_t random = 0;
    RAND_bytes(reinterpret_cast<uint8_t*>(&random), sizeof random);
    const uint16_t port = ports[random % ports.size()];
    // A socket that dials its own address and port connects to itself.
    if (port != request.open.destination_port) result = DialFrom(request, port);
  }
  return result;
}

}  // namespace

int Dialer::Dial(const Request& request, int64_t now_us) {
  const uint16_t port = request.open.source_port;
  int result = request.transparent ? DialFrom(request, port) : -EADDRNOTAVAIL;
  // Servers such as NFS trust only privileged ports, so those stay privileged, as they do under masquerading.
  if (port > 0 && port <= kMostPrivileged) {
    ReadPorts(now_us);
    if (IsTaken(result)) result = DialFromAny(request, privileged_);
    // Without CAP_NET_BIND_SERVICE any port has to do.
    if (result == -EACCES) result = -EADDRNOTAVAIL;
  }
  if (!IsTaken(result)) return result;
  if (request.transparent) return DialFrom(request, 0);
  if (now_us >= scarce_until_) {
    result = DialFrom(request, 0);
    if (!IsTaken(result)) return result;
    scarce_until_ = now_us + kScarceUs;
  }
  // At 500 connections a second to one server, all ports are in TIME_WAIT. The kernel reuses such a port at once, but only for a
  // socket that binds it (tcp_twsk_unique in net/ipv4/tcp_ipv4.c).
  ReadPorts(now_us);
  return DialFromAny(request, ephemeral_);
}

void Dialer::ReadPorts(int64_t now_us) {
  if (now_us < read_until_) return;
  read_until_ = now_us + kRereadUs;
  std::bitset<65536> reserved;
  unsigned least = 0, most = 0;
  // The file reads like "8080,9000-9010".
  if (FILE* file = fopen("/proc/sys/net/ipv4/ip_local_reserved_ports", "re")) {
    // The kernel gives the list to the first read only.
    std::vector<char> buffer(256 * 1024);
    setvbuf(file, buffer.data(), _IOFBF, buffer.size());
    for (int count; (count = fscanf(file, "%u-%u", &least, &most)) > 0; fgetc(file)) {
      for (unsigned port = least; port <= (count == 1 ? least : most) && port < reserved.size(); port += 1) reserved[port] = true;
    }
    fclose(file);
  }
  const auto between = [&reserved](unsigned first, unsigned last) {
    std::vector<uint16_t> ports;
    for (unsigned port = first; port <= last && port < reserved.size(); port += 1) {
      if (!reserved[port]) ports.push_back(static_cast<uint16_t>(port));
    }
    return ports;
  };
  privileged_ = between(kLeastPrivileged, kMostPrivileged);
  if (FILE* file = fopen("/proc/sys/net/ipv4/ip_local_port_range", "re")) {
    if (fscanf(file, "%u %u", &least, &most) == 2) ephemeral_ = between(least, most);
    fclose(file);
  }
}

}  // namespace arctic::relay
