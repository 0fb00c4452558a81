// An entry's open calls for links to one exit, and the thread that can send them. All threads share it.
#pragma once

#include <deque>
#include <mutex>
#include <optional>
#include <utility>

#include "../../path/port.h"
#include "../wire/frames.h"

namespace arctic::relay {

class Calls {
 public:
  // The newest call link. Its number is 0 if there is none.
  struct Holder {
    uint64_t number = 0;
    size_t thread = 0;
    uint32_t rtt_us = 0;
    path::Port port = path::Port::kCarrier;
  };

  Holder holder() {
    const std::lock_guard lock(mutex_);
    return holder_;
  }
  // Answers the link's number.
  uint64_t Hold(size_t thread, uint32_t rtt_us, path::Port port) {
    const std::lock_guard lock(mutex_);
    holder_ = {++numbers_, thread, rtt_us, port};
    return numbers_;
  }
  // False for a link that was replaced before.
  bool Drop(uint64_t number) {
    const std::lock_guard lock(mutex_);
    if (holder_.number != number) return false;
    holder_ = {};
    return true;
  }

  // Both answer the thread that has to be told.
  std::optional<size_t> Add(int64_t now_us) {
    const std::lock_guard lock(mutex_);
    made_at_.push_back(now_us);
    unsent_.links += 1;
    return Sender();
  }
  std::optional<size_t> AddKnock(uint64_t token) {
    const std::lock_guard lock(mutex_);
    unsent_.token = token;
    return Sender();
  }
  Call TakeUnsent() {
    const std::lock_guard lock(mutex_);
    return std::exchange(unsent_, {});
  }
  // Removes up to `most` of the calls that were made before that time, and answers how many.
  size_t Remove(int64_t before_us, size_t most) {
    const std::lock_guard lock(mutex_);
    size_t count = 0;
    for (; count < most && !made_at_.empty() && made_at_.front() < before_us; count += 1) made_at_.pop_front();
    unsent_.links = static_cast<uint16_t>(std::min<size_t>(unsent_.links, made_at_.size()));
    return count;
  }

 private:
  std::optional<size_t> Sender() const { return holder_.number == 0 ? std::nullopt : std::optional(holder_.thread); }

  std::mutex mutex_;
  Holder holder_;
  uint64_t numbers_ = 0;
  std::deque<int64_t> made_at_;
  Call unsent_;
};

}  // namespace arctic::relay
