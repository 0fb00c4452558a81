#include "pacer.h"

#include <algorithm>

#include "clock.h"

namespace arctic::tunnel {
namespace {

// After the line has held packets back, none may overtake for this long.
constexpr int64_t kInOrderUs = 50'000;
// Packets that need no longer be held back leave faster by this factor with each look, instead of in one burst.
constexpr double kDrainGain = 1.1;

}  // namespace

void Pacer::Forward(const PeerEntry& entry, Shaper::Queued&& packet, uint8_t flags) {
  // A packet that has waited for a limit may be of another table.
  if (packet.label.path >= entry.paths.size() || !entry.paths[packet.label.path].takes_bulk) packet.label.path = entry.calls;
  if (packet.label.avoids_standby && entry.paths[packet.label.path].standby) return;
  Path& path = *entry.paths[packet.label.path].path;
  Line& line = path.line;
  if (line.holds()) {
    batch_[packet.label.path].held = true;
    return line.shaper.Push(std::move(packet), MonotonicNanoseconds());
  }
  sender_.Aim(entry, path, flags);
  sender_.Append(packet);
}

void Pacer::EndBatch(const PeerEntry& entry) {
  sender_.Flush();
  for (size_t at = 0; at < entry.paths.size(); ++at) {
    Path& path = *entry.paths[at].path;
    const auto [traffic, held] = std::exchange(batch_[at], {});
    const int64_t heeds_at = traffic == Traffic::kBulk ? path.line.heeds_bulk_at : path.line.heeds_sparse_at;
    const bool repairs = path.repair.is_on.load(std::memory_order_relaxed) ||
                         path.sent_loads.load(std::memory_order_relaxed) > path.line.heeds_loads.load(std::memory_order_relaxed);
    if (held || repairs || (traffic != Traffic::kNone && Microseconds(MonotonicNanoseconds()) >= heeds_at))
      Tend(entry, path, traffic);
  }
}

void Pacer::Keep(const Table* table) {
  kept_.clear();
  if (table == nullptr) return;
  for (const PeerEntry& entry : table->peers) {
    for (const PathEntry& one : entry.paths) {
      if (one.path->line.due_at != Gauge::kNever) kept_.emplace_back(&entry, one.path.get());
    }
  }
}

uint64_t Pacer::TendKept() {
  uint64_t wait_ns = UINT64_MAX;
  for (const auto& [entry, path] : kept_) {
    const int64_t now = Microseconds(MonotonicNanoseconds());
    if (now >= path->line.due_at) Tend(*entry, *path, Traffic::kNone);
    const int64_t due_at = path->line.due_at;
    if (due_at != Gauge::kNever) wait_ns = std::min(wait_ns, static_cast<uint64_t>(std::max<int64_t>(due_at - now, 0)) * 1000);
  }
  const auto rests = [](const auto& kept) { return kept.second->line.due_at == Gauge::kNever; };
  kept_.erase(std::remove_if(kept_.begin(), kept_.end(), rests), kept_.end());
  return wait_ns;
}

void Pacer::Tend(const PeerEntry& entry, Path& path, Traffic traffic) {
  Line& line = path.line;
  Gauge& gauge = line.gauge;
  Shaper& shaper = line.shaper;
  const Ends ends = path.ends();
  // Bytes of IP and UDP in front of a datagram.
  const size_t headers = ends.ipv4() ? 28 : 48;
  std::lock_guard<std::mutex> guard(line.mutex);
  const uint64_t now_ns = MonotonicNanoseconds();
  const int64_t now = Microseconds(now_ns);
  gauge.Notice(now, traffic);
  const std::optional<Pace> pace = gauge.Allow(now, path.sent(), headers, gauge.Weigh(now, shaper.claims()));
  if (pace) line.held_until = Gauge::kNever;
  const uint64_t parity = std::exchange(path.repair.uncharged, 0);
  if (line.holds()) {
    shaper.Charge(parity);
    Pace draining = shaper.pace();
    draining.rate *= kDrainGain;
    shaper.SetPace(pace.value_or(draining));
    sender_.Aim(entry, path, 0);
    while (const auto packet = shaper.Pop(now_ns)) sender_.Append(*packet);
    sender_.Flush();
    Add(entry.peer->totals.dropped_line, shaper.TakeDropped());
    if (!pace && shaper.empty()) line.held_until = now + kInOrderUs;
  }
  const int64_t parity_at = sender_.TendRepair(entry, path, ends.over_link() ? std::nullopt : gauge.Protect(now));
  line.heeds_loads.store(gauge.NoticeLoads(now, path.sent().loads), std::memory_order_relaxed);
  if (gauge.ProbeIsDue(now)) {
    const std::optional<bool> slack = pace ? std::optional(shaper.TakeSlack()) : std::nullopt;
    const Count sent = path.sent();
    const uint64_t ticket = gauge.Probe(Microseconds(MonotonicNanoseconds()), sent, headers, slack);
    constexpr uint16_t size = kOverhead + kTicketLength + kLoadsLength;
    sender_.Send(entry, path, {path.number, kProbe | kReceipt, size, ticket, std::nullopt, sent});
  }
  int64_t due_at = std::min(gauge.DueAt(now), parity_at);
  if (!shaper.empty()) due_at = std::min(due_at, now + (pace ? Microseconds(shaper.Wait()) + 1 : 1000));
  line.heeds_sparse_at = gauge.HeedsAt(Traffic::kSparse);
  line.heeds_bulk_at = gauge.HeedsAt(Traffic::kBulk);
  const auto is_this = [&path](const auto& kept) { return kept.second == &path; };
  const bool rested = std::exchange(line.due_at, due_at) == Gauge::kNever;
  if (rested && due_at != Gauge::kNever && std::none_of(kept_.begin(), kept_.end(), is_this)) kept_.emplace_back(&entry, &path);
}

}  // namespace arctic::tunnel
