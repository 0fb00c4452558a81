#include "spreader.h"

namespace arctic::relay {
namespace {

using path::kSecond;

constexpr int64_t kEveryUs = kSecond / 2;
// More than a terminal carries in that time.
constexpr uint64_t kBusyBytes = 4096;
// A line's limit is believed for so long after it was measured, and that it is full for so long.
constexpr int64_t kRateHoldsUs = 300 * kSecond, kFullHoldsUs = 2 * kSecond;
// A flow stays so long before it moves for a better share, before its return from a standby, and before a trial. A trial that
// fails costs seconds, but on a line as thin as a throttled SIM it can lose little.
constexpr int64_t kLeastStayUs = kSecond, kStandbyStayUs = 10 * kSecond, kTrialStayUs = 60 * kSecond;
// A new declaration's routes, and the first dials over them, take so long.
constexpr int64_t kOpeningUs = 3 * kSecond;
constexpr double kThinRate = 2e6 / 8;

path::Offer OfferOf(const Path* path, bool with_new) {
  const PathLoad& load = path->counters->load;
  return {load.delay_us, load.rate, static_cast<double>(load.busy + (with_new ? load.placed.load() : 0))};
}

}  // namespace

std::vector<Path*> Spreader::BestOf(Peer* peer, const Flow* flow) const {
  const path::Rank best = peer->BestRank(thread_.now(), flow->avoids_standby());
  std::vector<Path*> paths;
  for (Path* path : peer->configured_paths) {
    if (path->standby && flow->avoids_standby()) continue;
    if (path->Rank(thread_.now()) == best) paths.push_back(path);
  }
  return paths;
}

Path* Spreader::Choose(Peer* peer, Flow* flow) {
  const std::vector<Path*>& all = peer->configured_paths;
  if (all.empty()) return peer->PathOf(0);
  const auto first =
      std::find_if(all.begin(), all.end(), [flow](const Path* path) { return !path->standby || !flow->avoids_standby(); });
  if (first == all.end()) return nullptr;
  if (all.size() == 1) return *first;
  std::vector<Path*> paths = BestOf(peer, flow);
  const std::optional<path::Number> failed = std::exchange(flow->resume.failed_on, std::nullopt);
  const auto has_failed = [failed](const Path* path) { return path->id.number == failed; };
  if (paths.size() > 1) paths.erase(std::remove_if(paths.begin(), paths.end(), has_failed), paths.end());
  const std::optional<path::Number> wanted = std::exchange(flow->resume.moves_to, std::nullopt);
  std::vector<path::Offer> offers;
  for (Path* path : paths) {
    if (path->id.number == wanted) return path;
    offers.push_back(OfferOf(path, true));
  }
  // Another thread may have changed a phase meanwhile.
  Path* chosen = paths.empty() ? *first : paths[path::ForNewFlow(offers)];
  chosen->counters->load.placed += 1;
  return chosen;
}

void Spreader::Measure(Path* path) {
  PathCounters& counters = *path->counters;
  PathLoad& load = counters.load;
  const int64_t now = thread_.now();
  const uint64_t sent = counters.sent - std::exchange(load.sent, counters.sent.load());
  const uint64_t received = counters.received - std::exchange(load.received, counters.received.load());
  // All paths are compared in the direction of the peer's traffic.
  if (std::max(sent, received) >= kBusyBytes) path->peer->sends_most = sent > received;
  const line::View view = path->peer->sends_most ? path->ledger->Outgoing(now) : path->ledger->Incoming();
  const bool limited = (view.flags & line::View::kLimitFound) != 0 && now - view.at < kRateHoldsUs;
  load.rate = limited ? static_cast<double>(view.bytes_per_second) : 0;
  // A local path has no model.
  load.full = counters.least_rtt_us < kLongPathUs || ((view.flags & line::View::kFull) != 0 && now - view.at < kFullHoldsUs);
  load.delay_us = static_cast<double>(counters.least_rtt_us) * (1 + 20 * view.own_loss_ppm / 1e6);
  load.placed = 0;
  const std::vector<Path*>& all = path->peer->configured_paths;
  const bool opening =
      std::any_of(all.begin(), all.end(), [now](const Path* one) { return now - one->configured_at < kOpeningUs; });
  // An exit knows no ranks, and sees where the entry puts its flows.
  counters.carries = path->peer->warm ? !HasBetter(path) && (!path->standby || !opening || counters.leased > 0)
                                      : !path->standby || now - path->tcp->served <= kSecond;
}

bool Spreader::MayMove(const Flow* flow, int64_t stay_us) const {
  return flow->connected() && !flow->link->stalled && flows_.CanResume(flow) && thread_.now() - flow->resume.joined_at >= stay_us;
}

void Spreader::Review() {
  const int64_t now = thread_.now();
  if (!directory_.has_uplinks() || now - reviewed_at_ < kEveryUs) return;
  reviewed_at_ = now;
  std::unordered_map<Path*, Load> loads;
  for (Link* link : links_.Snapshot()) {
    Flow* flow = link->flow;
    if (link->dead || !link->dialer() || flow == nullptr || flow->suspended()) continue;
    Path* path = link->path;
    if (path->standby && flow->avoids_standby() && !link->bundled()) {
      links_.Close(link, nullptr);
      continue;
    }
    // Many flows move only as fast as the pool refills. A bundle chooses its paths itself, and is left only for another bundle.
    const bool leaves = !path->configured || (path->standby && HasBetter(path) && !link->bundled());
    if (leaves && MayMove(flow, path->configured ? kStandbyStayUs : 0) && !path->peer->configured_paths.empty()) {
      const std::vector<Path*> best = BestOf(path->peer, flow);
      if (!best.empty() && best[0]->counters->idle > 0) links_.Close(link, nullptr);
      continue;
    }
    const uint64_t total = flow->bytes_in + flow->bytes_out, moved = total - std::exchange(flow->resume.reviewed_bytes, total);
    if (link->stream != nullptr || (moved < kBusyBytes && link->writable)) continue;
    Load& load = loads[path];
    load.flows += 1;
    if (moved < load.most || !MayMove(flow, kLeastStayUs)) continue;
    load.most = moved;
    load.fastest = flow;
  }
  for (const auto& [path, flows] : std::exchange(counted_, {})) path->counters->load.busy -= flows;
  for (const auto& [path, load] : loads) path->counters->load.busy += counted_[path] = load.flows;
  for (const auto& [id, peer] : directory_.peers()) {
    if (!thread_.first()) break;
    for (Path* path : peer->configured_paths) Measure(path);
  }
  for (const auto& [path, load] : loads) {
    if (load.fastest != nullptr && load.fastest->link != nullptr && path->counters->load.full) Relieve(path, load.fastest);
  }
}

void Spreader::Relieve(Path* path, Flow* flow) {
  const std::vector<Path*> paths = BestOf(path->peer, flow);
  const auto from = static_cast<size_t>(std::find(paths.begin(), paths.end(), path) - paths.begin());
  if (from == paths.size()) return;
  std::vector<path::Offer> offers;
  for (const Path* one : paths) offers.push_back(OfferOf(one, false));
  const std::optional<size_t> to = path::ForBusyFlow(offers, from, offers[from].rate < kThinRate || MayMove(flow, kTrialStayUs));
  // The counts of all threads show a move only after two reviews.
  if (!to || paths[*to]->counters->idle == 0 || !path->peer->roster->spread.Due(thread_.now(), 2 * kEveryUs)) return;
  flow->resume.moves_to = paths[*to]->id.number;
  links_.Close(flow->link, nullptr);
}

}  // namespace arctic::relay
