#include "model.h"

namespace arctic::line {
namespace {

// Our own queue: short enough for a call, and longer than the jitter of most lines.
constexpr int64_t kTargetUs = 16'000;
// Before anything is known: 100 Mbit/s for 64 packets.
constexpr double kFirstRate = 12.5, kFirstWindow = 96 * 1024;
constexpr double kLeastWindow = 6 * kPacket;
// 32 kbit/s.
constexpr double kLeastRate = 0.004;
constexpr double kSlowestPacketUs = 100'000;
// The part of the line that all agents together keep beside users who fill its queue.
constexpr double kShare = 0.64;
constexpr double kPauseGain = 0.25;
// All agents pause at the multiples of this time on the wall clock, so that they do not take each other for strangers.
constexpr int64_t kPauseEveryUs = 2'000'000;
// The part of the rate that is given up after congestion, and the packets a round trip that each round trip regains at least.
constexpr double kCut = 0.12, kRegain = 0.7;

double Real(int64_t value) { return static_cast<double>(value); }

int64_t PausePeriod(int64_t length) { return kPauseEveryUs * (1 + 4 * length / kPauseEveryUs); }

// A line with room in its queue is believed to keep it for about this time.
constexpr double kDepthHoldsUs = 20e6;

}  // namespace

void Model::Report(int64_t now_us, const Feedback& feedback) {
  if (feedback.rtt_us > 0) delay_.Note(now_us, feedback);
  if (!delay_.known()) return;
  const int64_t sent_at = now_us - (feedback.rtt_us > 0 ? feedback.rtt_us : delay_.rtt());
  meter_.Note(now_us - delay_.back(), sent_at, feedback.delivered, 2 * delay_.rtt() + 100'000);
  const int64_t passed = now_us - reported_at_;
  if (feedback.backlogged) {
    if (backlogged_at_ == reported_at_) ceiling_.age += std::min(passed, delay_.rtt());
    backlogged_at_ = now_us;
    lag_us_ = feedback.lag_us;
  }
  reported_at_ = now_us;
  depth_ *= std::exp(-Real(passed) / kDepthHoldsUs);
  // The sender has waited for its window, or the line was silent, as when a satellite hands over.
  const bool silence = Real(passed - 2 * lag_us_) > 25'000 + 4 * kPacket / std::max(rate_, kLeastRate);
  const bool outage = silence && feedback.lost >= 8 && feedback.lost * 3 >= feedback.packets;
  if (silence || !loss_.suspects()) lossy_since_ = sent_at < ceiling_.cut_at + lag_us_ && !silence ? lossy_since_ : meter_.now();
  if (!feedback.backlogged || outage) busy_since_ = meter_.now();
  foreign_ = std::min(foreign_, delay_.queue());
  FollowRate(sent_at);
  if (!outage) FollowLoss(now_us, sent_at, feedback);
  FollowPause(now_us, sent_at);
}

int64_t Model::PacketTime() const { return rate_ > 0 ? static_cast<int64_t>(std::min(kPacket / rate_, kSlowestPacketUs)) : 0; }

// A slow sender keeps a few packets more, which also moves several senders towards equal shares.
int64_t Model::OwnTarget() const { return std::max(kTargetUs, delay_.base() / 8) + 3 * PacketTime(); }

int64_t Model::Target() const { return foreign_ + OwnTarget(); }

double Model::Floor(int64_t now_us) const { return now_us < pause_.until + 2 * PausePeriod(pause_.until - pause_.from) ? floor_ : 0; }

bool Model::QueueStands() const { return delay_.queue() > std::min(foreign_, OwnTarget()) + OwnTarget() * 2 / 3; }

void Model::FollowRate(int64_t sent_at) {
  const bool paused = sent_at >= pause_.from && sent_at < pause_.until;
  if (!QueueStands() || paused) full_since_ = meter_.now();
  best_round_ = std::max(best_round_, meter_.Bytes(delay_.base()));
  const int64_t span = std::clamp<int64_t>(delay_.rtt() / 2, 60'000, 250'000) + lag_us_;
  const bool searching = full_rate_ == 0;
  const int64_t least = searching ? 10'000 + lag_us_ : span / 2;
  if (const double full = meter_.Arriving(span, least, std::max(busy_since_, full_since_)); full > 0) {
    rate_ = full_rate_ = std::max(full, kLeastRate);
  } else {
    rate_ = std::max(rate_, meter_.Proven(searching ? 4000 + lag_us_ : span));
  }
}

void Model::FollowLoss(int64_t now_us, int64_t sent_at, const Feedback& feedback) {
  loss_.Tally(feedback);
  if (sent_at < ceiling_.cut_at + lag_us_) {
    if (feedback.lost > 0) MeasureLimit();
    return;
  }
  const int64_t queue = delay_.queue();
  const bool long_queue = queue > OwnTarget() * 3 / 2;
  if (feedback.lost == 0) depth_ = std::max(depth_, Real(queue));
  Loss::Load load = long_queue ? Loss::Load::kHeavy : Loss::Load::kUnknown;
  if (depth_ > Real(OwnTarget()) && Real(queue) < depth_ * 0.8 && !long_queue) load = Loss::Load::kRoomy;
  if (ceiling_.limit > 0 && CeilingRate() > ceiling_.limit * (1 - kCut / 2)) {
    ceiling_.strikes = 0;
    if (load == Loss::Load::kUnknown) load = Loss::Load::kHeavy;
  }
  if (load == Loss::Load::kUnknown && !loss_.settled()) load = Loss::Load::kRoomy;
  if (!feedback.backlogged) load = Loss::Load::kLight;
  // A queue that is above its target lowers the rate anyway.
  if (loss_.Note(feedback, load) && (queue < Target() * 9 / 8 || Floor(now_us) > 0)) Cut(now_us);
  if (CeilingRate() > 2 * rate_) ceiling_ = {};
}

void Model::Cut(int64_t now_us) {
  const bool unchanged = ceiling_.strikes > 0 && loss_.alarming() > ceiling_.loss / 2 && delay_.queue() < 2 * OwnTarget();
  if (unchanged && (ceiling_.strikes >= 2 || ceiling_.full_rate_before == 0)) {
    loss_.Accept();
    full_rate_ = ceiling_.full_rate_before;
    ceiling_ = {};
    return;
  }
  if (ceiling_.strikes == 0) ceiling_.full_rate_before = full_rate_;
  ceiling_.strikes = unchanged ? ceiling_.strikes + 1 : 1;
  ceiling_.loss = loss_.alarming();
  ceiling_.limit = std::max(std::min(CeilingRate(), rate_ > 0 ? rate_ : kFirstRate), kLeastRate);
  ceiling_.cut_at = now_us;
  ceiling_.age = 0;
  depth_ = Real(delay_.queue());
  rate_ = full_rate_ = ceiling_.limit;
  MeasureLimit();
}

// From its first loss on, a policer's bucket is empty and a buffer is full: the arrivals since show the line's rate.
void Model::MeasureLimit() {
  const double limit = meter_.Arriving(2 * delay_.rtt(), 4000 + lag_us_, std::max(lossy_since_, busy_since_));
  if (limit > 0 && ceiling_.limit > 0) rate_ = full_rate_ = ceiling_.limit = std::max(limit, kLeastRate);
}

// As CUBIC (RFC 9438), but of the rate: quickly back towards the limit, slowly past it, and then ever faster.
double Model::CeilingRate() const {
  if (ceiling_.limit == 0) return HUGE_VAL;
  const double rtt = Real(delay_.rtt()), age = Real(ceiling_.age);
  const double beyond = age / std::clamp(24 * rtt, 1e6, 4e6) - 1;
  const double cubic = ceiling_.limit * (1 + kCut * (beyond > 0 ? 4 : 1) * beyond * beyond * beyond);
  return std::max(cubic, ceiling_.limit * (1 - kCut) + kRegain * kPacket * age / rtt / rtt);
}

void Model::FollowPause(int64_t now_us, int64_t sent_at) {
  const int64_t queue = delay_.queue();
  if (pause_.open) {
    if (sent_at >= pause_.from) pause_.rest = std::min(pause_.rest, queue);
    if (sent_at >= pause_.until) EndPause();
    return;
  }
  const bool defends = Floor(now_us) > 0;
  const bool excess = queue > std::max(Target(), defends ? pause_.queue : 0) * 3 / 2;
  excess_since_ = !excess ? 0 : excess_since_ == 0 ? now_us : excess_since_;
  if (full_rate_ == 0 || backlogged_at_ != now_us || queue < OwnTarget() / 2) return;
  const int64_t round = delay_.rtt() + 2 * lag_us_;
  // A lower rate should have shown by now.
  const bool stuck = excess && sent_at > std::max(excess_since_, pause_.until) + (defends ? 0 : round);
  const bool again = pause_.doubtful && QueueStands() && sent_at > pause_.until + 2 * round;
  const int64_t length = static_cast<int64_t>(Real(queue + 3000 + PacketTime()) / (1 - kPauseGain)) + 4 * lag_us_;
  const int64_t every = PausePeriod(length), next = now_us + every - ((now_us + wall_us_) % every + every) % every;
  // Averages show too little of a short pause.
  const bool due = next - now_us < std::max<int64_t>(50'000, lag_us_) && (lag_us_ < OwnTarget() || foreign_ > 0) && !excess;
  if (!stuck && !again && !due) return;
  const int64_t from = due ? next : now_us;
  floor_ = Floor(now_us);
  pause_ = {from, from + length, queue, rate_, true, std::numeric_limits<int64_t>::max()};
}

void Model::EndPause() {
  pause_.open = false;
  const auto differ = [](int64_t one, int64_t other) { return std::abs(one - other) > 1000 + one / 32; };
  const auto crowded = [this](const Rest& rest) { return rest.queue > kTargetUs / 2 + 2 * PacketTime() && rest.part > 0.3; };
  rests_[2] = rests_[1];
  rests_[1] = rests_[0];
  rests_[0] = {pause_.rest, Real(pause_.rest) / Real(pause_.queue)};
  // One pause may have met a line that was just slowing down.
  foreign_ = std::min(rests_[0].queue, rests_[1].queue);
  const bool twice = crowded(rests_[0]) && crowded(rests_[1]);
  // A queue varies, and a path does not.
  const bool steady = twice && !differ(rests_[0].queue, rests_[1].queue);
  const double ours = std::max(1 - rests_[0].part, 0.3);
  floor_ = twice && !steady ? kShare * pause_.rate / ours : 0;
  pause_.doubtful = crowded(rests_[0]) && (floor_ == 0 || ours < kShare / 2);
  if (!steady || differ(rests_[0].queue, rests_[2].queue)) return;
  delay_.Lengthen(foreign_);
  rests_[0] = rests_[1] = rests_[2] = {};
  foreign_ = 0;
  pause_.doubtful = false;
}

double Model::Gain() const {
  if (full_rate_ == 0) return 2;
  // The queue approaches its target within two round trips, which is as fast as feedback allows without a swing.
  const double gain = 1 + Real(Target() - delay_.queue()) / Real(2 * (delay_.rtt() + lag_us_));
  // A line that has carried more than its known rate may carry much more.
  const double search = QueueStands() ? 0 : std::clamp(rate_ / full_rate_ - 1.03, 0.0, 1.0);
  return std::clamp(gain + search, 0.5, 2.0);
}

Allowance Model::Allow(int64_t now_us) const {
  Allowance allowance{kFirstRate, static_cast<uint64_t>(kFirstWindow), std::numeric_limits<int64_t>::max(), full_rate_ > 0};
  if (delay_.known()) allowance.base_rtt_us = delay_.base();
  if (loss_.known()) allowance.own_loss = loss_.own();
  if (rate_ == 0) return allowance;
  const double sent_per_arrived = 1 / (1 - loss_.own());
  if (full_rate_ == 0) {
    // Each round trip's packets leave as a train, whose arrival shows the line's rate before they can fill its queue.
    allowance.rate = std::max(Gain() * rate_ * sent_per_arrived, best_round_ < kFirstWindow / 2 ? kFirstRate : 0);
    allowance.window = std::max(allowance.window, 4 * best_round_);
    return allowance;
  }
  const double rate = std::min(std::max(Gain() * rate_, Floor(now_us)), CeilingRate());
  // The window holds the queue when the line slows down, and lasts over the peer's delay in answering.
  const double holds = Real(delay_.base() + delay_.back() + std::max(Target(), Floor(now_us) > 0 ? pause_.queue : 0) * 3 / 2 + 10'000);
  allowance.rate = rate * sent_per_arrived;
  allowance.window = static_cast<uint64_t>(std::max(std::max(rate, rate_) * holds * sent_per_arrived, kLeastWindow));
  if (now_us < pause_.until) allowance.until = now_us < pause_.from ? pause_.from : pause_.until;
  if (now_us >= pause_.from && now_us < pause_.until) allowance.rate = kPauseGain * pause_.rate * sent_per_arrived;
  return allowance;
}

View Model::Show(int64_t now_us) const {
  View view;
  if (!delay_.known()) return view;
  const bool found = full_rate_ > 0, loaded = backlogged_at_ > 0 && now_us - backlogged_at_ < 1'000'000;
  const double rate = found ? rate_ : std::min(rate_, static_cast<double>(best_round_) / Real(delay_.base()));
  const auto narrow = [](int64_t us) { return static_cast<uint32_t>(std::min<int64_t>(us, UINT32_MAX)); };
  view.bytes_per_second = static_cast<uint64_t>(rate * 1e6);
  view.base_rtt_us = narrow(delay_.base());
  view.queue_us = narrow(delay_.queue());
  view.own_loss_ppm = static_cast<uint32_t>(loss_.own() * 1e6);
  view.congestion_loss_ppm = static_cast<uint32_t>(loss_.caused() * 1e6);
  if (found) view.flags |= View::kLimitFound;
  if (found && loaded) view.flags |= View::kFull;
  if (Floor(now_us) > 0) view.flags |= View::kShared;
  if (loss_.known()) view.flags |= View::kLossKnown;
  view.at = reported_at_;
  return view;
}

}  // namespace arctic::line
