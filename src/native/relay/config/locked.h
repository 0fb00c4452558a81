// A container that several threads share.
#pragma once

#include <map>
#include <mutex>
#include <string>

namespace arctic::relay {

// One T for each peer, made on first use and kept. T does its own locking.
template <typename T>
class ByPeer {
 public:
  T& Of(const std::string& peer) {
    const std::lock_guard lock(mutex_);
    return values_[peer];
  }
  template <typename Visit>
  void ForEach(Visit visit) {
    const std::lock_guard lock(mutex_);
    for (auto& [peer, value] : values_) visit(peer, value);
  }

 private:
  std::mutex mutex_;
  std::map<std::string, T> values_;
};

}  // namespace arctic::relay
