// Both ends of the way to a peer over an unconnected UDP socket, for the tunnel and KCP.
#pragma once

#include <errno.h>
#include <netinet/in.h>
#include <netinet/udp.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include <cstdint>

#ifndef UDP_SEGMENT
#define UDP_SEGMENT 103
#endif
#ifndef UDP_GRO
#define UDP_GRO 104
#endif

namespace arctic {

// The kernel refuses UDP_SEGMENT by route (IPsec, a device without checksum offload). Routes change, so a sender tries again
// after this time.
constexpr int64_t kUnsegmentedUs = 5'000'000;

inline in6_addr Mapped(in_addr ipv4) {
  in6_addr mapped{};
  mapped.s6_addr[10] = mapped.s6_addr[11] = 0xff;
  memcpy(mapped.s6_addr + 12, &ipv4, sizeof ipv4);
  return mapped;
}

inline int64_t MicrosOf(timeval time) { return int64_t{time.tv_sec} * 1'000'000 + time.tv_usec; }

// A socket address of either family.
union UdpName {
  sockaddr_in6 ipv6;
  sockaddr_in ipv4;
  sockaddr any;

  static UdpName Of(const sockaddr_in6& mapped) {
    UdpName name{mapped};
    if (IN6_IS_ADDR_V4MAPPED(&mapped.sin6_addr)) name.ipv4 = {AF_INET, mapped.sin6_port, {mapped.sin6_addr.s6_addr32[3]}, {}};
    return name;
  }
  sockaddr_in6 mapped() const {
    return any.sa_family == AF_INET ? sockaddr_in6{AF_INET6, ipv4.sin_port, 0, Mapped(ipv4.sin_addr), 0} : ipv6;
  }
};

// IPv4 addresses are held mapped.
struct UdpPath {
  sockaddr_in6 remote{};
  // This host's address that the peer sent to.
  in6_addr local{};
  // Datagrams leave from `local`, not from the address that the route prefers.
  bool pinned = false;
  // SO_MARK that chooses this host's uplink; 0 for the socket's own. A pinned source chooses it instead: a port forward may
  // lead to another uplink than the peer thinks.
  uint32_t mark = 0;

  bool ipv4() const { return IN6_IS_ADDR_V4MAPPED(&remote.sin6_addr); }

  // Takes the path of an authenticated datagram. Answers leave from the address that was asked (RFC 1122 4.1.3.5). Where the
  // route prefers that address anyway it is not pinned, so that the source follows when the route moves to another uplink.
  void Follow(const UdpPath& seen, int socket) {
    if (remote.sin6_port == seen.remote.sin6_port && IN6_ARE_ADDR_EQUAL(&remote.sin6_addr, &seen.remote.sin6_addr) &&
        IN6_ARE_ADDR_EQUAL(&local, &seen.local))
      return;
    remote = seen.remote;
    local = seen.local;
    pinned = seen.pinned && !RoutePrefersLocal(socket);
  }
  UdpPath Unpinned() const { return {remote, {}, false, mark}; }

  // Whether a send that failed with `error` may have failed because the pinned address is gone.
  bool LostLocal(int error) const { return pinned && (error == ENETUNREACH || error == EINVAL); }

 private:
  bool RoutePrefersLocal(int marked) const {
    UdpName name = UdpName::Of(remote);
    const int fd = socket(name.any.sa_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0) return false;
    uint32_t used = mark;
    socklen_t length = sizeof used;
    if (used != 0 || getsockopt(marked, SOL_SOCKET, SO_MARK, &used, &length) == 0) setsockopt(fd, SOL_SOCKET, SO_MARK, &used, length);
    length = sizeof name;
    const bool routed = connect(fd, &name.any, length) == 0 && getsockname(fd, &name.any, &length) == 0;
    close(fd);
    const in6_addr preferred = name.mapped().sin6_addr;
    return routed && IN6_ARE_ADDR_EQUAL(&preferred, &local);
  }
};

// One or more received datagrams of one sender, of `segment` bytes each but the last.
struct UdpArrival {
  UdpPath path;
  size_t length = 0, segment = 0;
  uint8_t tos = 0;
  // On the wall clock, in microseconds; 0 unless the socket has SO_TIMESTAMP.
  int64_t arrived_at = 0;
};

// The memory that a msghdr points to. The socket needs IP_PKTINFO or IPV6_RECVPKTINFO, as its family is.
class UdpEnvelope {
 public:
  msghdr ToReceive(uint8_t* bytes, size_t room) { return Header(bytes, room, sizeof control_); }

  UdpArrival Received(mmsghdr* message) const {
    UdpArrival got{{name_.mapped()}, message->msg_len, message->msg_len};
    for (cmsghdr* item = CMSG_FIRSTHDR(&message->msg_hdr); item != nullptr; item = CMSG_NXTHDR(&message->msg_hdr, item)) {
      const auto is = [item](int level, int type) { return item->cmsg_level == level && item->cmsg_type == type; };
      if (is(SOL_UDP, UDP_GRO) && Get<int>(item) > 0) got.segment = static_cast<size_t>(Get<int>(item));
      if (is(SOL_SOCKET, SCM_TIMESTAMP)) got.arrived_at = MicrosOf(Get<timeval>(item));
      if (is(SOL_IP, IP_TOS)) got.tos = Get<uint8_t>(item);
      if (is(SOL_IPV6, IPV6_TCLASS)) got.tos = static_cast<uint8_t>(Get<int>(item));
      if (is(SOL_IP, IP_PKTINFO)) got.path.local = Mapped(Get<in_pktinfo>(item).ipi_addr);
      if (is(SOL_IPV6, IPV6_PKTINFO)) got.path.local = Get<in6_pktinfo>(item).ipi6_addr;
    }
    got.path.pinned = !IN6_IS_ADDR_UNSPECIFIED(&got.path.local);
    return got;
  }

  // `segment`: the kernel cuts the bytes into datagrams of this length; 0 for one datagram.
  msghdr ToSend(const UdpPath& path, const uint8_t* bytes, size_t length, size_t segment = 0, int tos = 0) {
    name_ = UdpName::Of(path.remote);
    msghdr message = Header(const_cast<uint8_t*>(bytes), length, 0);
    if (segment != 0) Put(&message, SOL_UDP, UDP_SEGMENT, static_cast<uint16_t>(segment));
    if (path.mark != 0 && !path.pinned) Put(&message, SOL_SOCKET, SO_MARK, path.mark);
    if (path.ipv4()) {
      if (tos != 0) Put(&message, SOL_IP, IP_TOS, tos);
      if (path.pinned) Put(&message, SOL_IP, IP_PKTINFO, in_pktinfo{0, {path.local.s6_addr32[3]}, {}});
    } else {
      if (tos != 0) Put(&message, SOL_IPV6, IPV6_TCLASS, tos);
      if (path.pinned) Put(&message, SOL_IPV6, IPV6_PKTINFO, in6_pktinfo{path.local, 0});
    }
    return message;
  }

 private:
  msghdr Header(uint8_t* bytes, size_t length, size_t control) {
    part_ = {bytes, length};
    msghdr message{};
    message.msg_name = &name_;
    message.msg_namelen = sizeof name_;
    message.msg_iov = &part_;
    message.msg_iovlen = 1;
    message.msg_control = control_;
    message.msg_controllen = control;
    return message;
  }
  template <typename T>
  static T Get(cmsghdr* item) {
    T value;
    memcpy(&value, CMSG_DATA(item), sizeof value);
    return value;
  }
  template <typename T>
  void Put(msghdr* message, int level, int type, const T& value) {
    auto* item = static_cast<cmsghdr*>(memset(control_ + message->msg_controllen, 0, CMSG_SPACE(sizeof value)));
    item->cmsg_level = level;
    item->cmsg_type = type;
    item->cmsg_len = CMSG_LEN(sizeof value);
    memcpy(CMSG_DATA(item), &value, sizeof value);
    message->msg_controllen += CMSG_SPACE(sizeof value);
  }

  UdpName name_;
  iovec part_;
  alignas(cmsghdr) uint8_t control_[3 * CMSG_SPACE(sizeof(int)) + CMSG_SPACE(sizeof(in6_pktinfo)) + CMSG_SPACE(sizeof(timeval))];
};

// 0 or errno. Unpins a path whose local address is gone, and sends from the route's address instead.
inline int SendUdp(int socket, UdpPath* path, const uint8_t* bytes, size_t length, size_t segment = 0, int tos = 0) {
  UdpEnvelope envelope;
  for (UdpPath tried = *path;;) {
    const msghdr message = envelope.ToSend(tried, bytes, length, segment, tos);
    if (sendmsg(socket, &message, MSG_NOSIGNAL) >= 0) {
      *path = tried;
      return 0;
    }
    if (tried.LostLocal(errno)) tried = tried.Unpinned();
    else if (errno != EINTR) return errno;
  }
}

}  // namespace arctic
