#include "line_reports.h"

namespace arctic::relay {
namespace {

constexpr int64_t kEveryUs = 1'000'000;
// Of the thread's time.
constexpr double kBusy = 0.85;

}  // namespace

bool LineReports::IsCpuBound() {
  const uint64_t busy = thread_.counters().threads[thread_.index()].busy_us;
  const int64_t passed = thread_.now() - std::exchange(looked_at_, thread_.now());
  return static_cast<double>(busy - std::exchange(busy_us_, busy)) > kBusy * static_cast<double>(passed);
}

void LineReports::Send() {
  struct Way {
    Link *moving = nullptr, *idle = nullptr;
  };
  const int64_t now = thread_.now();
  std::unordered_map<Peer*, Way> ways;
  for (Link* link : links_.all()) {
    if (link->dead || !link->resumes() || link->retiring) continue;
    if (link->flow == nullptr) {
      if (link->stream == nullptr && link->training == 0 && !link->suspect) ways[link->peer].idle = link;
    } else if (now - link->flow->moved_at < kEveryUs || !link->writable) {
      ways[link->peer].moving = link;
    }
  }
  const bool cpu_bound = IsCpuBound();
  for (const auto& [peer, way] : ways) {
    if (way.moving == nullptr) continue;
    if (cpu_bound) peer->ledger->NoteCpuBound(now);
    // Behind a flow's data the report would be seconds late.
    Link* link = way.idle != nullptr ? way.idle : way.moving;
    const line::View view = peer->ledger->Outgoing(now);
    if (view.bytes_per_second == 0 || link->dead || links_.IsBackedUp(link)) continue;
    if (!peer->presence->reported.Due(now, kEveryUs * 9 / 10)) continue;
    uint8_t payload[kLineLength];
    EncodeLine(view, payload);
    links_.Append(link, FrameType::kLine, payload, sizeof payload);
    if (!link->dead) links_.Flush(link);
  }
}

void LineReports::OnFrame(Link* link, const uint8_t* payload) {
  line::View view = DecodeLine(payload);
  view.at = thread_.now();
  link->peer->ledger->SetIncoming(view);
}

}  // namespace arctic::relay
