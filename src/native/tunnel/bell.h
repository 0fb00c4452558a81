// Tells the main thread that the counters may have changed, so that it need not poll an idle tunnel.
// It rings once for each arming.
#pragma once

#include <sys/eventfd.h>
#include <unistd.h>

#include <atomic>

namespace arctic::tunnel {

class Bell {
 public:
  Bell() : fd_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {}
  ~Bell() { close(fd_); }
  Bell(const Bell&) = delete;
  Bell& operator=(const Bell&) = delete;

  // Readable from a ring until the next Reset.
  int fd() const { return fd_; }

  // By the main thread, which arms before it reads the counters.
  void Reset(bool arms) {
    eventfd_t rings;
    eventfd_read(fd_, &rings);
    armed_.store(arms);
  }

  // By a thread that has worked. Work at the instant of the arming may be missed, so the main thread also has a slow timer.
  void Ring() {
    if (armed_.load(std::memory_order_relaxed) && armed_.exchange(false)) eventfd_write(fd_, 1);
  }

 private:
  const int fd_;
  std::atomic<bool> armed_{false};
};

}  // namespace arctic::tunnel
