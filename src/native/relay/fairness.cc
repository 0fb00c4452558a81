#include "fairness.h"

namespace arctic::relay {
namespace {

// Sent since the last look; less is no bulk.
constexpr uint64_t kBulk = 16 * 1024;
// A search takes some round trips before it shows.
constexpr int64_t kSearchUs = 2000 * 1000;
// Alone it searches again less often: the path itself may carry less than it did.
constexpr int64_t kSearchAloneUs = 10 * 1000 * 1000;
// Of its share; a lower estimate is not believed.
constexpr double kFarBelow = 0.6;
// The path is believed to carry a hundredth less with every look that does not show otherwise.
constexpr double kForget = 0.99;
// Room above the share: headers, probing, and growth where the path carries more than was seen.
constexpr double kRoom = 1.15;

}  // namespace

SharedPath::Share SharedPath::Divide(size_t thread, const Report& report, double proved) {
  const std::lock_guard lock(mutex_);
  reports_[thread] = report;
  if (report.round > round_) carries_ *= kForget;
  round_ = std::max(round_, report.round);
  Report all;
  for (const auto& [index, one] : reports_) {
    // Rates of different rounds do not add up: one flow may have gained the bandwidth that another lost.
    if (one.round == report.round) all.total += one.total;
    if (one.round < report.round - 1) continue;
    all.others += one.others;
    all.limited += one.limited;
  }
  carries_ = std::max({carries_, all.total, proved});
  return {std::max(carries_ - all.others, carries_ / 2) / static_cast<double>(std::max<size_t>(all.limited, 1)), all.limited == 1};
}

void Fairness::Share(const LinkSet& all) {
  std::unordered_map<Peer*, std::vector<Link*>> senders;
  for (Link* link : all) {
    if (link->sending && link->path.sent_at > 0 && (!link->writable || thread_.now() - link->path.sent_at < kSearchUs)) paths_.Follow(link);
    if (link->dead || link->flow == nullptr) continue;
    const bool backlogged = !link->writable;
    const uint64_t sent = link->path.in_flow - std::min(link->share.looked_at_bytes, link->path.in_flow);
    if (backlogged || sent >= kBulk) senders[link->peer].push_back(link);
    link->share.looked_at_bytes = link->path.in_flow;
  }
  for (const auto& [peer, links] : senders) Share(peer, links);
}

void Fairness::Share(Peer* peer, const std::vector<Link*>& senders) {
  struct Sender {
    Link* link;
    uint64_t rate;
    bool slow;
  };
  std::vector<Sender> limited;
  const int64_t round = thread_.now() / kEveryUs;
  double total = 0, others = 0;
  for (Link* link : senders) {
    // Its previous thread has counted it in this round.
    if (link->share.looked_at / kEveryUs == round) continue;
    PathSample path;
    if (!SamplePath(link->fd, &path)) continue;
    link->record = WholeSegments(path.mss);
    if (!path.bbr || path.min_rtt_us < kLongPathUs) continue;
    const int64_t since = thread_.now() - link->share.looked_at;
    const bool fresh = since > 2 * kEveryUs;
    const double seconds = static_cast<double>(since) / 1e6;
    const double rate = fresh ? 0 : static_cast<double>(path.delivered - link->share.delivered_before) * path.mss / seconds;
    const bool receiver = !fresh && path.rwnd_limited_us - link->share.rwnd_limited_before > static_cast<uint64_t>(since) / 2;
    link->share.delivered_before = path.delivered;
    link->share.rwnd_limited_before = path.rwnd_limited_us;
    link->share.looked_at = thread_.now();
    total += rate;
    // A receiver or a source that is slow is not the network's doing, and leaves its share to the others.
    if (receiver || path.not_sent == 0) {
      others += rate;
      CapRate(link, 0);
    } else {
      limited.push_back({link, path.bandwidth, !fresh && !path.startup});
    }
  }
  const BestBandwidth::Proof best = paths_.Best(peer);
  const double proved = thread_.now() - best.at < kEveryUs ? static_cast<double>(best.bytes_per_second) : 0;
  const auto [share, alone] = shared_.Of(peer->id).Divide(thread_.index(), {round, total, others, limited.size()}, proved);
  for (const Sender& one : limited) {
    CapRate(one.link, alone ? 0 : static_cast<uint64_t>(share * kRoom));
    const bool again = alone && one.link->share.searched_at >= one.link->flow->begun_at;
    const int64_t wait = again ? kSearchAloneUs : kSearchUs;
    if (!one.slow || static_cast<double>(one.rate) >= share * kFarBelow || thread_.now() - one.link->share.searched_at < wait) continue;
    RestartBbr(one.link->fd);
    one.link->share.searched_at = thread_.now();
  }
}

void Fairness::CapRate(Link* link, uint64_t bytes_per_second) {
  if (link->share.cap == bytes_per_second) return;
  link->share.cap = bytes_per_second;
  SetMostPacing(link->fd, bytes_per_second);
}

}  // namespace arctic::relay
