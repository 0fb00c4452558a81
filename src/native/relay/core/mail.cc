#include "mail.h"

namespace arctic::relay {

std::vector<Letter> Mail::Take(size_t thread) {
  Box& box = boxes_[thread];
  box.signal.Clear();
  const std::lock_guard lock(mutex_);
  box.has_order = false;
  return std::exchange(box.letters, std::vector<Letter>());
}

void Mail::Broadcast(Order order) {
  const auto shared = std::make_shared<const Order>(std::move(order));
  {
    const std::lock_guard lock(mutex_);
    for (Box& box : boxes_) {
      box.letters.emplace_back(shared);
      box.has_order = true;
    }
  }
  for (Box& box : boxes_) box.signal.Raise();
}

void Mail::Send(size_t to, Letter letter, size_t max_waiting) {
  {
    const std::lock_guard lock(mutex_);
    if (boxes_[to].letters.size() >= max_waiting) return;
    boxes_[to].letters.push_back(std::move(letter));
  }
  boxes_[to].signal.Raise();
}

bool Mail::Move(Letter moved, size_t from, size_t to, const std::function<void()>& detach) {
  {
    const std::lock_guard lock(mutex_);
    if (boxes_[from].has_order) return false;
    detach();
    boxes_[to].letters.push_back(std::move(moved));
  }
  boxes_[to].signal.Raise();
  return true;
}

}  // namespace arctic::relay
