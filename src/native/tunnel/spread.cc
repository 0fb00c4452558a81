#include "spread.h"

#include <algorithm>

namespace arctic::tunnel {
namespace {

// A flow has ended after this silence. Its rate is an average over the second time, and a line's over the third.
constexpr int64_t kIdleUs = 2'000'000, kFlowUs = 500'000, kLineUs = 2'000'000;
// A full line's rate outweighs a train for this long. Afterwards a train counts with this part of its rate.
constexpr int64_t kFoundUs = 20'000'000;
constexpr double kTrainTrust = 0.75;
// A line without a model, such as a local one, is full at this part of its rate.
constexpr double kFull = 0.9;
// A way under this part of the fastest adds too little for its delay.
constexpr double kThin = 1.0 / 16;
// A move must raise the sum by the first factor, or the flow's share by the second. The third is a flight, which does not wait.
constexpr double kSumGain = 1.15, kShareGain = 1.3, kFlightGain = 3;
// A flow may give up a little for the sum. It has fared worse under this part of its former rate.
constexpr double kWorse = 0.7;
// A trial lasts this long and eight round trips. Each move doubles a flow's next stay, and each failed trial the way's rest.
constexpr int64_t kTrialUs = 1'500'000, kStayUs = 1'000'000, kShunUs = 30'000'000;
constexpr int64_t kFarUs = 100'000;
constexpr uint8_t kMostMoves = 4, kMostStrikes = 5;

double Part(int64_t passed, int64_t whole) { return std::min(static_cast<double>(passed) / static_cast<double>(whole), 1.0); }

}  // namespace

size_t Spread::Place(uint32_t hash, size_t bytes, int64_t now, size_t home) {
  Flow& flow = flows_[hash % flows_.size()];
  if (!flow.live || now - flow.seen_at > kIdleUs) {
    flow = {true, static_cast<uint8_t>(home)};
    flow.placed_at = now;
  }
  flow.seen_at = now;
  flow.bytes += bytes;
  return flow.way;
}

void Spread::Review(int64_t now, const std::vector<Way>& ways) {
  Measure(now, ways);
  size_t count = 0;
  for (Flow& flow : flows_) {
    if (!flow.live) continue;
    count += 1;
    if (!lanes_[flow.way].open)
      Rescue(&flow, now);
    else if (flow.before > 0)
      Judge(&flow, now);
  }
  for (size_t moves = 0; moves <= count / 8 && MoveOne(now);) moves += 1;
}

void Spread::Measure(int64_t now, const std::vector<Way>& ways) {
  const int64_t since = reviewed_at_;
  reviewed_at_ = now;
  lanes_.resize(std::max(lanes_.size(), ways.size()));
  for (size_t at = 0; at < lanes_.size(); ++at) {
    Lane& lane = lanes_[at];
    static_cast<Way&>(lane) = at < ways.size() ? ways[at] : Way{};
    if (lane.full) {
      const bool jumps = now >= lane.found_until || lane.measured * kFlightGain < lane.found;
      lane.found += (lane.measured - lane.found) * (jumps ? 1 : Part(now - since, kLineUs));
      lane.found_until = now + kFoundUs;
    } else {
      lane.found = std::max(lane.found, lane.measured);
    }
    const double scouted = lane.found_until == 0 ? lane.scouted : kTrainTrust * lane.scouted;
    lane.rate = now < lane.found_until ? lane.found : std::max(lane.found, scouted);
    lane.load = 0;
    lane.flows = 0;
  }
  for (Flow& flow : flows_) {
    flow.live = flow.live && now - flow.seen_at <= kIdleUs && flow.way < lanes_.size();
    if (!flow.live) continue;
    const int64_t passed = std::max(now - std::max(since, flow.placed_at), kReviewUs);
    const double rate = static_cast<double>(flow.bytes) / static_cast<double>(passed);
    flow.rate += (rate - flow.rate) * (flow.moves == 0 && now - flow.placed_at < kFlowUs ? 1 : Part(passed, kFlowUs));
    flow.bytes = 0;
    // A flow on trial may still be speeding up.
    lanes_[flow.way].load += std::max(flow.rate, flow.before);
    lanes_[flow.way].flows += 1;
  }
}

double Spread::ShareOf(const Flow& flow) const {
  const Lane& lane = lanes_[flow.way];
  return std::max(lane.rate - lane.load + std::max(flow.rate, flow.before), lane.rate / static_cast<double>(lane.flows));
}

double Spread::OfferOf(const Lane& lane) {
  return std::max(lane.rate - lane.load, lane.rate / static_cast<double>(lane.flows + 1));
}

void Spread::Rescue(Flow* flow, int64_t now) {
  const auto worth = [](const Lane& lane) { return lane.open ? OfferOf(lane) : -1; };
  const auto best = std::max_element(lanes_.begin(), lanes_.end(), [&](auto& a, auto& b) { return worth(a) < worth(b); });
  if (best->open) Move(flow, static_cast<size_t>(best - lanes_.begin()), 0, now);
}

void Spread::Judge(Flow* flow, int64_t now) {
  Lane& lane = lanes_[flow->way];
  const Lane& origin = lanes_[flow->origin];
  const double share = ShareOf(*flow), back = origin.open ? std::min(flow->before, OfferOf(origin)) : 0;
  const bool flees = lane.full && share * kFlightGain < back;
  if (!flees && now - flow->placed_at < kTrialUs + 8 * lane.rtt) return;
  if (std::min(flow->rate, share) >= kWorse * back) {
    lane.load -= std::max(flow->before - flow->rate, 0.0);
    lane.strikes = 0;
    flow->before = 0;
    return;
  }
  if (now >= lane.shunned_until) {
    lane.shunned_until = now + (kShunUs << lane.strikes);
    if (lane.strikes < kMostStrikes) lane.strikes += 1;
  }
  Move(flow, flow->origin, 0, now);
}

double Spread::Gain(const Flow& flow, const Lane& to, int64_t now) const {
  const Lane& from = lanes_[flow.way];
  const double share = ShareOf(flow), got = std::min(flow.rate, share);
  // Other senders fill a line that is full without any flow of ours.
  const double spare = to.full && to.flows == 0 ? 0 : to.rate - to.load;
  const double unused = std::max(from.rate - from.load + flow.rate, 0.0);
  const bool adds = spare > kSumGain * unused && spare > kWorse * kSumGain * got;
  const double fair = to.rate / static_cast<double>(to.flows + 1);
  const bool hungry = flow.rate * static_cast<double>(from.flows) >= kWorse * from.rate;
  // The last flow of a way takes that way's rate out of the sum.
  const bool evens = hungry && fair > (from.flows == 1 ? kFlightGain : kShareGain) * share;
  const double gain = OfferOf(to) / share;
  // A flow that keeps to its line's rate has a congestion control, which would take long to fill a far line.
  const bool far = to.rtt > 2 * from.rtt + kFarUs && flow.rate < kShareGain * from.rate;
  if (far && from.flows == 1 && gain <= kFlightGain) return 0;
  const int64_t stay = gain > kFlightGain || flow.moves == 0 ? kFlowUs : kStayUs << flow.moves;
  return (adds || evens) && now - flow.placed_at >= stay ? gain : 0;
}

bool Spread::MoveOne(int64_t now) {
  double fastest = 0, best = 0;
  for (const Lane& lane : lanes_) fastest = std::max(fastest, lane.open ? lane.rate : 0);
  Flow* mover = nullptr;
  size_t target = 0;
  for (Flow& flow : flows_) {
    if (!flow.live || flow.before > 0) continue;
    const Lane& from = lanes_[flow.way];
    if (from.rate == 0 || (!from.full && from.load < kFull * from.rate)) continue;
    for (size_t at = 0; at < lanes_.size(); ++at) {
      const Lane& to = lanes_[at];
      if (at == flow.way || !to.open || now < to.shunned_until || to.rate < kThin * fastest) continue;
      const double gain = Gain(flow, to, now);
      if (gain <= best) continue;
      best = gain;
      mover = &flow;
      target = at;
    }
  }
  if (mover != nullptr) Move(mover, target, std::min(mover->rate, ShareOf(*mover)), now);
  return mover != nullptr;
}

void Spread::Move(Flow* flow, size_t to, double before, int64_t now) {
  lanes_[flow->way].load -= std::max(flow->rate, flow->before);
  lanes_[flow->way].flows -= 1;
  lanes_[to].load += flow->rate;
  lanes_[to].flows += 1;
  flow->origin = flow->way;
  flow->way = static_cast<uint8_t>(to);
  flow->before = before;
  flow->placed_at = now;
  if (flow->moves < kMostMoves) flow->moves += 1;
}

}  // namespace arctic::tunnel
