// The counters of one sending key on one path, shared by the egress threads. No counter is given out twice.
#pragma once

#include <algorithm>
#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <vector>

#include "../crypto/replay_window.h"

namespace arctic::tunnel {

// Past this counter a key sends nothing more. TypeScript renews keys long before. A header with a group has room for no more.
constexpr uint64_t kLastCounter = (uint64_t{1} << 40) - 1;

// A thread may lose its core between taking counters and sending them. The other threads then wait, because they would move the
// peer's replay window past its datagrams.
class SendCounter {
 public:
  // The other half of the window is left for reordering on the path and at the peer.
  static constexpr uint64_t kMostAhead = ReplayWindow::kWindow / 2;

  // The first of `count` counters, or 0 when the key is used up. The thread must call Release before it reserves again.
  uint64_t Reserve(uint64_t count) {
    std::unique_lock<std::mutex> lock(mutex_);
    released_.wait(lock, [&] { return unsent_.empty() || last() + count - unsent_.front() < kMostAhead; });
    if (last() + count > kLastCounter) return 0;
    return unsent_.emplace_back(last_.fetch_add(count, std::memory_order_relaxed) + 1);
  }

  // The datagrams of a reservation were sent or dropped.
  void Release(uint64_t first) {
    std::lock_guard<std::mutex> guard(mutex_);
    unsent_.erase(std::find(unsent_.begin(), unsent_.end(), first));
    released_.notify_all();
  }

  uint64_t last() const { return last_.load(std::memory_order_relaxed); }

 private:
  std::mutex mutex_;
  std::condition_variable released_;
  std::atomic<uint64_t> last_{0};
  // The first counter of each open reservation, ascending.
  std::vector<uint64_t> unsent_;
};

}  // namespace arctic::tunnel
