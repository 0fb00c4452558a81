#include "balancer.h"

namespace arctic::relay {
namespace {

constexpr int64_t kEveryUs = 100 * 1000;
// Work loses one part in so many with each review, so it stands for about that many periods.
constexpr uint64_t kPeriods = 4;
// No link moves while all threads together carry less than 15 MB/s, about a hundredth of a core.
constexpr uint64_t kLeastLoad = 15 * kEveryUs * (kPeriods - 1);
// A link with less work counts as idle.
constexpr int kLeastWorkBits = 13;
// Links that one review considers.
constexpr size_t kMostMoves = 128;

// Timers cannot move, and all stages but the steady ones have a timer. The entry's short flows spread by being accepted.
bool CanMove(const Link& link, int64_t now_us) {
  if (link.stream != nullptr || link.stage != Link::Stage::kEstablished || link.timer.armed()) return false;
  const Flow* flow = link.flow;
  if (flow == nullptr) return !link.dialer() && link.carrier();
  if (flow->suspended()) return false;
  return flow->fd >= 0 && flow->connected() && !flow->timer.armed() && (!link.dialer() || now_us - flow->begun_at >= kEveryUs / 2);
}

// Only the home of its peer can move a flow to KCP.
bool AwaitsKcp(const Link& link) {
  if (!link.dialer() || link.flow == nullptr || !link.flow->resumable() || !link.flow->service->config->kcp) return false;
  return link.flow->resume.attempt > 0 || link.peer->KcpPhase() == path::Phase::kUp;
}

}  // namespace

Load::Class& Load::ClassOf(uint64_t work) {
  const auto bits = static_cast<size_t>(63 - __builtin_clzll(work >> kLeastWorkBits | 1));
  return classes_[std::min(bits, classes_.size() - 1)];
}

void Load::Add(uint64_t work) {
  ClassOf(work).links += 1;
  ClassOf(work).work += work;
}

void Load::Remove(uint64_t work) {
  // The owner may have replaced its figures since the link was added.
  Class& one = ClassOf(work);
  one.links -= std::min<uint64_t>(one.links, 1);
  one.work -= std::min(one.work, work);
}

uint64_t Load::DelayFor(uint64_t work) const {
  uint64_t delay = 0;
  for (const Class& one : classes_) delay += std::min(one.work, one.links * work);
  return delay;
}

void Balancer::Add(Link* link) {
  active_.insert(link);
  Schedule();
}

void Balancer::Cancel(const Move& move) {
  const std::lock_guard lock(loads_.mutex);
  loads_.by_thread[move.to].Remove(move.link->work);
}

void Balancer::Schedule() {
  if (!timer_.armed()) thread_.After(&timer_, kEveryUs, [this] { due_ = true; });
}

std::vector<Balancer::Move> Balancer::Review() {
  Load load;
  std::vector<Link*> movable;
  std::vector<Move> moves;
  for (auto one = active_.begin(); one != active_.end();) {
    Link* link = *one;
    link->work -= link->work / kPeriods;
    if (link->work >> kLeastWorkBits == 0) {
      link->work = 0;
      one = active_.erase(one);
      continue;
    }
    load.Add(link->work);
    ++one;
    if (!CanMove(*link, thread_.now())) continue;
    if (!AwaitsKcp(*link)) {
      movable.push_back(link);
    } else if (link->peer->home != thread_.index()) {
      moves.push_back({link, link->peer->home});
    }
  }
  if (!active_.empty()) Schedule();
  const size_t count = std::min(movable.size(), kMostMoves);
  std::partial_sort(movable.begin(), movable.begin() + static_cast<long>(count), movable.end(),
                    [](const Link* one, const Link* other) { return one->work > other->work; });
  movable.resize(count);

  const std::lock_guard lock(loads_.mutex);
  std::vector<Load>& loads = loads_.by_thread;
  const size_t here = thread_.index();
  loads[here] = load;
  uint64_t total = 0;
  for (const Load& one : loads) total += one.DelayFor(kLeastLoad);
  if (total < kLeastLoad) return moves;
  for (Link* link : movable) {
    loads[here].Remove(link->work);
    uint64_t least = loads[here].DelayFor(link->work);
    // Smaller gains are noise.
    const uint64_t margin = std::max(link->work / 2, least / 8);
    size_t to = here;
    for (size_t other = 0; other < loads.size(); other += 1) {
      const uint64_t delay = loads[other].DelayFor(link->work) + margin;
      if (delay >= least) continue;
      least = delay;
      to = other;
    }
    loads[to].Add(link->work);
    if (to != here) moves.push_back({link, to});
  }
  return moves;
}

}  // namespace arctic::relay
