#include "shaper.h"

#include <algorithm>
#include <cmath>

namespace arctic::tunnel {
namespace {

// Seconds of the rate that may be made up for: after nothing was sent, and while packets waited for a thread that came late.
constexpr double kIdleCredit = 0.005, kLateCredit = 0.05;
constexpr double kLeastBurst = 3000;
// Seconds that the queue holds: of a limit, and of a line, whose rate varies. It is never so short that a TCP flow inside cannot
// fill the rate.
constexpr double kLimitQueue = 0.06, kLineQueue = 0.25;
constexpr size_t kLeastQueue = 24 * 1500;
// A backlog stands when its packets wait for longer than the target throughout an interval. Only its own flow suffers from it,
// so the target is three times CoDel's.
constexpr uint64_t kTargetNs = 15'000'000, kIntervalNs = 100'000'000;
// A flow whose backlog outlasts this many drops does not slow down for loss. The overshoot of CUBIC's slow start outlasts three.
constexpr uint32_t kIgnoredDrops = 8;
// Jitter or a pause of the model lets even such a backlog run empty, for less than this time.
constexpr uint64_t kDropsHoldNs = 1'000'000'000;
// Bulk flows keep the rest of the rate, whatever the others send.
constexpr double kChargeableShare = 0.875;
constexpr uint64_t kBulkHoldsNs = 500'000'000;
// Passing packets wait only for a thread. This bounds their memory.
constexpr size_t kMostPassing = 4 * 1024 * 1024;

}  // namespace

void Shaper::Push(Queued&& packet, uint64_t now_ns) {
  Refill(now_ns);
  const uint32_t flow = packet.label.flow;
  if (Passes(packet.label, now_ns)) {
    // A flow that has stopped being bulk takes its backlog along.
    for (auto turn = turns_.begin(); backlogs_.count(flow) != 0;) {
      const auto one = turn++;
      if (one->second.packet.label.flow == flow) Pass(Remove(one));
    }
    return Pass(std::move(packet));
  }
  // A queue that a lower rate has made too long is left to drain.
  const size_t room = std::max(Room(), waiting_bytes_);
  Backlog& backlog = backlogs_[flow];
  if (backlog.packets == 0 || backlog.client != packet.label.client) {
    // Its service has another class now.
    if (backlog.packets > 0) claims_.Remove(backlog.client);
    claims_.Add(backlog.client = packet.label.client);
  }
  backlog.packets += 1;
  const uint64_t price = packet.bytes.size() * claims_.Price(backlog.client), paid = std::min(price, backlog.credit);
  backlog.credit -= paid;
  backlog.last_turn = std::max(backlog.last_turn, served_turn_) + price - paid;
  waiting_bytes_ += packet.bytes.size();
  turns_.emplace(backlog.last_turn, Waiting{std::move(packet), now_ns, price, paid});
  while (waiting_bytes_ > room && turns_.size() > 1) {
    const auto last = std::prev(turns_.end());
    const Waiting& victim = last->second;
    Backlog& longest = backlogs_[victim.packet.label.flow];
    longest.last_turn -= victim.price - victim.paid;
    longest.credit += victim.paid;
    Remove(last);
    dropped_ += 1;
  }
}

// Beside bulk flows of a higher class, small flows take their turns too. Many of them would otherwise outweigh that class.
bool Shaper::Passes(const Label& label, uint64_t now_ns) {
  const size_t own = line::ClassOf(label.client);
  if (label.bulk) bulk_until_ns_[own] = now_ns + kBulkHoldsNs;
  for (size_t other = 0; other < line::kClasses; ++other) {
    if (line::kClassCost[other] < line::kClassCost[own] && now_ns < bulk_until_ns_[other]) return false;
  }
  return holds_ == Holds::kBulk && !label.bulk;
}

void Shaper::Pass(Queued&& packet) {
  if (passing_bytes_ >= kMostPassing) {
    dropped_ += 1;
    return;
  }
  passing_bytes_ += packet.bytes.size();
  passing_.push_back(std::move(packet));
}

std::optional<Shaper::Queued> Shaper::Pop(uint64_t now_ns) {
  Refill(now_ns);
  if (!passing_.empty()) {
    Queued packet = std::move(passing_.front());
    passing_.pop_front();
    passing_bytes_ -= packet.bytes.size();
    const double charge = std::min(Cost(packet), chargeable_);
    chargeable_ -= charge;
    tokens_ -= charge;
    return packet;
  }
  while (!turns_.empty() && tokens_ > 0) {
    served_turn_ = turns_.begin()->first;
    const Waiting& first = turns_.begin()->second;
    const bool drops = MustDrop(first, now_ns);
    const Label& label = first.packet.label;
    if (drops) backlogs_[label.flow].credit += first.price;
    const bool is_backlogged = label.bulk && IsOverTarget(first, now_ns) && IgnoresDrops(label.flow, drops, now_ns);
    Queued packet = Remove(turns_.begin());
    packet.label.is_backlogged |= is_backlogged;
    if (!drops) {
      tokens_ -= Cost(packet);
      return packet;
    }
    dropped_ += 1;
  }
  return std::nullopt;
}

void Shaper::Charge(size_t bytes) {
  // The parity of flows that pass may exceed the rate, and must not stop the others for good.
  tokens_ = std::max(tokens_ - static_cast<double>(bytes), std::min(tokens_, -static_cast<double>(Room())));
}

uint64_t Shaper::Wait() const {
  return tokens_ > 0 || !passing_.empty() ? 0 : static_cast<uint64_t>((1 - tokens_) / pace_.rate * 1e9);
}

Shaper::Queued Shaper::Remove(Turns::iterator turn) {
  Queued packet = std::move(turn->second.packet);
  turns_.erase(turn);
  waiting_bytes_ -= packet.bytes.size();
  const auto backlog = backlogs_.find(packet.label.flow);
  if (--backlog->second.packets == 0) {
    claims_.Remove(backlog->second.client);
    backlogs_.erase(backlog);
  }
  return packet;
}

bool Shaper::IsOverTarget(const Waiting& waiting, uint64_t now_ns) const {
  return now_ns - waiting.since_ns >= std::max(kTargetNs, pace_.rtt_ns / 4);
}

bool Shaper::IgnoresDrops(uint32_t flow, bool drops, uint64_t now_ns) {
  if (now_ns >= pruned_ns_ + kDropsHoldNs) {
    pruned_ns_ = now_ns;
    for (auto one = drops_.begin(); one != drops_.end();)
      one = now_ns >= one->second.until_ns ? drops_.erase(one) : std::next(one);
  }
  const auto known = drops ? drops_.try_emplace(flow).first : drops_.find(flow);
  if (known == drops_.end()) return false;
  Drops& recent = known->second;
  recent = {(now_ns < recent.until_ns ? recent.count : 0) + drops, now_ns + kDropsHoldNs};
  return recent.count >= kIgnoredDrops;
}

bool Shaper::MustDrop(const Waiting& waiting, uint64_t now_ns) {
  Backlog& backlog = backlogs_[waiting.packet.label.flow];
  // At a low rate even two packets take longer than the target.
  if (pace_.lenient || backlog.packets <= 2 || !IsOverTarget(waiting, now_ns)) {
    backlog.drop_at_ns = 0;
    backlog.drops = 0;
    return false;
  }
  if (now_ns < backlog.drop_at_ns) return false;
  if (backlog.drop_at_ns != 0) backlog.drops += 1;
  const double interval = static_cast<double>(std::max(kIntervalNs, pace_.rtt_ns));
  backlog.drop_at_ns = now_ns + static_cast<uint64_t>(interval / std::sqrt(std::max(backlog.drops, 1u)));
  return backlog.drops != 0;
}

void Shaper::Refill(uint64_t now_ns) {
  const double earned = refilled_ns_ == 0 ? 0 : static_cast<double>(now_ns - refilled_ns_) * pace_.rate / 1e9;
  refilled_ns_ = now_ns;
  const double late = std::max(pace_.rate * kLateCredit, kLeastBurst);
  const double most = turns_.empty() ? std::max(pace_.rate * kIdleCredit, kLeastBurst) : late;
  slack_ = slack_ || tokens_ + earned > most;
  tokens_ = std::min(tokens_ + earned, most);
  chargeable_ = std::min(chargeable_ + earned * kChargeableShare, late);
}

size_t Shaper::Room() const {
  const double seconds = holds_ == Holds::kAll ? kLimitQueue : kLineQueue;
  return std::max(static_cast<size_t>(pace_.usual * seconds), kLeastQueue);
}

}  // namespace arctic::tunnel
