#include "line_reports.h"

namespace arctic::relay {
namespace {

constexpr int64_t kEveryUs = 1'000'000;
// Of one core. Time that the thread waits for a core does not count.
constexpr double kBusy = 0.8;

}  // namespace

bool LineReports::IsCpuBound() {
  const auto busy = static_cast<uint64_t>(ClockUs(CLOCK_THREAD_CPUTIME_ID));
  const int64_t passed = thread_.now() - std::exchange(looked_at_, thread_.now());
  return static_cast<double>(busy - std::exchange(busy_us_, busy)) > kBusy * static_cast<double>(passed);
}

void LineReports::Send() {
  struct Way {
    Link *moving = nullptr, *idle = nullptr;
  };
  const int64_t now = thread_.now();
  std::unordered_map<Path*, Way> ways;
  for (Link* link : links_.all()) {
    if (link->dead || !link->established() || link->retiring || !link->carrier()) continue;
    if (link->flow == nullptr) {
      if (link->stream == nullptr && link->training == 0 && !link->watch.suspect) ways[link->path].idle = link;
    } else if (now - link->flow->moved_at < kEveryUs || !link->writable) {
      ways[link->path].moving = link;
      if (!link->bundled()) continue;
      for (const kcp::Lane* lane : link->bundle->lanes.all()) {
        const auto* line = static_cast<const kcp::Line*>(lane->owner);
        if (link->bundle->lanes.Carries(*lane)) ways[&link->peer->paths.at(line->number)].moving = link;
      }
    }
  }
  const bool cpu_bound = IsCpuBound();
  for (const auto& [path, way] : ways) {
    if (way.moving == nullptr) continue;
    if (cpu_bound) path->ledger->NoteCpuBound(now);
    // Behind a flow's data the report would be seconds late.
    Link* link = way.idle != nullptr ? way.idle : way.moving;
    // The peer takes a report for one of its link's path, which a bundle does not have.
    if (link->bundled() || (path->standby && !path->counters->carries && !path->counters->datagrams.carries)) continue;
    line::View view = path->ledger->Outgoing(now);
    // A host that only receives over TCP has no model, but its CPU may be the limit.
    if (view.at == 0) view.base_rtt_us = link->congestion.least_rtt_us;
    if ((view.at == 0 && view.base_rtt_us < kLongPathUs) || link->dead || links_.IsBackedUp(link)) continue;
    // Beside small exchanges the reports would be a good part of all bytes. The peer believes one for 3 s.
    const bool is_full = (view.flags & (line::View::kFull | line::View::kCpuBound)) != 0;
    if (!path->counters->reported.Due(now, kEveryUs * (is_full ? 9 : 19) / 10)) continue;
    uint8_t payload[kLineLength];
    EncodeLine(view, payload);
    links_.Append(link, FrameType::kLine, payload, sizeof payload);
    if (!link->dead) links_.Flush(link);
  }
}

void LineReports::Follow(const Directory& directory) {
  if (!thread_.first()) return;
  std::unordered_set<std::string> apart;
  for (const auto& [id, service] : directory.entries()) {
    if (service->config->avoids_udp) apart.insert(service->config->peer);
  }
  for (const auto& [id, peer] : directory.peers()) {
    for (const auto& [number, path] : peer->paths) path.ledger->SetApart(apart.count(id) > 0);
  }
}

void LineReports::OnFrame(Link* link, const uint8_t* payload) {
  line::View view = DecodeLine(payload);
  view.at = thread_.now();
  link->path->ledger->SetIncoming(view);
}

}  // namespace arctic::relay
