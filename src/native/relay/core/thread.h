// The base that all parts of one relay thread use: its epoll, clock, timers and limits, and the way out to TypeScript.
#pragma once

#include <sys/epoll.h>

#include <memory>
#include <vector>

#include "../../base/clock.h"
#include "../../base/short_sleeps.h"
#include "../../base/timers.h"
#include "../config/commands.h"
#include "../config/counters.h"
#include "../config/events.h"

namespace arctic::relay {

// This thread also reads the SYN queue, watches the TCP paths, and keeps the idle links of long paths.
constexpr size_t kFirstThread = 0;
// Bytes that one flow or link moves, or work that takes as long, before the others have their turn.
constexpr size_t kBudget = 512 * 1024;

constexpr int64_t Micros(uint32_t milliseconds) { return int64_t{milliseconds} * 1000; }

// Something epoll watches, edge-triggered but for listeners. `readable` and `writable` stay until a call says EAGAIN.
struct Pollable {
  enum class Kind { kMail, kListener, kLink, kFlow, kDatagrams, kSyns };
  explicit Pollable(Kind of) : kind(of) {}
  virtual ~Pollable() = default;

  void Note(uint32_t events) {
    if ((events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0) hangup = true;
    if ((events & (EPOLLIN | EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0) readable = true;
    if ((events & (EPOLLOUT | EPOLLHUP | EPOLLERR)) != 0) writable = true;
  }

  const Kind kind;
  int fd = -1;
  bool readable = false;
  bool writable = false;
  // The other side has hung up: an edge may have come together with the last data, so a short read drains nothing.
  bool hangup = false;
  // Closed; the object lives until the end of the round, because events of the same batch may name it.
  bool dead = false;
  // In the list of those that used up their budget.
  bool queued = false;
};

class Thread {
 public:
  class Handler {
   public:
    virtual void OnEvents(Pollable* one, uint32_t events) = 0;
    // The turn that Queue has asked for.
    virtual void OnTurn(Pollable* one) = 0;
    // No event or caller refers to a link or flow now, so they may move to another thread.
    virtual void OnRoundEnd() = 0;
  };

  Thread(size_t index, Counters& counters, Events& events) : index_(index), counters_(counters), events_(events) {}

  // False if the process had no descriptor left.
  bool usable() const { return epoll_.fd() >= 0; }
  size_t index() const { return index_; }
  size_t count() const { return counters_.threads.size(); }
  bool first() const { return index_ == kFirstThread; }
  // Microseconds, as of the beginning of the round.
  const int64_t& now() const { return now_us_; }
  void ReadClock() { now_us_ = MonotonicUs(); }
  // The last wait has brought many events at once.
  bool crowded() const { return crowded_; }
  const Limits& limits() const { return limits_; }
  void SetLimits(const Limits& limits) { limits_ = limits; }
  Counters& counters() { return counters_; }
  Usage& usage() { return counters_.threads[index_].usage; }
  Events& events() { return events_; }
  void Emit(const char* kind, Json fields = Json::Object()) { events_.Emit(kind, std::move(fields)); }
  Timers* timers() { return &timers_; }
  void After(Timer* timer, int64_t us, std::function<void()> run) { timer->Set(&timers_, now_us_ + us, std::move(run)); }
  // The same for a periodic review. While the thread is idle, the loop's beat runs those reviews instead.
  void AfterUnlessIdle(Timer* timer, int64_t us, std::function<void()> run) {
    idle_ ? timer->Cancel() : After(timer, us, std::move(run));
  }
  bool idle() const { return idle_; }
  void SetIdle(bool idle) { idle_ = idle; }

  // Waits, then handles events, timers and turns.
  void RunRound(Handler* handler);
  void Watch(Pollable* one);
  // Also cancels its turn.
  void Unwatch(Pollable* one);
  void Queue(Pollable* one);
  // Deletes it at the end of the round.
  void Bury(Pollable* one);
  void DeleteBuried();

 private:
  const size_t index_;
  Counters& counters_;
  Events& events_;
  Limits limits_;
  const Descriptor epoll_{epoll_create1(EPOLL_CLOEXEC)};
  int64_t now_us_ = MonotonicUs();
  uint64_t busy_us_ = 0;
  bool crowded_ = false, idle_ = false;
  ShortSleeps sleeps_;
  Timers timers_;
  std::vector<Pollable*> ready_, turns_;
  std::vector<std::unique_ptr<Pollable>> graveyard_;
};

}  // namespace arctic::relay
