// One direction of a line under a virtual clock: a queue or a policer, then loss, then delay. Jitter keeps the order.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <functional>
#include <random>
#include <vector>

namespace simulation {

// Times are microseconds, rates bytes a microsecond.
struct WireSettings {
  double rate = 0, delay = 0, jitter = 0, loss = 0, burst = 1, queue = 0;
  // Bytes of a token bucket in place of the queue.
  double bucket = 0;
  // The rate's factor until each time, repeated. 0 drops everything.
  std::vector<std::pair<int64_t, double>> steps;
  // The steps end at this time.
  int64_t calm_at = INT64_MAX;
  // In place of the rate: the milliseconds in which 1,500 bytes may pass, repeated. `rate` then only sizes the queue.
  std::vector<int64_t> chances;
  // The delay grows by `longer` at this time.
  int64_t reroute_at = INT64_MAX;
  double longer = 0;
  // The jitter begins at this time.
  int64_t jitter_at = 0;
  // This share of the packets arrives so much later, behind others.
  double reordered = 0, late = 0;
  // The loss changes at this time.
  int64_t loss_at = INT64_MAX;
  double loss_then = 0;

  double ChanceAt(size_t chance) const {
    const auto round = static_cast<int64_t>(chance / chances.size());
    return static_cast<double>(round * chances.back() + chances[chance % chances.size()]) * 1000;
  }
  // The bytes that can pass in a period.
  double Capacity(int64_t from, int64_t until) const {
    double bytes = 0;
    for (int64_t at = from; chances.empty() && at < until; at += 1000) bytes += RateAt(at) * 1000;
    for (size_t chance = 0; !chances.empty() && ChanceAt(chance) < static_cast<double>(until); chance += 1) {
      if (ChanceAt(chance) >= static_cast<double>(from)) bytes += 1500;
    }
    return bytes;
  }
  double RateAt(int64_t now) const {
    if (steps.empty() || now >= calm_at) return rate;
    size_t step = 0;
    while (now % steps.back().first >= steps[step].first) step += 1;
    return rate * steps[step].second;
  }
};

class Wire {
 public:
  Wire(WireSettings settings, uint64_t seed) : settings_(std::move(settings)), random_(seed), tokens_(settings_.bucket) {}

  void Send(int64_t now_us, size_t length, std::function<void()> arrive) {
    const auto now = static_cast<double>(now_us), bytes = static_cast<double>(length);
    if (!(settings_.chances.empty() ? Queue(now, bytes) : QueueForChance(now, bytes))) return;
    // Gilbert's model: `burst` is the mean length of a run of losses.
    const double loss = now_us < settings_.loss_at ? settings_.loss : settings_.loss_then;
    const double begins = loss / (settings_.burst * (1 - loss));
    losing_ = Chance() < (settings_.burst <= 1 ? loss : losing_ ? 1 - 1 / settings_.burst : begins);
    if (losing_) return;
    const double delay = settings_.delay + (now_us >= settings_.reroute_at ? settings_.longer : 0);
    last_at_ = std::max(last_at_, free_at_ + delay + Chance() * (now_us >= settings_.jitter_at ? settings_.jitter : 0));
    const double at = last_at_ + (settings_.reordered > 0 && Chance() < settings_.reordered ? settings_.late : 0);
    const auto before = std::find_if(packets_.rbegin(), packets_.rend(), [at](const auto& packet) { return packet.first <= at; });
    packets_.emplace(before.base(), at, std::move(arrive));
  }
  void Deliver(int64_t now_us) {
    for (; !packets_.empty() && packets_.front().first <= static_cast<double>(now_us); packets_.pop_front()) {
      packets_.front().second();
    }
  }

 private:
  // Both set `free_at_` to the packet's departure, unless they drop it.
  bool Queue(double now, double bytes) {
    const double start = std::max(free_at_, now), rate = settings_.RateAt(static_cast<int64_t>(start));
    tokens_ = std::min(settings_.bucket, tokens_ + (now - filled_at_) * rate);
    filled_at_ = now;
    const bool polices = settings_.bucket > 0;
    if (rate == 0 || (polices ? tokens_ < bytes : (start - now) * rate > settings_.queue * settings_.rate)) return false;
    tokens_ -= bytes;
    free_at_ = polices ? now : start + bytes / rate;
    return true;
  }
  bool QueueForChance(double now, double bytes) {
    for (; !waiting_.empty() && waiting_.front().first <= now; waiting_.pop_front()) queued_ -= waiting_.front().second;
    if (queued_ > settings_.queue * settings_.rate) return false;
    for (; settings_.ChanceAt(chance_) + 1000 < now; chance_ += 1) room_ = 1500;
    for (room_ -= bytes; room_ < 0; chance_ += 1) room_ += 1500;
    free_at_ = std::max(settings_.ChanceAt(chance_), now);
    waiting_.emplace_back(free_at_, bytes);
    queued_ += bytes;
    return true;
  }
  double Chance() { return static_cast<double>(random_() >> 11) / static_cast<double>(uint64_t{1} << 53); }

  const WireSettings settings_;
  std::mt19937_64 random_;
  std::deque<std::pair<double, std::function<void()>>> packets_;
  double tokens_, filled_at_ = 0, free_at_ = 0, last_at_ = 0;
  // Departure and size of the packets that wait for a chance.
  std::deque<std::pair<double, double>> waiting_;
  size_t chance_ = 0;
  double queued_ = 0, room_ = 1500;
  bool losing_ = false;
};

}  // namespace simulation
