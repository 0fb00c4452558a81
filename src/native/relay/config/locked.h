// Containers that several threads share.
#pragma once

#include <atomic>
#include <map>
#include <mutex>
#include <string>
#include <unordered_set>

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

class KeySet {
 public:
  bool empty() const { return size_ == 0; }
  bool Has(const std::string& key) const {
    const std::lock_guard lock(mutex_);
    return keys_.count(key) > 0;
  }
  void Add(const std::string& key) {
    const std::lock_guard lock(mutex_);
    keys_.insert(key);
    size_ += 1;
  }
  // Undoes one Add: another thread may have added the same key again meanwhile.
  void Remove(const std::string& key) {
    const std::lock_guard lock(mutex_);
    if (keys_.extract(key)) size_ -= 1;
  }

 private:
  mutable std::mutex mutex_;
  std::unordered_multiset<std::string> keys_;
  std::atomic<size_t> size_{0};
};

}  // namespace arctic::relay
