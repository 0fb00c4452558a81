// Opens the sockets of the paths.
//
// Linux charges a packet to its socket until the interface has sent it, so a stalled modem fills the buffer of every socket that
// uses it. Each path therefore sends on a socket of its own. These share the tunnel's port, with one listener for each ingress
// thread. Only the listeners receive there (steering.h).
//
// A path whose translation in a NAT has gone stale also gets a fresh port, which the kernel chooses. That socket receives too,
// and so does the link of a path that passes no UDP.
#pragma once

#include <fcntl.h>
#include <string.h>
#include <sys/epoll.h>

#include <algorithm>
#include <memory>
#include <mutex>
#include <unordered_map>

#include "../base/udp_path.h"
#include "link.h"
#include "socket.h"
#include "steering.h"

namespace arctic::tunnel {

class Ports {
 public:
  // Takes a duplicate of the socket that is bound to the tunnel's port. 0 or -errno.
  int Start(int bound, size_t threads) {
    socklen_t length = sizeof name_;
    if (getsockname(bound, &name_.any, &length) < 0) return -errno;
    if (const int failed = Prepare(bound)) return failed;
    first_ = std::make_shared<Socket>(fcntl(bound, F_DUPFD_CLOEXEC, 3));
    if (first_->fd < 0) return -errno;
    while (epolls_.size() < threads) {
      if (epolls_.emplace_back(std::make_shared<Socket>(epoll_create1(EPOLL_CLOEXEC)))->fd < 0) return -errno;
    }
    // The port was bound without this option, so a second agent is still refused. The filter needs a group of two. The kernel
    // numbers the sockets as they are bound, so the listeners come before those of the paths.
    Set(bound, SOL_SOCKET, SO_REUSEPORT, 1);
    listeners_ = {first_};
    while (listeners_.size() < std::max<size_t>(threads, 2) && listeners_.back()) listeners_.push_back(Open(Use::kListener));
    shares_ = listeners_.back() && Attach(SteerByIndex({}, threads));
    listeners_.resize(shares_ ? threads : 1);
    return 0;
  }

  // Call it before the threads get the table.
  void Steer(const Table& table) {
    if (listeners_.size() > 1 && !Attach(SteerByIndex(table, listeners_.size()))) Attach(SteerBySource(listeners_.size()));
  }

  // -1 for all but the first thread if the kernel cannot steer.
  int listener(size_t thread) const { return thread < listeners_.size() ? listeners_[thread]->fd : -1; }
  // Readable while a socket with a fresh port or a link of this thread is ready.
  int fresh(size_t thread) const { return epolls_[thread]->fd; }

  // A socket that sends from the tunnel's port. It is the first one if the kernel gives no other.
  std::shared_ptr<Socket> OpenShared() const {
    auto socket = shares_ ? Open(Use::kSender) : nullptr;
    return socket ? socket : first_;
  }

  // Null on failure.
  std::shared_ptr<Socket> OpenFresh(size_t thread) {
    auto socket = Open(Use::kFresh);
    if (!socket) return nullptr;
    epoll_event event{};
    event.events = EPOLLIN;
    event.data.fd = socket->fd;
    std::lock_guard<std::mutex> guard(mutex_);
    watched_[socket->fd] = {thread, socket, {}};
    return epoll_ctl(fresh(thread), EPOLL_CTL_ADD, socket->fd, &event) == 0 ? socket : nullptr;
  }

  // Owns `fd`. Null on failure.
  std::shared_ptr<Link> OpenLink(int fd, bool is_dialer, size_t thread) {
    auto link = std::make_shared<Link>(fd, is_dialer, epolls_[thread]);
    std::lock_guard<std::mutex> guard(mutex_);
    watched_[fd] = {thread, {}, link};
    return link->Start() ? link : nullptr;
  }

  // Calls `each` with some of the fresh sockets that have datagrams, and `each_link` with links that have bytes. They take turns
  // from call to call.
  template <typename F, typename G>
  void EachReadable(size_t thread, const F& each, const G& each_link) {
    epoll_event events[kMaxReadable];
    const int count = epoll_wait(fresh(thread), events, kMaxReadable, 0);
    for (int i = 0; i < count; ++i) {
      std::unique_lock<std::mutex> lock(mutex_);
      const Watched watched = watched_[events[i].data.fd];
      lock.unlock();
      // The descriptor may have been closed, and opened again for another thread.
      if (watched.thread != thread) continue;
      const std::shared_ptr<Socket> socket = watched.fresh.lock();
      const std::shared_ptr<Link> link = watched.link.lock();
      if (socket) each(socket);
      if (link && (events[i].events & EPOLLOUT) != 0) link->OnWritable();
      if (link && events[i].events != EPOLLOUT) each_link(*link);
    }
  }

 private:
  static constexpr int kMaxReadable = 4;
  enum class Use { kListener, kSender, kFresh };
  struct Watched {
    size_t thread = 0;
    std::weak_ptr<Socket> fresh;
    std::weak_ptr<Link> link;
  };

  bool Attach(std::vector<sock_filter> steps) {
    if (steps.size() == steps_.size() && memcmp(steps.data(), steps_.data(), steps.size() * sizeof steps[0]) == 0) return true;
    const sock_fprog program{static_cast<uint16_t>(std::min<size_t>(steps.size(), UINT16_MAX)), steps.data()};
    if (setsockopt(first_->fd, SOL_SOCKET, SO_ATTACH_REUSEPORT_CBPF, &program, sizeof program) < 0) return false;
    steps_ = std::move(steps);
    return true;
  }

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
  std::shared_ptr<Socket> Open(Use use) const {
    UdpName name = name_;
    auto made = std::make_shared<Socket>(socket(name.any.sa_family, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
    const int fd = made->fd, mark = OfFirst(SO_MARK);
    if (fd < 0 || Prepare(fd) < 0 || (mark != 0 && Set(fd, SOL_SOCKET, SO_MARK, mark) < 0)) return nullptr;
    if (name.any.sa_family == AF_INET6) Set(fd, SOL_IPV6, IPV6_V6ONLY, 0);
    // The kernel doubles a size. A socket that nobody reads would keep broadcasts.
    const int sends = OfFirst(SO_SNDBUF) / 2, receives = use == Use::kSender ? 0 : OfFirst(SO_RCVBUF) / 2;
    if (Set(fd, SOL_SOCKET, SO_SNDBUFFORCE, sends) < 0) Set(fd, SOL_SOCKET, SO_SNDBUF, sends);
    if (Set(fd, SOL_SOCKET, SO_RCVBUFFORCE, receives) < 0) Set(fd, SOL_SOCKET, SO_RCVBUF, receives);
    // Both families have the port at the same place.
    if (use == Use::kFresh)
      name.ipv6.sin6_port = 0;
    else
      Set(fd, SOL_SOCKET, SO_REUSEPORT, 1);
    return bind(fd, &name.any, sizeof name) == 0 ? made : nullptr;
  }

  UdpName name_{};
  std::shared_ptr<Socket> first_;
  // By thread.
  std::vector<std::shared_ptr<Socket>> listeners_, epolls_;
  std::vector<sock_filter> steps_;
  bool shares_ = false;
  std::mutex mutex_;
  // By descriptor, so a closed socket's entry is used again.
  std::unordered_map<int, Watched> watched_;
};

}  // namespace arctic::tunnel
