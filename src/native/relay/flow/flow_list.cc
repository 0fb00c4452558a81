#include "flow_list.h"

#include <optional>

#include "../wire/path_sample.h"

namespace arctic::relay {
namespace {

// `FlowView['path']`. Over KCP it is that of the leading association, which other flows share. Its congestion control has no name.
Json PathUnder(const Link& link) {
  PathSample path;
  Json loss = nullptr;
  if (link.stream == nullptr) {
    SamplePath(link.fd, &path);
    if (path.bytes_sent > 0) loss = static_cast<double>(path.bytes_retransmitted) / static_cast<double>(path.bytes_sent);
  } else if (const kcp::Lane* lead = link.bundle->lanes.lead()) {
    const auto& association = static_cast<const kcp::Association&>(*lead);
    path.rtt_us = static_cast<uint32_t>(association.srtt);
    path.min_rtt_us = static_cast<uint32_t>(association.allowance().base_rtt_us);
    path.bytes_sent = association.totals().sent_bytes;
    path.bytes_retransmitted = association.totals().repeated_bytes;
    path.retransmissions = association.totals().repeated;
    if (const std::optional<double> known = association.allowance().own_loss) loss = *known;
  }
  if (path.rtt_us == 0) return nullptr;
  return {{"transport", link.stream == nullptr ? "tcp" : "kcp"},
          {"rttMs", Millis(path.rtt_us)},
          {"leastRttMs", Millis(path.min_rtt_us)},
          {"bytesSent", path.bytes_sent},
          {"bytesRetransmitted", path.bytes_retransmitted},
          {"retransmissions", path.retransmissions},
          {"loss", loss},
          {"congestionControl", path.congestion[0] == 0 ? Json(nullptr) : path.congestion}};
}

// A `FlowView`.
Json DescribeFlow(const Flow& flow, bool resumable, int64_t now_us) {
  const bool closing = flow.sent != Ended::kNo || flow.received != Ended::kNo;
  const bool connecting = !flow.connected() && flow.sent != Ended::kReset;
  return {{"serviceId", flow.service->config->account()},
          {"side", flow.side == Side::kEntry ? "entry" : "exit"},
          {"client", {{"address", AddressText(flow.open.source)}, {"port", flow.open.source_port}}},
          {"destination", {{"address", AddressText(flow.open.destination)}, {"port", flow.open.destination_port}}},
          {"state", flow.waiting() || flow.suspended() ? "waiting" : connecting ? "connecting" : closing ? "closing" : "open"},
          {"ageMs", Millis(now_us - flow.begun_at)},
          {"bytesIn", flow.bytes_in},
          {"bytesOut", flow.bytes_out},
          {"openMs", flow.open_us == 0 ? nullptr : Millis(flow.open_us)},
          {"reused", flow.reused},
          {"limiterWaits", flow.ration.waits},
          {"limiterWaitMs", Millis(flow.ration.wait_us)},
          {"suspendedMs", flow.suspended() ? Millis(now_us - flow.resume.suspended_at) : nullptr},
          {"resumes", flow.resume.count},
          {"resumable", resumable},
          {"retainedBytes", flow.resume.replay.size()},
          {"path", flow.link == nullptr ? nullptr : PathUnder(*flow.link)}};
}

uint64_t BytesOf(const Flow* flow) { return flow->bytes_in + flow->bytes_out; }

}  // namespace

std::vector<Events::Listed> ListFlows(const Flows& all, const std::string& service, int64_t now_us) {
  std::vector<const Flow*> flows;
  for (const Flow* flow : all.all()) {
    const Service& own = *flow->service->config;
    if (service.empty() || own.id == service || own.counts_for == service) flows.push_back(flow);
  }
  const auto end = flows.begin() + static_cast<long>(std::min(flows.size(), Events::kMostListed));
  std::nth_element(flows.begin(), end, flows.end(), [](const Flow* one, const Flow* other) { return BytesOf(one) > BytesOf(other); });
  std::vector<Events::Listed> listed;
  for (auto one = flows.begin(); one != end; ++one) listed.push_back({BytesOf(*one), DescribeFlow(**one, all.CanResume(*one), now_us)});
  return listed;
}

}  // namespace arctic::relay
