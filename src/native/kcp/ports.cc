#include "ports.h"

#include <fcntl.h>
#include <linux/filter.h>
#include <linux/sockios.h>
#include <sys/ioctl.h>

#include "datagram.h"

namespace arctic::kcp {
namespace {

constexpr int kSocketBuffer = 8 * 1024 * 1024;
// Longer than any round trip, so that the answer finds its socket.
constexpr int64_t kSpareUs = 4'000'000;

void SetInt(int fd, int level, int option, int value) { setsockopt(fd, level, option, &value, sizeof value); }

// A descriptor, or -errno. Port 0 is a random one.
int OpenSocket(bool ipv6, uint16_t port, int mark, bool read) {
  const int fd = socket(ipv6 ? AF_INET6 : AF_INET, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) return -errno;
  SetInt(fd, SOL_SOCKET, SO_MARK, mark);
  for (const auto& [force, ordinary] : {std::pair{SO_SNDBUFFORCE, SO_SNDBUF}, std::pair{SO_RCVBUFFORCE, SO_RCVBUF}}) {
    // A broadcast reaches every socket of a port, also one that is never read.
    const int bytes = read || ordinary == SO_SNDBUF ? kSocketBuffer : 0;
    if (setsockopt(fd, SOL_SOCKET, force, &bytes, sizeof bytes) < 0) SetInt(fd, SOL_SOCKET, ordinary, bytes);
  }
  if (port != 0) SetInt(fd, SOL_SOCKET, SO_REUSEPORT, 1);
  // The kernel asks any socket of the port whether it may join datagrams.
  SetInt(fd, SOL_UDP, UDP_GRO, 1);
  SetInt(fd, SOL_SOCKET, SO_TIMESTAMP, 1);
  // IP_PMTUDISC_PROBE: never in fragments, for whether a long datagram arrives tells how long the others may be (path_size.h).
  UdpName address{};
  if (ipv6) {
    SetInt(fd, IPPROTO_IPV6, IPV6_V6ONLY, 1);
    SetInt(fd, IPPROTO_IPV6, IPV6_RECVPKTINFO, 1);
    SetInt(fd, IPPROTO_IPV6, IPV6_MTU_DISCOVER, IPV6_PMTUDISC_PROBE);
    address.ipv6 = {AF_INET6, htons(port), 0, {}, 0};
  } else {
    SetInt(fd, IPPROTO_IP, IP_PKTINFO, 1);
    SetInt(fd, IPPROTO_IP, IP_MTU_DISCOVER, IP_PMTUDISC_PROBE);
    address.ipv4 = {AF_INET, htons(port), {}, {}};
  }
  if (bind(fd, &address.any, sizeof address) == 0) return fd;
  const int error = errno;
  close(fd);
  return -error;
}

// ThreadOf for the kernel. A HELLO has no name of this host yet, and goes to the first thread.
bool Steer(int fd, size_t threads) {
  sock_filter steps[] = {
      BPF_STMT(BPF_LD | BPF_B | BPF_ABS, 0), BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, static_cast<uint8_t>(Type::kHello), 3, 0),
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, 4), BPF_STMT(BPF_ALU | BPF_MOD | BPF_K, static_cast<uint32_t>(threads)),
      BPF_STMT(BPF_RET | BPF_A, 0),          BPF_STMT(BPF_RET | BPF_K, 0),
  };
  const sock_fprog program{std::size(steps), steps};
  return setsockopt(fd, SOL_SOCKET, SO_ATTACH_REUSEPORT_CBPF, &program, sizeof program) == 0;
}

// 0 or errno. Where the kernel cannot steer, the first socket keeps the port to itself, and serves all threads and paths.
int OpenFamily(bool ipv6, uint16_t port, int mark, size_t threads, std::vector<int>* fds) {
  const int first = OpenSocket(ipv6, port, mark, true);
  if (first < 0) return -first;
  const bool steers = Steer(first, threads);
  if (!steers) SetInt(first, SOL_SOCKET, SO_REUSEPORT, 0);
  for (fds->push_back(first); fds->size() < threads;) {
    const int fd = steers ? OpenSocket(ipv6, port, mark, true) : fcntl(first, F_DUPFD_CLOEXEC, 3);
    if (fd < 0) {
      const int error = steers ? -fd : errno;
      for (const int opened : std::exchange(*fds, {})) close(opened);
      return error;
    }
    fds->push_back(fd);
  }
  return 0;
}

}  // namespace

Listeners::Listeners(uint16_t port, int mark, size_t threads) : port(port), mark(mark) {
  for (const bool ipv6 : {false, true}) {
    const int failed = OpenFamily(ipv6, port, mark, threads, &fds[ipv6]);
    // A host without IPv6 does without.
    if (failed != 0 && !(ipv6 && (failed == EAFNOSUPPORT || failed == EADDRNOTAVAIL))) error = failed;
  }
}

Listeners::~Listeners() {
  for (const std::vector<int>& family : fds) {
    for (const int fd : family) {
      if (fd >= 0) close(fd);
    }
  }
}

void Ports::Listen(Listeners* listeners, size_t thread, Watcher watcher) {
  port_ = listeners->port;
  mark_ = listeners->mark;
  watcher_ = std::move(watcher);
  for (const size_t family : {0, 1}) {
    std::vector<int>& fds = listeners->fds[family];
    if (!fds.empty()) listeners_[family] = Own(std::exchange(fds[thread], -1), true);
  }
}

Socket Ports::Own(int fd, bool watched) {
  if (watched) watcher_(fd, true);
  return Socket(new int(fd), [this, watched](const int* owned) {
    if (watched) watcher_(*owned, false);
    spares_.erase(*owned);
    close(*owned);
    delete owned;
  });
}

Socket Ports::Usual(const path::Id& path, const UdpName& to) {
  const size_t family = IndexOf(to);
  Socket& socket = paths_[path].usual[family];
  if (socket != nullptr || listeners_[family] == nullptr) return socket;
  const int fd = OpenSocket(family == 1, port_, mark_, false);
  return fd < 0 ? listeners_[family] : socket = Own(fd, false);
}

Socket Ports::Spare(const path::Id& path, const UdpName& to, int64_t now_us) {
  OfPath& of = paths_[path];
  if (of.spare != nullptr && of.spare_family == IndexOf(to) && now_us - of.spare_at < kSpareUs) return of.spare;
  const int fd = OpenSocket(IndexOf(to) == 1, 0, mark_, true);
  if (fd < 0) return nullptr;
  of.spare_family = IndexOf(to);
  of.spare_at = now_us;
  spares_[fd] = of.spare = Own(fd, true);
  return of.spare;
}

Socket Ports::SpareOf(int fd) const {
  const auto found = spares_.find(fd);
  return found == spares_.end() ? nullptr : found->second.lock();
}

Socket Ports::Answering(const path::Id& path, const UdpName& from, int fd) {
  const Socket spare = SpareOf(fd);
  return spare != nullptr ? spare : Usual(path, from);
}

int Ports::CountKnock(const path::Id& path, uint64_t token) {
  OfPath& of = paths_[path];
  return of.knocks = std::exchange(of.token, token) == token ? std::min(of.knocks + 1, 1000) : 1;
}

void Ports::Trim(int64_t now_us, const std::function<bool(const path::Id&)>& wanted) {
  for (auto& [path, of] : paths_) {
    if (now_us - of.spare_at >= 2 * kSpareUs) of.spare = nullptr;
    for (Socket& socket : of.usual) {
      if (socket.use_count() == 1 && !wanted(path)) socket = nullptr;
    }
  }
}

path::Cause Ports::CauseOf(const Socket& socket, int error) {
  if (error == EPERM || error == EACCES) return path::Cause::kFiltered;
  if (error == ENETUNREACH || error == EHOSTUNREACH || error == EADDRNOTAVAIL || error == ENETDOWN) return path::Cause::kNoRoute;
  int queued = 0;
  if (socket != nullptr) ioctl(*socket, SIOCOUTQ, &queued);
  return error == EAGAIN || queued > 0 ? path::Cause::kStalled : path::Cause::kSilent;
}

}  // namespace arctic::kcp
