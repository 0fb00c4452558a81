// The endpoint's sockets: what the kernel gives and takes in batches.
#include <errno.h>
#include <unistd.h>

#include <algorithm>

#include "endpoint.h"

namespace arctic::kcp {
namespace {

constexpr int kSocketBuffer = 8 * 1024 * 1024;
// Bytes that one socket may bring before others have their turn.
constexpr size_t kReadBudget = 1024 * 1024;
constexpr int64_t kMostPatienceUs = 1000;
// A timestamp that is further off comes from a step of the wall clock.
constexpr int64_t kLongestWaitUs = 500'000;
// Most segments and bytes of one UDP_SEGMENT send (Linux: UDP_MAX_SEGMENTS was 64 before 6.9).
constexpr size_t kMostSegments = 45;

void SetInt(int fd, int level, int option, int value) { setsockopt(fd, level, option, &value, sizeof value); }

int OpenSocket(int family, uint16_t port, int mark) {
  const int fd = socket(family, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) return -errno;
  SetInt(fd, SOL_SOCKET, SO_MARK, mark);
  for (const auto& [force, ordinary] : {std::pair{SO_SNDBUFFORCE, SO_SNDBUF}, std::pair{SO_RCVBUFFORCE, SO_RCVBUF}}) {
    if (setsockopt(fd, SOL_SOCKET, force, &kSocketBuffer, sizeof kSocketBuffer) < 0) SetInt(fd, SOL_SOCKET, ordinary, kSocketBuffer);
  }
  SetInt(fd, SOL_UDP, UDP_GRO, 1);
  SetInt(fd, SOL_SOCKET, SO_TIMESTAMP, 1);
  // IP_PMTUDISC_PROBE: never in fragments, for whether a long datagram arrives tells how long the others may be (path_size.h).
  sockaddr_storage address{};
  address.ss_family = static_cast<sa_family_t>(family);
  socklen_t length = sizeof(sockaddr_in);
  if (family == AF_INET6) {
    SetInt(fd, IPPROTO_IPV6, IPV6_V6ONLY, 1);
    SetInt(fd, IPPROTO_IPV6, IPV6_RECVPKTINFO, 1);
    SetInt(fd, IPPROTO_IPV6, IPV6_MTU_DISCOVER, IPV6_PMTUDISC_PROBE);
    reinterpret_cast<sockaddr_in6&>(address).sin6_port = htons(port);
    length = sizeof(sockaddr_in6);
  } else {
    SetInt(fd, IPPROTO_IP, IP_PKTINFO, 1);
    SetInt(fd, IPPROTO_IP, IP_MTU_DISCOVER, IP_PMTUDISC_PROBE);
    reinterpret_cast<sockaddr_in&>(address).sin_port = htons(port);
  }
  if (bind(fd, reinterpret_cast<sockaddr*>(&address), length) < 0) {
    const int error = errno;
    close(fd);
    return -error;
  }
  return fd;
}

}  // namespace

int Endpoint::Listen(uint16_t port, int mark, const std::function<void(int)>& watched) {
  int error = 0;
  for (int index = 0; index < 2; index += 1) {
    const int fd = OpenSocket(index == 0 ? AF_INET : AF_INET6, port, mark);
    if (fd < 0) {
      // A host without IPv6 does without.
      if (index == 0 || (fd != -EAFNOSUPPORT && fd != -EADDRNOTAVAIL)) error = -fd;
      continue;
    }
    sockets_[index] = fd;
    watched(fd);
  }
  buffers_.resize(static_cast<size_t>(kBatch) * kBuffer);
  return error;
}

int Endpoint::SocketFor(const UdpName& to) const { return sockets_[to.any.sa_family == AF_INET6 ? 1 : 0]; }

void Endpoint::Answer(const Id& path, const UdpPath& from, int socket, const uint8_t* bytes, size_t length) {
  UdpPath way{{}, {}, false, owner_->RouteOf(path).mark};
  way.Follow(from, socket);
  SendUdp(socket, &way, bytes, length);
}

void Endpoint::SendOn(const Id& path, const UdpName& to, const uint8_t* bytes, size_t length) {
  UdpPath way{to.mapped(), {}, false, owner_->RouteOf(path).mark};
  SendUdp(SocketFor(to), &way, bytes, length);
}

Endpoint::Taken Endpoint::Read(int socket) {
  mmsghdr messages[kBatch];
  UdpEnvelope envelopes[kBatch];
  const auto buffer = [this](int i) { return buffers_.data() + static_cast<size_t>(i) * kBuffer; };
  size_t taken = 0;
  Taken result;
  result.more = true;
  while (taken < kReadBudget) {
    for (int i = 0; i < kBatch; i += 1) messages[i] = {envelopes[i].ToReceive(buffer(i), kBuffer), 0};
    const int count = recvmmsg(socket, messages, kBatch, MSG_DONTWAIT, nullptr);
    if (count < 0 && errno == EINTR) continue;
    if (count <= 0) {
      result.more = false;
      break;
    }
    const int64_t wall_us = line::WallOffset();
    for (int i = 0; i < count; i += 1) {
      if ((messages[i].msg_hdr.msg_flags & MSG_TRUNC) != 0) continue;
      const UdpArrival got = envelopes[i].Received(&messages[i]);
      taken += got.length;
      const int64_t waited = *now_us_ - (got.arrived_at - wall_us);
      for (size_t at = 0; at < got.length; at += got.segment) {
        result.datagrams += 1;
        Datagram(buffer(i) + at, std::min(got.segment, got.length - at), got.path, socket,
                 std::abs(waited) < kLongestWaitUs ? waited : 0);
      }
    }
    if (count < kBatch) {
      result.more = false;
      break;
    }
  }
  std::vector<Line*> heard;
  heard.swap(heard_);
  for (Line* line : heard) {
    if (line->gone) continue;
    if (line->association->dead()) {
      End(line, line->association->reason());
      continue;
    }
    const int64_t patience = std::min(kMostPatienceUs, line->association->allowance().base_rtt_us / 64);
    result.patience_us = result.patience_us == 0 ? patience : std::min(result.patience_us, patience);
    owner_->OnStreams(line);
  }
  return result;
}

void Endpoint::SendBatch(Line* line) {
  const uint8_t* at = batch_.bytes();
  size_t index = 0;
  while (index < batch_.count()) {
    // A run of equal lengths, the last of which may be shorter.
    const size_t segment = batch_.length(index);
    size_t count = 1, length = segment;
    const bool segments = *now_us_ >= line->unsegmented_until_us;
    while (segments && index + count < batch_.count() && count < kMostSegments && batch_.length(index + count - 1) == segment &&
           batch_.length(index + count) <= segment) {
      length += batch_.length(index + count);
      count += 1;
    }
    const int error = SendUdp(line->socket, &line->path, at, length, count > 1 ? segment : 0);
    // Any other error is a loss, which the protocol repairs.
    if (count > 1 && (error == EINVAL || error == EIO || error == EOPNOTSUPP)) {
      line->unsegmented_until_us = *now_us_ + kUnsegmentedUs;
      continue;
    }
    at += length;
    index += count;
  }
}

}  // namespace arctic::kcp
