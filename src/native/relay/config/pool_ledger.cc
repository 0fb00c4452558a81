#include "pool_ledger.h"

namespace arctic::relay {
namespace {

constexpr size_t kMostDialing = 64;

}  // namespace

PoolLedger::Place& PoolLedger::PlaceOf(size_t thread) {
  if (thread >= places_.size()) places_.resize(thread + 1);
  return places_[thread];
}

void PoolLedger::Publish(size_t thread, size_t idle, size_t waiting, int64_t since, PathCounters* counters) {
  const std::lock_guard lock(mutex_);
  Place& place = PlaceOf(thread);
  idle_ += idle - std::exchange(place.idle, idle);
  waiting_ += waiting - std::exchange(place.waiting, waiting);
  place.since = since;
  counters->idle.store(idle_, std::memory_order_relaxed);
}

void PoolLedger::Expect(size_t thread, int change) {
  const std::lock_guard lock(mutex_);
  PlaceOf(thread).expected += static_cast<size_t>(change);
  idle_ += static_cast<size_t>(change);
}

std::optional<size_t> PoolLedger::Neediest() {
  const std::lock_guard lock(mutex_);
  std::optional<size_t> found;
  for (size_t thread = 0; waiting_ > 0 && thread < places_.size(); thread += 1) {
    if (places_[thread].Needs() && (!found || places_[thread].since < places_[*found].since)) found = thread;
  }
  return found;
}

std::optional<size_t> PoolLedger::Lender() {
  const std::lock_guard lock(mutex_);
  if (waiting_ == 0 || std::none_of(places_.begin(), places_.end(), [](const Place& one) { return one.Needs(); }))
    return std::nullopt;
  // A thread that was asked before may be too busy to answer soon.
  const auto most = std::max_element(places_.begin(), places_.end(), [](const Place& one, const Place& other) {
    return (one.asked ? 0 : one.idle) < (other.asked ? 0 : other.idle);
  });
  if (most->idle == 0 || std::exchange(most->asked, true)) return std::nullopt;
  return static_cast<size_t>(most - places_.begin());
}

void PoolLedger::Answered(size_t thread) {
  const std::lock_guard lock(mutex_);
  PlaceOf(thread).asked = false;
}

bool PoolLedger::BeginDial(size_t warm, size_t most) {
  const std::lock_guard lock(mutex_);
  if (backing_off_ || idle_ + dialing_ >= waiting_ + warm || dialing_ >= kMostDialing || links_ >= most) return false;
  if (failing_ && dialing_ > waiting_) return false;
  dialing_ += 1;
  links_ += 1;
  return true;
}

bool PoolLedger::BeginUnasked(size_t most) {
  const std::lock_guard lock(mutex_);
  if (links_ >= most) return false;
  dialing_ += 1;
  links_ += 1;
  return true;
}

void PoolLedger::EndDial() {
  const std::lock_guard lock(mutex_);
  dialing_ -= 1;
  failing_ = false;
}

size_t PoolLedger::RemoveLink(bool dialing) {
  const std::lock_guard lock(mutex_);
  if (dialing) dialing_ -= 1;
  links_ -= 1;
  return links_ - std::min(links_, dialing_);
}

std::optional<int64_t> PoolLedger::BeginBackoff(const Limits& limits) {
  const std::lock_guard lock(mutex_);
  failing_ = true;
  if (std::exchange(backing_off_, true)) return std::nullopt;
  const int64_t wait = std::min(limits.most_backoff_us, std::max<int64_t>(kLeastBackoffUs, backoff_us_));
  backoff_us_ = wait * 2;
  return wait;
}

void PoolLedger::EndBackoff() {
  const std::lock_guard lock(mutex_);
  backing_off_ = false;
}

}  // namespace arctic::relay
