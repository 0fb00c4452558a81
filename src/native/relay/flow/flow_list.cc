#include "flow_list.h"

#include <optional>

#include "../wire/path_sample.h"

namespace arctic::relay {
namespace {

void Field(std::string* line, const std::string& value) {
  *line += '\t';
  *line += value;
}

void Field(std::string* line, uint64_t value) { Field(line, std::to_string(value)); }

// The path of the link under a flow, and the share of what is sent on it that does not arrive; none while it is not known.
struct FlowPath {
  const char* transport = "tcp";
  PathSample sample;
  std::optional<double> loss;
};

FlowPath PathUnder(const Link& link) {
  FlowPath path;
  if (link.stream == nullptr) {
    SamplePath(link.fd, &path.sample);
    const uint64_t sent = path.sample.bytes_sent;
    if (sent > 0) path.loss = static_cast<double>(path.sample.bytes_retransmitted) / static_cast<double>(sent);
    return path;
  }
  // Of the association, which other flows share. Its congestion control is its own and has no name.
  path.transport = "kcp";
  const kcp::Association& association = *link.line->association;
  path.sample.rtt_us = static_cast<uint32_t>(association.smoothed_rtt());
  path.sample.min_rtt_us = static_cast<uint32_t>(association.allowance().base_rtt_us);
  path.sample.bytes_sent = association.totals().sent_bytes;
  path.sample.bytes_retransmitted = association.totals().repeated_bytes;
  path.sample.retransmissions = association.totals().repeated;
  path.loss = association.allowance().own_loss;
  return path;
}

// A line of src/engines/tproxy/native-flows.ts.
std::string DescribeFlow(const Flow& flow, bool resumable, int64_t now_us) {
  std::string line = flow.service->config->id;
  Field(&line, flow.side == Side::kEntry ? "entry" : "exit");
  Field(&line, AddressText(flow.open.source));
  Field(&line, flow.open.source_port);
  Field(&line, AddressText(flow.open.destination));
  Field(&line, flow.open.destination_port);
  const bool closing = flow.sent != Ended::kNo || flow.received != Ended::kNo;
  const bool connecting = !flow.connected && flow.sent != Ended::kReset;
  Field(&line, flow.waiting() || flow.suspended() ? "waiting" : connecting ? "connecting" : closing ? "closing" : "open");
  const FlowPath under = flow.link == nullptr ? FlowPath() : PathUnder(*flow.link);
  const PathSample& path = under.sample;
  for (const uint64_t value :
       {static_cast<uint64_t>(now_us - flow.begun_at), flow.bytes_in, flow.bytes_out, flow.open_us,
        static_cast<uint64_t>(flow.reused ? 1 : 0), flow.ration.waits, flow.ration.wait_us, static_cast<uint64_t>(path.rtt_us),
        static_cast<uint64_t>(path.min_rtt_us), path.bytes_sent, path.bytes_retransmitted, path.retransmissions}) {
    Field(&line, value);
  }
  Field(&line, under.transport);
  Field(&line, under.loss ? std::to_string(static_cast<uint64_t>(*under.loss * 1e6)) : "");
  Field(&line, path.congestion);
  Field(&line, flow.suspended() ? std::to_string(now_us - flow.resume.suspended_at) : "");
  Field(&line, flow.resume.count);
  Field(&line, resumable ? 1 : 0);
  Field(&line, flow.resume.replay.size());
  return line;
}

uint64_t BytesOf(const Flow* flow) { return flow->bytes_in + flow->bytes_out; }

}  // namespace

std::vector<Events::Listed> ListFlows(const Flows& all, const std::string& service, int64_t now_us) {
  std::vector<const Flow*> flows;
  for (const Flow* flow : all.all()) {
    if (service.empty() || flow->service->config->id == service) flows.push_back(flow);
  }
  const auto end = flows.begin() + static_cast<long>(std::min(flows.size(), Events::kMostListed));
  std::nth_element(flows.begin(), end, flows.end(), [](const Flow* one, const Flow* other) { return BytesOf(one) > BytesOf(other); });
  std::vector<Events::Listed> listed;
  for (auto one = flows.begin(); one != end; ++one) listed.push_back({BytesOf(*one), DescribeFlow(**one, all.CanResume(*one), now_us)});
  return listed;
}

}  // namespace arctic::relay
