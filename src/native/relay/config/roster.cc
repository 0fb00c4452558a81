#include "roster.h"

#include <errno.h>

#include <algorithm>
#include <utility>

namespace arctic::relay {
namespace {

// Of one peer, about 600 kB.
constexpr size_t kMostRemembered = 16384;
constexpr size_t kMostSessions = 64;
constexpr size_t kMostMissingAtOnce = 256;
// The exit asks for the others with MISSING.
constexpr size_t kMostLost = 4096;

}  // namespace

bool Roster::Claim(Side side, uint64_t id) {
  const std::lock_guard lock(mutex_);
  return (side == Side::kEntry || ErrorOf(id) == 0) && Of(side).try_emplace(id).second;
}

void Roster::Put(Side side, uint64_t id, size_t thread, Flow* flow) {
  const std::lock_guard lock(mutex_);
  Place& place = Of(side)[id];
  place.thread = thread;
  place.flow = flow;
}

std::optional<Roster::Place> Roster::Find(Side side, uint64_t id) {
  const std::lock_guard lock(mutex_);
  const auto found = Of(side).find(id);
  return found == Of(side).end() ? std::nullopt : std::optional(found->second);
}

void Roster::Remove(Side side, uint64_t id) {
  const std::lock_guard lock(mutex_);
  Of(side).erase(id);
}

size_t Roster::size() {
  const std::lock_guard lock(mutex_);
  return entries_.size() + exits_.size();
}

void Roster::StrikeOff(uint64_t id, int64_t now_us) {
  const std::lock_guard lock(mutex_);
  exits_.erase(id);
  Remember(id, ECONNRESET, now_us);
}

Roster::Found Roster::Look(const Resume& resume, int64_t now_us) {
  const std::lock_guard lock(mutex_);
  if (const auto found = exits_.find(resume.id); found != exits_.end()) {
    Place& place = found->second;
    if (resume.attempt < place.attempt) return {{}, EALREADY};
    place.attempt = resume.attempt;
    return {place, 0};
  }
  if (const int error = ErrorOf(resume.id)) return {{}, error};
  if (std::count(sessions_.begin(), sessions_.end(), resume.opened_under) == 0) return {{}, ESTALE};
  Age(now_us);
  const bool certain = !older_.overflowed && !newer_.overflowed && Remember(resume.id, ENOENT, now_us);
  return {{}, certain ? ENOENT : ECONNRESET};
}

void Roster::AddSession(const SessionId& id) {
  const std::lock_guard lock(mutex_);
  if (std::count(sessions_.begin(), sessions_.end(), id) > 0) return;
  if (sessions_.size() >= kMostSessions) sessions_.erase(sessions_.begin());
  sessions_.push_back(id);
}

Recollection Roster::Save() {
  const std::lock_guard lock(mutex_);
  Recollection saved{sessions_, {older_.errors.begin(), older_.errors.end()}, older_.overflowed || newer_.overflowed};
  saved.ended.insert(saved.ended.end(), newer_.errors.begin(), newer_.errors.end());
  return saved;
}

void Roster::Restore(const Recollection& before, int64_t now_us) {
  const std::lock_guard lock(mutex_);
  sessions_ = before.sessions;
  older_ = {{before.ended.begin(), before.ended.end()}, before.overflowed};
  newer_since_ = now_us;
}

int Roster::ErrorOf(uint64_t id) const {
  for (const Ended* ended : {&newer_, &older_}) {
    if (const auto found = ended->errors.find(id); found != ended->errors.end()) return found->second;
  }
  return 0;
}

void Roster::Age(int64_t now_us) {
  if (now_us - newer_since_ < kRememberedUs) return;
  older_ = std::exchange(newer_, {});
  newer_since_ = now_us;
}

bool Roster::Remember(uint64_t id, uint16_t error, int64_t now_us) {
  Age(now_us);
  newer_.overflowed = newer_.errors.size() >= kMostRemembered;
  if (!newer_.overflowed) newer_.errors[id] = error;
  return !newer_.overflowed;
}

void Roster::AddMissing(Missing missing) {
  const std::lock_guard lock(mutex_);
  missing_[missing.id] = missing.attempt;
  has_missing_ = true;
}

void Roster::RemoveMissing(uint64_t id) {
  const std::lock_guard lock(mutex_);
  missing_.erase(id);
  has_missing_ = !missing_.empty();
}

std::vector<Missing> Roster::NextMissing() {
  const std::lock_guard lock(mutex_);
  std::vector<Missing> next;
  auto one = missing_.upper_bound(missing_turn_);
  for (; next.size() < std::min(missing_.size(), kMostMissingAtOnce); ++one) {
    if (one == missing_.end()) one = missing_.begin();
    next.push_back({one->first, one->second});
    missing_turn_ = one->first;
  }
  return next;
}

void Roster::AddLost(uint64_t id) {
  const std::lock_guard lock(mutex_);
  if (lost_.size() < kMostLost) lost_.push_back(id);
  has_lost_ = true;
}

std::vector<uint64_t> Roster::TakeLost() {
  const std::lock_guard lock(mutex_);
  has_lost_ = false;
  return std::exchange(lost_, {});
}

}  // namespace arctic::relay
