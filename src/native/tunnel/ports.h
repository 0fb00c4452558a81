// Opens the sockets of the paths.
//
// Linux charges a packet to its socket until the interface has sent it, so a stalled modem fills the buffer of every socket that
// uses it. Each path therefore sends on a socket of its own. These share the tunnel's port, and only the first socket receives
// there.
//
// A path whose translation in a NAT has gone stale also gets a fresh port, which the kernel chooses. That socket receives too,
// and so does the link of a path that passes no UDP.
#pragma once

#include <fcntl.h>
#include <linux/filter.h>
#include <sys/epoll.h>

#include <memory>
#include <mutex>
#include <unordered_map>

#include "../base/udp_path.h"
#include "link.h"
#include "socket.h"

namespace arctic::tunnel {

class Ports {
 public:
  // Takes a duplicate of the socket that is bound to the tunnel's port. 0 or -errno.
  int Start(int bound) {
    socklen_t length = sizeof name_;
    if (getsockname(bound, &name_.any, &length) < 0) return -errno;
    if (const int failed = Prepare(bound)) return failed;
    first_ = std::make_shared<Socket>(fcntl(bound, F_DUPFD_CLOEXEC, 3));
    if (first_->fd < 0) return -errno;
    epoll_ = std::make_shared<Socket>(epoll_create1(EPOLL_CLOEXEC));
    if (epoll_->fd < 0) return -errno;
    // The port was bound without this option, so a second agent is still refused. The filter needs a group of two.
    Set(bound, SOL_SOCKET, SO_REUSEPORT, 1);
    const auto second = Open(false);
    sock_filter to_first = BPF_STMT(BPF_RET | BPF_K, 0);
    const sock_fprog filter{1, &to_first};
    shares_ = second && setsockopt(bound, SOL_SOCKET, SO_ATTACH_REUSEPORT_CBPF, &filter, sizeof filter) == 0;
    return 0;
  }

  int first() const { return first_->fd; }
  // Readable while a socket with a fresh port or a link is ready.
  int fresh() const { return epoll_->fd; }

  // A socket that sends from the tunnel's port. It is the first one if the kernel gives no other.
  std::shared_ptr<Socket> OpenShared() const {
    auto socket = shares_ ? Open(false) : nullptr;
    return socket ? socket : first_;
  }

  // Null on failure.
  std::shared_ptr<Socket> OpenFresh() {
    auto socket = Open(true);
    if (!socket) return nullptr;
    epoll_event event{};
    event.events = EPOLLIN;
    event.data.fd = socket->fd;
    std::lock_guard<std::mutex> guard(mutex_);
    fresh_[socket->fd] = socket;
    return epoll_ctl(epoll_->fd, EPOLL_CTL_ADD, socket->fd, &event) == 0 ? socket : nullptr;
  }

  // Owns `fd`. Null on failure.
  std::shared_ptr<Link> OpenLink(int fd, bool is_dialer) {
    auto link = std::make_shared<Link>(fd, is_dialer, epoll_);
    std::lock_guard<std::mutex> guard(mutex_);
    links_[fd] = link;
    return link->Start() ? link : nullptr;
  }

  // Calls `each` with some of the fresh sockets that have datagrams, and `each_link` with links that have bytes. They take turns
  // from call to call.
  template <typename F, typename G>
  void EachReadable(const F& each, const G& each_link) {
    epoll_event events[kMaxReadable];
    const int count = epoll_wait(epoll_->fd, events, kMaxReadable, 0);
    for (int i = 0; i < count; ++i) {
      std::unique_lock<std::mutex> lock(mutex_);
      const std::shared_ptr<Socket> socket = fresh_[events[i].data.fd].lock();
      const std::shared_ptr<Link> link = links_[events[i].data.fd].lock();
      lock.unlock();
      if (socket) each(socket);
      if (link && (events[i].events & EPOLLOUT) != 0) link->OnWritable();
      if (link && events[i].events != EPOLLOUT) each_link(*link);
    }
  }

 private:
  static constexpr int kMaxReadable = 4;

  static int Set(int fd, int level, int option, int value) {
    return setsockopt(fd, level, option, &value, sizeof value) < 0 ? -errno : 0;
  }
  int OfFirst(int option) const {
    int value = 0;
    socklen_t length = sizeof value;
    getsockopt(first_->fd, SOL_SOCKET, option, &value, &length);
    return value;
  }

  // GRO, ECN, local addresses, path MTU discovery. 0 or -errno.
  int Prepare(int fd) const {
    const bool dual = name_.any.sa_family == AF_INET6;
    // Without GRO every datagram comes by itself. The kernel asks any socket of the port for this option.
    Set(fd, SOL_UDP, UDP_GRO, 1);
    int failed = Set(fd, SOL_IP, IP_RECVTOS, 1);
    // DF until the path says otherwise; then the kernel fragments what was under way, and the device's MTU follows.
    if (failed == 0) failed = Set(fd, SOL_IP, IP_MTU_DISCOVER, IP_PMTUDISC_WANT);
    if (failed == 0) failed = dual ? Set(fd, SOL_IPV6, IPV6_RECVPKTINFO, 1) : Set(fd, SOL_IP, IP_PKTINFO, 1);
    if (failed == 0 && dual) failed = Set(fd, SOL_IPV6, IPV6_RECVTCLASS, 1);
    if (failed == 0 && dual) failed = Set(fd, SOL_IPV6, IPV6_MTU_DISCOVER, IPV6_PMTUDISC_WANT);
    return failed;
  }

  // With the family, mark and buffers of the first socket. Null on failure.
  std::shared_ptr<Socket> Open(bool fresh) const {
    UdpName name = name_;
    auto made = std::make_shared<Socket>(socket(name.any.sa_family, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
    const int fd = made->fd, mark = OfFirst(SO_MARK);
    if (fd < 0 || Prepare(fd) < 0 || (mark != 0 && Set(fd, SOL_SOCKET, SO_MARK, mark) < 0)) return nullptr;
    if (name.any.sa_family == AF_INET6) Set(fd, SOL_IPV6, IPV6_V6ONLY, 0);
    // The kernel doubles a size. A socket that nobody reads would keep broadcasts.
    const int sends = OfFirst(SO_SNDBUF) / 2, receives = fresh ? OfFirst(SO_RCVBUF) / 2 : 0;
    if (Set(fd, SOL_SOCKET, SO_SNDBUFFORCE, sends) < 0) Set(fd, SOL_SOCKET, SO_SNDBUF, sends);
    if (Set(fd, SOL_SOCKET, SO_RCVBUFFORCE, receives) < 0) Set(fd, SOL_SOCKET, SO_RCVBUF, receives);
    // Both families have the port at the same place.
    if (fresh)
      name.ipv6.sin6_port = 0;
    else
      Set(fd, SOL_SOCKET, SO_REUSEPORT, 1);
    return bind(fd, &name.any, sizeof name) == 0 ? made : nullptr;
  }

  UdpName name_{};
  std::shared_ptr<Socket> first_;
  std::shared_ptr<Socket> epoll_;
  bool shares_ = false;
  std::mutex mutex_;
  // By descriptor, so a closed socket's entry is used again.
  std::unordered_map<int, std::weak_ptr<Socket>> fresh_;
  std::unordered_map<int, std::weak_ptr<Link>> links_;
};

}  // namespace arctic::tunnel
