// Finds out who keeps the line's queue. A pause lets our own packets leave it; the rest belongs to other users, or is a longer
// path. Beside users who fill the queue, a sender that only watches delay would starve, so the rate gets a floor.
#pragma once

#include <algorithm>
#include <cmath>
#include <limits>
#include <utility>

#include "feedback.h"

namespace arctic::line {

class Rivals {
 public:
  // The model's figures at one report.
  struct Sight {
    int64_t now, sent_at, queue;
    // Our own part of the queue as it may be and as it should be, the time of one packet, and the time until a change of the rate
    // shows.
    int64_t own_target, own_aim, packet, round, lag;
    // The rate now, and the best of the last seconds.
    double rate, peak;
    bool queue_stands, may_pause;
  };

  // The wall clock minus the monotonic one.
  void SetWall(int64_t wall_us) { wall_us_ = wall_us; }
  void Shorten(int64_t queue) { foreign_ = std::min(foreign_, queue); }
  // Answers the part of the queue that has proved to be a longer path; mostly 0.
  int64_t Note(const Sight& sight) {
    if (!pause_.open) {
      Plan(sight);
      return 0;
    }
    if (sight.sent_at >= pause_.from) pause_.rest = std::min(pause_.rest, sight.queue);
    // The pause was sized for a queue that a faster line has drained at once.
    if (IsEmpty(pause_.rest, sight)) pause_.until = std::min(pause_.until, sight.now);
    if (sight.sent_at < pause_.until) return 0;
    pause_.open = false;
    Judge(sight);
    return TakeSteady(sight.now, sight.packet);
  }

  // The queue of others.
  int64_t foreign() const { return foreign_; }
  double Floor(int64_t now_us) const { return now_us < pause_.until + 2 * Period(pause_.until - pause_.from) ? floor_ : 0; }
  bool Pauses(int64_t at) const { return at >= pause_.from && at < pause_.until; }
  // A pause has emptied the queue, or is about to.
  bool Recovers(int64_t at, int64_t rtt) const { return at >= pause_.from && at < pause_.until + 2 * rtt; }
  // The queue that the last pause has left.
  int64_t rest() const { return last_rest_; }
  double paused_rate() const { return kPauseGain * pause_.rate; }
  int64_t NextChange(int64_t now_us) const {
    return now_us < pause_.from ? pause_.from : now_us < pause_.until ? pause_.until : std::numeric_limits<int64_t>::max();
  }

 private:
  struct Pause {
    int64_t from = 0, until = 0;
    // The queue and the rate before it.
    int64_t queue = 0;
    double rate = 0;
    // Its packets have not all been heard of; and the shortest queue that they have met.
    bool open = false;
    int64_t rest = 0;
  };
  // The part of the line that all agents together keep, between their pauses.
  static constexpr double kShare = 0.64;
  static constexpr double kPauseGain = 0.25;
  // All agents pause at the multiples of this time on the wall clock, so that they do not take each other for strangers.
  static constexpr int64_t kEveryUs = 2'000'000;
  // A delay that pauses leave unchanged for this long belongs to the path.
  static constexpr int64_t kSteadyUs = 7'000'000;
  // A long line's target hides a path that has grown by this much, and the sender would queue twice as much on top.
  static constexpr int64_t kMinDetourUs = 8000;

  // A user who fills the queue does not let it run empty for this long.
  static constexpr int64_t kEmptyHoldsUs = 2'500'000;

  static bool IsEmpty(int64_t queue, const Sight& sight) { return queue < sight.own_aim / 3; }
  static int64_t Period(int64_t length) { return kEveryUs * (1 + 4 * length / kEveryUs); }

  void Plan(const Sight& sight) {
    // `defended`: the queue in which the floor was set.
    const int64_t now = sight.now, defended = Floor(now) > 0 ? pause_.queue : 0;
    const bool excess = sight.queue > std::max(foreign_ + sight.own_target, defended) * 3 / 2;
    if (!excess || excess_since_ == 0) excess_since_ = excess ? now : 0;
    if (IsEmpty(sight.queue, sight) && sight.sent_at > pause_.until + 2 * sight.round) needless_until_ = now + kEmptyHoldsUs;
    if (!sight.may_pause || sight.queue < sight.own_aim / 2 || now < needless_until_) return;
    // A lower rate should have shown by now.
    const bool stuck = excess && sight.sent_at > std::max(excess_since_, pause_.until) + (defended > 0 ? 0 : sight.round);
    const bool again = doubtful_ && sight.queue_stands && sight.sent_at > pause_.until + 2 * sight.round;
    // The report is a round trip old, and the queue has grown towards its aim since. A short pause would leave a part of our own.
    const int64_t queue = std::max(sight.queue, foreign_ + sight.own_aim);
    const auto drains = static_cast<double>(queue + 3000 + sight.packet) / (1 - kPauseGain);
    const int64_t length = static_cast<int64_t>(drains) + 2 * sight.lag, every = Period(length);
    const int64_t next = now + every - ((now + wall_us_) % every + every) % every;
    const bool due = !excess && next - now < std::max<int64_t>(50'000, sight.lag);
    if (!stuck && !again && !due) return;
    const int64_t from = due ? next : now;
    floor_ = Floor(now);
    pause_ = {from, from + length, sight.queue, sight.rate, true, std::numeric_limits<int64_t>::max()};
  }

  void Judge(const Sight& sight) {
    const double ours = 1 - static_cast<double>(pause_.rest) / static_cast<double>(pause_.queue);
    const bool crowded = pause_.rest > (sight.own_target + sight.packet) / 2;
    // One pause may have met a line that was just slowing down.
    const bool twice = std::exchange(crowded_, crowded) && crowded, starved = ours < kShare / 2;
    foreign_ = std::min(pause_.rest, std::exchange(last_rest_, pause_.rest));
    const double from = floor_ > 0 ? std::min(floor_, sight.peak) : pause_.rate;
    double most = std::max(from * (starved ? 1.5 : 1.1), kShare * sight.peak);
    if (IsEmpty(pause_.rest, sight)) {
      alone_rate_ = pause_.rate;
      alone_until_ = sight.now + 3 * kSteadyUs;
    }
    // A longer path looks like other users until it has proved steady. Meanwhile the floor must not flood it.
    if (sight.now < alone_until_) most = std::min(most, 0.9 * alone_rate_);
    floor_ = twice ? std::min(kShare * pause_.rate / std::max(ours, 0.2), most) : 0;
    doubtful_ = crowded && (!twice || starved);
  }

  // A queue varies, and a path only has its jitter.
  int64_t TakeSteady(int64_t now_us, int64_t packet) {
    const bool remains = crowded_ || pause_.rest > kMinDetourUs + 2 * packet;
    if (!remains || std::abs(pause_.rest - steady_rest_) > 4000 + steady_rest_ / 30) {
      steady_rest_ = pause_.rest;
      steady_since_ = now_us;
    }
    if (now_us - steady_since_ < kSteadyUs) return 0;
    floor_ = 0;
    last_rest_ = steady_rest_ = 0;
    crowded_ = doubtful_ = false;
    return std::exchange(foreign_, 0);
  }

  int64_t wall_us_ = 0;
  Pause pause_;
  int64_t foreign_ = 0;
  double floor_ = 0;
  // The last pause has left much of the queue; and another one is to follow soon.
  bool crowded_ = false, doubtful_ = false;
  int64_t last_rest_ = 0, steady_rest_ = 0, steady_since_ = 0;
  // Of the last pause that found no other user.
  double alone_rate_ = 0;
  int64_t alone_until_ = 0;
  // Since then the queue is far above its target; 0 while it is not.
  int64_t excess_since_ = 0;
  // The queue has run empty without a pause, so no pause is needed until then.
  int64_t needless_until_ = 0;
};

}  // namespace arctic::line
