// The thread of each peer's KCP, and so of the flows that use it. All threads share this.
#pragma once

#include <mutex>
#include <string>
#include <unordered_map>

namespace arctic::relay {

class Homes {
 public:
  explicit Homes(size_t threads) : threads_(threads) {}

  // The peers take turns, and the first thread comes last because it has other duties. A home lasts as long as the relay,
  // because the names of the peer's associations contain it.
  size_t Of(const std::string& peer) {
    const std::lock_guard lock(mutex_);
    return homes_.try_emplace(peer, (homes_.size() + 1) % threads_).first->second;
  }

 private:
  const size_t threads_;
  std::mutex mutex_;
  std::unordered_map<std::string, size_t> homes_;
};

}  // namespace arctic::relay
