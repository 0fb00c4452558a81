#include "pacing.h"

#include <cmath>

namespace arctic::relay {
namespace {

// The period of the samples. With many links it grows, so that they take about 2 % of the thread's time.
constexpr int64_t kEveryUs = 20'000, kPerSenderUs = 250, kPerLinkUs = 4;
// IPv4, and TCP with timestamps.
constexpr uint64_t kSegmentOverhead = 52;
// The kernel's smoothed round trip follows a change within about this many segments of a link.
constexpr double kSmoothingSegments = 12;
constexpr double kMostSmoothingUs = 100'000;
// A lower estimate of BBR is not believed: of its cap while the line has room, and otherwise of its share of the known rate.
constexpr double kBelowCap = 0.8, kBelowShare = 0.6;

double Real(int64_t value) { return static_cast<double>(value); }

}  // namespace

void Pacing::Wake() {
  if (!timer_.armed()) Tick();
}

void Pacing::Tick() {
  for (Link* link : links_) {
    if (link->share.bulk && !link->dead) Sample(link, &groups_.try_emplace(link->path, *link->path).first->second);
  }
  int64_t senders = 0;
  for (const auto& [path, group] : groups_) senders += static_cast<int64_t>(group.senders.size());
  const int64_t period = std::max(kEveryUs, senders * kPerSenderUs + static_cast<int64_t>(links_.size()) * kPerLinkUs);
  int64_t next = thread_.now() + period;
  for (auto at = groups_.begin(); at != groups_.end();) {
    if (at->second.senders.empty()) {
      at = groups_.erase(at);
      continue;
    }
    Divide(&at->second, period);
    next = std::min(next, at->second.allowance.until);
    ++at;
  }
  if (!groups_.empty()) thread_.After(&timer_, next - thread_.now(), [this] { Tick(); });
}

void Pacing::Sample(Link* link, Group* group) {
  LinkShare& before = link->share;
  PathSample path;
  if (!SamplePath(link->fd, &path) || (!path.UnderWay() && before.looked_at > link->congestion.sent_at)) {
    before.bulk = false;
    before.looked_at = 0;
    return CapRate(link, 0);
  }
  const int64_t since = before.looked_at == 0 ? 0 : thread_.now() - before.looked_at;
  const bool receiver = since > 0 && Real(since) / 2 < static_cast<double>(path.rwnd_limited_us - before.rwnd_limited_us);
  const bool backlogged = path.not_sent > 0 && !receiver;
  const uint64_t arrived = since > 0 ? path.delivered - before.delivered : 0;
  if (arrived > 0) {
    line::Feedback& feedback = group->feedback;
    const uint64_t lost = path.retransmissions - before.retransmissions, bytes = arrived * (path.mss + kSegmentOverhead);
    feedback.delivered += bytes;
    feedback.packets += arrived + lost;
    feedback.lost += lost;
    if (feedback.rtt_us == 0 || path.rtt_us < feedback.rtt_us) feedback.rtt_us = path.rtt_us;
    // The kernel keeps its least round trip for minutes, so only a new one is news.
    if (std::exchange(before.least_rtt_us, path.min_rtt_us) != path.min_rtt_us) feedback.least_rtt_us = path.min_rtt_us;
    if (!backlogged) group->others += static_cast<double>(bytes) / Real(since);
  }
  if (arrived > 0 || since == 0) before.retransmissions = path.retransmissions;
  before.delivered = path.delivered;
  before.rwnd_limited_us = path.rwnd_limited_us;
  before.looked_at = thread_.now();
  group->senders.push_back({link, path, backlogged});
}

void Pacing::Divide(Group* group, int64_t period_us) {
  const int64_t now = thread_.now();
  const std::vector<Sender> senders = std::exchange(group->senders, {});
  line::Claims claims;
  size_t flows = 0;
  for (const Sender& sender : senders) {
    if (!sender.backlogged) continue;
    claims.Add(sender.link->share.client);
    flows += 1;
  }
  const double parts = static_cast<double>(std::max<size_t>(flows, 1));
  const double weight = group->share.Weigh(now, &claims);
  const auto due_of = [&](const Sender& one) { return 1 / static_cast<double>(claims.Price(one.link->share.client)); };
  double dues = 0;
  for (const Sender& sender : senders) dues += sender.backlogged ? due_of(sender) : 0;
  const auto part_of = [&](const Sender& one) { return flows == 0 ? 1 : std::min(due_of(one) / dues, 1.0); };
  // The round trips of slow links include delayed acknowledgements, so the thread with the fastest link has to count.
  double fastest = flows == 0 ? 1 : 0;
  for (const Sender& sender : senders) {
    if (sender.backlogged) fastest = std::max(fastest, part_of(sender) * weight);
  }
  if (flows == 0 || group->idle_at == 0) group->idle_at = now;
  const double known = static_cast<double>(group->share.ledger().Outgoing(now).bytes_per_second);
  if (line::Feedback feedback = std::exchange(group->feedback, {}); feedback.delivered > 0) {
    feedback.backlogged = now - group->idle_at > feedback.rtt_us + period_us;
    feedback.self_regulated = true;
    const double smoothing =
        known > 0 ? std::min(kSmoothingSegments * line::kPacket / (fastest * known) * 1e6, kMostSmoothingUs) : 0;
    feedback.lag_us = period_us + static_cast<int64_t>(smoothing);
    group->share.Report(now, feedback);
  }
  const line::Allowance& allowance = group->allowance = group->share.Ask(now, weight);
  const double least = allowance.rate * parts / static_cast<double>(senders.size());
  const double left = std::max(allowance.rate - std::exchange(group->others, 0), least) * 1e6;
  for (const Sender& sender : senders) {
    const double part = part_of(sender);
    const double payload = left * part * sender.path.mss / static_cast<double>(sender.path.mss + kSegmentOverhead);
    CapRate(sender.link, allowance.binding ? std::max<uint64_t>(static_cast<uint64_t>(payload), sender.path.mss) : 0);
    // The line's own loss can end BBR's search at any rate, so that search lasts until the model has found a limit.
    const double room = allowance.binding ? kBelowCap * payload * (1 - allowance.own_loss.value_or(0)) : HUGE_VAL;
    Hasten(sender, allowance.has_room ? room : kBelowShare * known * weight * part);
  }
}

void Pacing::Hasten(const Sender& sender, double least) {
  const PathSample& path = sender.path;
  int64_t& kept_up_at = sender.link->share.kept_up_at;
  const bool lags = sender.backlogged && path.bbr && !path.startup && static_cast<double>(path.bandwidth) < least;
  if (lags && thread_.now() - kept_up_at < 2 * int64_t{path.rtt_us} + 2 * kEveryUs) return;
  if (lags) RestartBbr(sender.link->fd);
  kept_up_at = thread_.now();
}

void Pacing::CapRate(Link* link, uint64_t bytes_per_second) {
  const auto [low, high] = std::minmax({link->share.cap, bytes_per_second});
  if (high - low <= low / 128) return;
  link->share.cap = bytes_per_second;
  SetMostPacing(link->fd, bytes_per_second);
}

}  // namespace arctic::relay
