// The TCP connection that carries a path's datagrams in place of UDP. The relay has made it and authenticated its other end.
//
// The peer's egress thread sends. Its ingress thread receives, and continues a send for which the socket had no room.
//
// The acceptor greets first and the dialer replies, and each end uses the link once it is greeted. So no datagram arrives while
// the relay still reads the socket, and a dialer that no longer needs the link closes it unused.
#pragma once

#include <errno.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>

#include <atomic>
#include <memory>
#include <mutex>

#include "../base/udp_path.h"
#include "clock.h"
#include "link_frames.h"
#include "socket.h"

namespace arctic::tunnel {

class Link {
 public:
  // `LINK` of src/engines/iptun/totals.ts.
  enum class State : uint8_t { kClosed, kGreeting, kOpen };
  // The buffer of Receive.
  static constexpr size_t kBuffer = 2 * kMaxLinkFrame;

  // It owns `fd`, and `epoll` reports it.
  Link(int fd, bool is_dialer, std::shared_ptr<Socket> epoll) : socket_(fd), is_dialer_(is_dialer), epoll_(std::move(epoll)) {
    UdpName name{};
    socklen_t length = sizeof name;
    getpeername(fd, &name.any, &length);
    remote_ = name.mapped();
    // The path's echoes watch the link.
    const int off = 0;
    setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &off, sizeof off);
    setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &kMaxUnsent, sizeof kMaxUnsent);
  }

  State state() const { return state_; }
  const sockaddr_in6& remote() const { return remote_; }

  // False on failure.
  bool Start() {
    if (!Watch(EPOLL_CTL_ADD, EPOLLIN)) return false;
    if (!is_dialer_) Greet();
    return true;
  }

  // Answers how many datagrams the link has dropped since the last call.
  size_t Send(Packer& packer) {
    std::lock_guard<std::mutex> guard(mutex_);
    const int64_t now = Microseconds(MonotonicNanoseconds());
    for (const Packer::Datagram& datagram : packer.datagrams())
      queue_.Push(packer.at(datagram.offset), datagram.text + kOverhead, now);
    if (!is_blocked_) Write();
    return queue_.TakeDropped();
  }

  void OnWritable() {
    std::lock_guard<std::mutex> guard(mutex_);
    Write();
  }

  // Reads once, and calls `each(bytes, length)` with the datagrams. They lie in `buffer`.
  template <typename F>
  void Receive(uint8_t* buffer, const F& each) {
    const size_t held = reader_.Resume(buffer);
    const ssize_t got = recv(socket_.fd, buffer + held, kBuffer - held, MSG_DONTWAIT);
    if (got < 0 && (errno == EAGAIN || errno == EINTR)) return;
    if (got <= 0) return Close();
    State greeting = State::kGreeting;
    if (state_.compare_exchange_strong(greeting, State::kOpen) && is_dialer_) Greet();
    if (!reader_.Read(buffer, held + static_cast<size_t>(got), each)) Close();
  }

 private:
  // The socket takes one more write while fewer bytes than the first figure are unsent. Together they last 10 ms at 10 Mbit/s.
  static constexpr int kMaxUnsent = 4096;
  static constexpr size_t kWriteBytes = 8192;

  bool Watch(int operation, uint32_t events) {
    epoll_event event{};
    event.events = events;
    event.data.fd = socket_.fd;
    return epoll_ctl(epoll_->fd, operation, socket_.fd, &event) == 0;
  }

  // The socket itself closes with the link's last user.
  void Close() {
    state_ = State::kClosed;
    Watch(EPOLL_CTL_DEL, 0);
  }

  void Greet() {
    std::lock_guard<std::mutex> guard(mutex_);
    unwritten_.insert(unwritten_.end(), kLengthBytes, 0);
    Write();
  }

  void Write() {
    const int64_t now = Microseconds(MonotonicNanoseconds());
    for (;;) {
      if (unwritten_.empty()) queue_.Take(&unwritten_, kWriteBytes, now);
      if (unwritten_.empty()) break;
      // Without MSG_EOR the kernel would fill up its last unsent packet to 64 KiB, whatever the limit.
      const ssize_t sent = send(socket_.fd, unwritten_.data(), unwritten_.size(), MSG_DONTWAIT | MSG_NOSIGNAL | MSG_EOR);
      if (sent < 0 && errno == EAGAIN) break;
      if (sent < 0 && errno != EINTR) return Close();
      if (sent > 0) unwritten_.erase(unwritten_.begin(), unwritten_.begin() + sent);
    }
    if (is_blocked_ != unwritten_.empty()) return;
    is_blocked_ = !is_blocked_;
    Watch(EPOLL_CTL_MOD, is_blocked_ ? EPOLLIN | EPOLLOUT : EPOLLIN);
  }

  const Socket socket_;
  const bool is_dialer_;
  const std::shared_ptr<Socket> epoll_;
  sockaddr_in6 remote_{};
  std::atomic<State> state_{State::kGreeting};
  LinkReader reader_;

  std::mutex mutex_;
  LinkQueue queue_;
  // Frames that have left the queue. The stream needs them whole.
  std::vector<uint8_t> unwritten_;
  bool is_blocked_ = false;
};

}  // namespace arctic::tunnel
