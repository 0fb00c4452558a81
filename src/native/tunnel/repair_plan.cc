#include "repair_plan.h"

#include <algorithm>
#include <cmath>

#include "../parity/reed_solomon.h"

namespace arctic::tunnel {
namespace {

// In datagrams: the memory of the newest samples and of the estimates, and the samples that replace the model's figure.
constexpr double kRecent = 512, kMemory = 12'000, kBorrowed = 1000;
// Less loss needs no repair. More is taken for congestion, unless the traffic is light; and the last figure bounds the parity.
constexpr double kMinLoss = 0.001, kGrossLoss = 0.08, kMaxRuns = 0.15;
// The logarithm of a likelihood ratio that chance reaches in one of e^9 tries.
constexpr double kAlarm = 9;
// One burst of the line's own loss may hit only parity, so this many lost rows are no sign of congestion.
constexpr double kOneBurst = 8;
// The rows of a full group: a quarter of its loads.
constexpr size_t kMaxRows = 15;
// Bytes a microsecond: 400 kbit/s, as of a call with its parity. So little traffic is taken to cause no loss.
constexpr double kLightRate = 0.05;
// A line without loss pays under 1 % of a call's bytes for the probes.
constexpr uint64_t kMinSpacing = 16, kMaxSpacing = 200;
constexpr int64_t kStaleUs = 60'000'000;
// An empty queue is below the target of CoDel. A long one is well above the model's, as in gauge.cc.
constexpr int64_t kEmptyQueueUs = 4000, kLongQueueUs = 25'000;
// The model drains a queue of our own within this time and three round trips.
constexpr int64_t kDrainUs = 300'000;
constexpr int64_t kMinHoldDownUs = 2'000'000, kMaxHoldDownUs = 128'000'000;

struct Share {
  double events, tries;
};

// The evidence that the events are more frequent in `high` than in `low` (G-test). 0 unless they are so by half.
double Evidence(Share high, Share low) {
  if (low.tries <= 0 || high.tries <= 0 || high.events * low.tries <= 1.5 * std::max(low.events, 0.0) * high.tries) return 0;
  const double mean = (high.events + std::max(low.events, 0.0)) / (high.tries + low.tries);
  const auto term = [mean](Share one) { return one.events > 0 ? one.events * std::log(one.events / (mean * one.tries)) : 0; };
  return term(high) + term(low);
}

// Runs are counted instead of datagrams, so that one long burst is no alarm, while a policer's many short ones are.
Share RunsOf(const LossSample& sample) { return {sample.runs, sample.datagrams}; }
double RunLength(const LossSample& sample) { return sample.runs > 0 ? std::clamp(sample.missing / sample.runs, 1.0, 16.0) : 1; }
// Reordering and probes of a size leave gaps too, but lose no load.
double LossOf(const LossSample& sample) {
  return std::min(sample.missing / std::max(sample.datagrams, 1.0), 2 * sample.lost / std::max(sample.loads, 1.0));
}

}  // namespace

size_t Protection::Rows(size_t count) const {
  // One group in 2,000 may fail. The lengths of runs vary widely, so each gets room for more than the mean.
  const auto runs_in_group = static_cast<double>(std::max<size_t>(ParityFor(count, runs, 5e-4), 1));
  return std::min({static_cast<size_t>(std::lround(runs_in_group * (3 * run_length - 2))), 5 + count / 5, kMaxRows});
}

void RepairPlan::Note(int64_t now, const line::Feedback& feedback, const line::View& line, const LossSample& seen, double rate) {
  if (now - noted_at_ > kStaleUs) {
    for (LossSample* sample : {&baseline_, &lasting_, &recent_, &trains_}) sample->Shrink(kRecent / 4);
  }
  rate_ += (rate - rate_) * std::min(static_cast<double>(now - std::exchange(noted_at_, now)) / 0.5e6, 1.0);
  delay_.Note(now, feedback);
  FollowQueue(now, line);
  // The losses of one congestion go on until the senders have reacted.
  if (now < alarm_at_ + 2 * delay_.rtt()) return;
  const bool is_on = Protect(now, line).has_value(), is_light = rate_ < kLightRate;
  for (LossSample* sample : {&recent_, &lasting_}) sample->Add(seen);
  if (is_on) trains_.Add(seen);
  const bool had_room = delay_.queue() < kEmptyQueueUs && delay_.queue_at_loss() < kLongQueueUs;
  if (had_room && (is_light || !is_on)) pending_.Add(seen);
  recent_.Shrink(kRecent);
  trains_.Shrink(4 * kRecent);
  lasting_.Shrink(kMemory);

  LossSample baseline = Believed(now, baseline_, line);
  // The model's figure is a rough one.
  baseline.Shrink(std::max(baseline_.datagrams, kRecent / 2));
  const Share parity{trains_.missing - trains_.lost - kOneBurst, trains_.datagrams - trains_.loads};
  const bool drops_trains = Evidence(parity, {trains_.lost, trains_.loads}) > kAlarm * (2 * RunLength(baseline) - 1);
  const double gross = kGrossLoss * trains_.datagrams;
  const bool overloads = drops_trains || (!is_light && trains_.missing > gross + 4 * std::sqrt(gross));
  const bool has_risen =
      std::max(Evidence(RunsOf(recent_), RunsOf(baseline)), Evidence(RunsOf(pending_), RunsOf(baseline))) > kAlarm;
  if (overloads || has_risen) {
    if (overloads || !is_light) Suspend(now);
    // The line's own loss may have risen, so the baseline loses weight.
    if (!overloads && (is_light || !is_on)) baseline_.Shrink(std::min(baseline_.datagrams, kRecent) / 2);
    lasting_ = baseline_;
    pending_ = recent_ = trains_ = {};
    alarm_at_ = now;
  } else if (Evidence(RunsOf(lasting_), RunsOf(recent_)) > kAlarm) {
    baseline_ = lasting_ = recent_;
  } else if (pending_.datagrams >= kRecent / 2) {
    baseline_.Add(std::exchange(pending_, {}));
    baseline_.Shrink(kMemory);
  }
}

std::optional<Protection> RepairPlan::Protect(int64_t now, const line::View& line) const {
  const int64_t rtt = delay_.known() ? delay_.base() : line.base_rtt_us;
  if (now < suspended_until_ || is_queued_ || rtt < line::kLocalUs) return std::nullopt;
  LossSample baseline = baseline_;
  baseline.Add(pending_);
  const LossSample all = Believed(now, lasting_, line);
  if (std::min(LossOf(Believed(now, baseline, line)), LossOf(all)) < kMinLoss) return std::nullopt;
  // Few samples are uncertain, so they count for a standard deviation more.
  const double runs = (all.runs + std::sqrt(all.runs)) / std::max(all.datagrams, kRecent / 4);
  return Protection{std::min(runs, kMaxRuns), RunLength(all), rtt, delay_.queue()};
}

uint64_t RepairPlan::Spacing() const {
  if (LossOf(lasting_) > kMinLoss / 2) return kMinSpacing;
  return std::clamp(static_cast<uint64_t>(lasting_.datagrams / 3), kMinSpacing, kMaxSpacing);
}

// The loss that TCP or KCP have found stands in for missing samples, so that the first flow is repaired from its start.
LossSample RepairPlan::Believed(int64_t now, LossSample own, const line::View& line) const {
  if (now - noted_at_ > kStaleUs) own.Shrink(kRecent / 4);
  const double loss = line.own_loss_ppm / 1e6;
  // A short transfer leaves the model unsure of the amount, but not of the loss.
  if (loss > 0 || (line.flags & line::View::kLossKnown) != 0)
    own.Add({1, loss, 0, 1, loss, loss}, std::max(kBorrowed - own.datagrams, 0.0));
  return own;
}

void RepairPlan::FollowQueue(int64_t now, const line::View& line) {
  const bool has_rate = (line.flags & line::View::kLimitFound) != 0 && line.bytes_per_second > 0;
  const auto packets = has_rate ? static_cast<int64_t>(3e6 * line::kPacket) / static_cast<int64_t>(line.bytes_per_second) : 0;
  const bool is_long = delay_.queue() > kLongQueueUs + delay_.base() / 8 + packets;
  if (!is_long || long_since_ == 0) long_since_ = is_long ? now : 0;
  is_queued_ = is_long && now - long_since_ > kDrainUs + 3 * delay_.base();
}

// Each try takes a little from the line's other users, so the tries become rarer.
void RepairPlan::Suspend(int64_t now) {
  const bool again = now - suspended_until_ < kMaxHoldDownUs / 2;
  hold_down_us_ = again ? std::clamp(4 * hold_down_us_, kMinHoldDownUs, kMaxHoldDownUs) : kMinHoldDownUs;
  suspended_until_ = now + hold_down_us_;
}

}  // namespace arctic::tunnel
