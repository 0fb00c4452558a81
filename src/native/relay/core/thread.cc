#include "thread.h"


namespace arctic::relay {
namespace {

constexpr int kEventBatch = 256;
// Events of one round with which the thread has more to do than to wait.
constexpr int kCrowd = 4;

}  // namespace

void Thread::RunRound(Handler* handler) {
  epoll_event events[kEventBatch];
  int timeout = 0;
  if (ready_.empty()) {
    const int64_t next = timers_.Next(now_us_);
    // Rounded up: a timer that is not due yet would turn the loop into a spin.
    timeout = next < 0 ? -1 : static_cast<int>(std::min<int64_t>((next + 999) / 1000, 60000));
  }
  const int count = sleeps_.Wait(timeout, [&](int most) { return epoll_wait(epoll_.fd(), events, kEventBatch, most); });
  ReadClock();
  const int64_t begun_at = now_us_;
  crowded_ = count >= kCrowd;
  for (int index = 0; index < count; index += 1) {
    auto* one = static_cast<Pollable*>(events[index].data.ptr);
    if (!one->dead) handler->OnEvents(one, events[index].events);
  }
  timers_.Run(now_us_);
  turns_.swap(ready_);
  for (Pollable* one : turns_) {
    one->queued = false;
    if (!one->dead) handler->OnTurn(one);
  }
  turns_.clear();
  handler->OnRoundEnd();
  DeleteBuried();
  busy_us_ += static_cast<uint64_t>(MonotonicUs() - begun_at);
  counters_.threads[index_].busy_us.store(busy_us_, std::memory_order_relaxed);
}

void Thread::Watch(Pollable* one) {
  epoll_event event{};
  event.events = EPOLLIN;
  if (one->kind == Pollable::Kind::kLink || one->kind == Pollable::Kind::kFlow) event.events |= EPOLLPRI | EPOLLOUT | EPOLLRDHUP | EPOLLET;
  if (one->kind == Pollable::Kind::kListener) event.events |= EPOLLEXCLUSIVE;
  event.data.ptr = one;
  epoll_ctl(epoll_.fd(), EPOLL_CTL_ADD, one->fd, &event);
}

void Thread::Unwatch(Pollable* one) {
  epoll_ctl(epoll_.fd(), EPOLL_CTL_DEL, one->fd, nullptr);
  if (std::exchange(one->queued, false)) ready_.erase(std::remove(ready_.begin(), ready_.end(), one), ready_.end());
}

void Thread::Queue(Pollable* one) {
  if (one->queued || one->dead) return;
  one->queued = true;
  ready_.push_back(one);
}

void Thread::Bury(Pollable* one) {
  one->dead = true;
  graveyard_.emplace_back(one);
}

void Thread::DeleteBuried() {
  if (graveyard_.empty()) return;
  ready_.erase(std::remove_if(ready_.begin(), ready_.end(), [](const Pollable* one) { return one->dead; }), ready_.end());
  graveyard_.clear();
}

}  // namespace arctic::relay
