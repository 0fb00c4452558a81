// The dialed links of one path, counted over all threads. The number of warm links, the cap and the backoff hold for the relay as
// a whole, and a flow that waits on one thread gets the idle link of another.
#pragma once

#include <atomic>
#include <mutex>
#include <optional>
#include <vector>

#include "calls.h"
#include "commands.h"
#include "counters.h"

namespace arctic::relay {

class PoolLedger {
 public:
  // A thread's idle links and waiting flows, and when the first of those flows began.
  void Publish(size_t thread, size_t idle, size_t waiting, int64_t since, PathCounters* counters);
  // An idle link leaves for that thread (1), or has arrived there (-1).
  void Expect(size_t thread, int change);
  // Of the threads that need a link, the one whose flow has waited longest.
  std::optional<size_t> Neediest();
  // A thread to ask for an idle link, if one is needed. It is named once, until it has answered.
  std::optional<size_t> Lender();
  void Answered(size_t thread);

  // Counts a new link if one is wanted and allowed.
  bool BeginDial(size_t warm, size_t most);
  // The same beyond the backoff and the cap on dials.
  bool BeginUnasked(size_t most);
  void EndDial();
  // Answers the established links that are left.
  size_t RemoveLink(bool dialing);

  // Stops the dials of all threads. Answers the microseconds until the caller ends that, or nothing if they were stopped already.
  std::optional<int64_t> BeginBackoff(const Limits& limits);
  void EndBackoff();
  void ResetBackoff() { backoff_us_.store(0, std::memory_order_relaxed); }

  // When the peer last had no room for a link, or 0 if a dial has failed for another reason since.
  std::atomic<int64_t> full_at{0};
  // Each open call counts as a dial.
  Calls calls;

 private:
  struct Place {
    size_t idle = 0, waiting = 0, expected = 0;
    int64_t since = 0;
    bool asked = false;
    bool Needs() const { return waiting > expected; }
  };
  Place& PlaceOf(size_t thread);

  std::mutex mutex_;
  std::vector<Place> places_;
  // `idle_` includes the links between two threads, `links_` includes those being dialed.
  size_t idle_ = 0, waiting_ = 0, dialing_ = 0, links_ = 0;
  bool backing_off_ = false;
  // No dial has succeeded since the last failure. One dial then tests the path for all warm links.
  bool failing_ = false;
  std::atomic<int64_t> backoff_us_{0};
};

}  // namespace arctic::relay
