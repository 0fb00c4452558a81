// What operators see of flows, links and paths; and the flows that nobody moves.
#include <errno.h>
#include <linux/sockios.h>
#include <malloc.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>

#include <algorithm>
#include <optional>

#include "loop.h"

namespace arctic::relay {
namespace {

// A view is for people and dashboards: the largest flows.
constexpr size_t kMostDescribed = 1000;
// When so many flows have gone, what their buffers took is given back to the system.
constexpr size_t kCrowd = 512;
constexpr int kKeepAliveProbes = 5;

// The kernel probes an idle client or server after half of `patience_us`, and gives up at its end.
void KeepAlive(int fd, int64_t patience_us) {
  const int seconds = static_cast<int>(patience_us / 1000000), every = std::max(1, seconds / 2 / kKeepAliveProbes);
  const int probes = std::clamp(seconds / 2, 1, kKeepAliveProbes);
  SetInt(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
  SetInt(fd, IPPROTO_TCP, TCP_KEEPINTVL, every);
  SetInt(fd, IPPROTO_TCP, TCP_KEEPCNT, probes);
  // Comes last: only then does the silence so far count.
  SetInt(fd, IPPROTO_TCP, TCP_KEEPIDLE, std::max(1, seconds - probes * every));
}

// The kernel sends no keepalive behind unacknowledged data, and TCP_USER_TIMEOUT would also end a reader that only pauses.
bool HasVanished(Flow* flow, int64_t now_us, int64_t patience_us) {
  PathSample path;
  if (flow->alive_at == 0 || !SamplePath(flow->fd, &path)) return false;
  // Probes of a zero window are up to two minutes apart, so one lost probe proves nothing.
  const int64_t silent = path.Owed() && path.probes != 1 ? static_cast<int64_t>(path.heard_ms) * 1000 : 0;
  flow->alive_at = path.UnderWay() ? std::max(flow->alive_at, now_us - silent) : 0;
  return flow->alive_at != 0 && now_us - flow->alive_at >= patience_us;
}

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
  path.sample.rtt_us = static_cast<uint32_t>(association.rate().smoothed_rtt());
  path.sample.min_rtt_us = static_cast<uint32_t>(association.rate().least_rtt());
  path.sample.bytes_sent = association.totals().sent_bytes;
  path.sample.bytes_retransmitted = association.totals().repeated_bytes;
  path.sample.retransmissions = association.totals().repeated;
  if (association.rate().loss_samples() > 0) path.loss = association.rate().loss();
  return path;
}

}  // namespace

// Entry: from the client's connection to OPENED, which the exit holds back for an answer: up to 2 ms, up to 10 with
// much else to do. Exit: from OPEN to the destination's.
void Loop::NoteOpened(Flow* flow) {
  flow->open_us = static_cast<uint64_t>(std::max<int64_t>(now_us_ - flow->begun_at, 1));
  ServiceCounters& counters = *flow->service->counters;
  const auto* bound = std::lower_bound(std::begin(kOpenBounds), std::end(kOpenBounds), flow->open_us);
  counters.opened[bound - std::begin(kOpenBounds)] += 1;
  counters.open_us += flow->open_us;
  counters.unanswered = 0;
}

// The flow ends before its destination has accepted it.
void Loop::NoteFailed(Flow* flow, int error) {
  const Service& service = flow->service->service;
  if (error == ECONNREFUSED) flow->service->counters->unanswered = 0;
  // An exit gives the same error at once for a port that its own firewall drops.
  if (error == ETIMEDOUT && now_us_ - flow->begun_at >= static_cast<int64_t>(limits_.connect_timeout) * 1000 / 2) {
    flow->service->counters->unanswered += 1;
    shared().Emit("timeout\t" + service.id + '\t' + AddressText(flow->open.destination) + " port " +
                  std::to_string(flow->open.destination_port));
  }
  if (flow->side == Side::kExit) return;
  if (error == ENOBUFS || error == EMFILE || error == ENFILE) shared().Emit("exit-full\t" + service.id + '\t' + service.peer);
  if (admission_ != nullptr && admission_->in_use()) {
    admission_->Failed(flow->open, service);
  } else if (error == ECONNREFUSED || error == EHOSTUNREACH || error == ENETUNREACH) {
    // Without a queue the firewall remembers an RST with this mark, and refuses the client's next SYN.
    SetInt(flow->fd, SOL_SOCKET, SO_MARK, kRefusedMark);
  }
}

void Loop::CountPath(Link* link) {
  link->sending = false;
  PathSample path;
  if (link->peer == nullptr || !SamplePath(link->fd, &path)) return;
  link->sending = path.UnderWay();
  const int64_t silent = path.Owed() ? static_cast<int64_t>(path.heard_ms) * 1000 : 0;
  link->answered_at = std::max(link->answered_at, now_us_ - silent);
  PeerCounters& counters = *link->peer->counters;
  counters.sent += path.bytes_sent - link->counted_sent;
  counters.retransmitted += path.bytes_retransmitted - link->counted_retransmitted;
  counters.rtt_us = path.rtt_us;
  link->counted_sent = path.bytes_sent;
  link->counted_retransmitted = path.bytes_retransmitted;
}

// A client or server that reads slowly takes for a long time what has been written to it long ago.
int64_t Loop::MovedAt(Flow* flow) {
  int untaken = 0;
  if (flow->fd >= 0 && ioctl(flow->fd, SIOCOUTQ, &untaken) == 0 && untaken != flow->untaken) {
    flow->untaken = untaken;
    flow->moved_at = now_us_;
  }
  return flow->moved_at;
}

// Whether the peer has yet to hand over some of what was sent: a PING is answered when all before it has been taken. How long its
// client or server may take for that is for the peer to judge, which sees it read.
bool Loop::AwaitsReader(Flow* flow) {
  Link* link = flow->link;
  // The answer would wait behind what our own side does not take.
  if (link == nullptr || link->stalled) return false;
  const uint64_t said = flow->bytes_in + (flow->sent == Ended::kNo ? 0 : 1);
  if (flow->asked && flow->asked_behind == said) {
    if (flow->answered) return false;
    flow->moved_at = now_us_;
    return true;
  }
  flow->asked = true;
  flow->answered = false;
  flow->asked_behind = said;
  uint8_t payload[8];
  Store64(payload, said);
  Append(link, FrameType::kPing, payload, sizeof payload);
  if (!link->dead) Flush(link);
  return true;
}

void Loop::CheckFlows() {
  peak_flows_ = std::max(peak_flows_, flows_.size());
  if (peak_flows_ >= kCrowd && flows_.size() <= peak_flows_ / 8) {
    peak_flows_ = flows_.size();
#ifdef __GLIBC__
    malloc_trim(0);
#endif
  }
  const int64_t idle = static_cast<int64_t>(limits_.flow_idle_timeout) * 1000;
  const int64_t keepalive = static_cast<int64_t>(limits_.keepalive) * 1000;
  const int64_t longest_dial = (int64_t{limits_.wait_timeout} + limits_.connect_timeout + limits_.user_timeout) * 1000;
  const std::vector<Flow*> flows(flows_.begin(), flows_.end());
  for (Flow* flow : flows) {
    // No client can end a held flow, and an exit that hangs never answers it.
    if (flow->held && now_us_ - flow->begun_at >= longest_dial) ResetFlow(flow, ECONNABORTED);
    if (flow->dead || flow->held || flow->waiting_link || flow->connecting) continue;
    // Not read while its link is full: recv does not tell of a reset.
    if (flow->hangup && flow->sent == Ended::kNo && flow->link != nullptr && !flow->link->writable) {
      const int error = PendingError(flow->fd);
      if (error != 0) {
        ResetFlow(flow, error);
        continue;
      }
    }
    if (idle > 0 && now_us_ - flow->moved_at >= idle && now_us_ - MovedAt(flow) >= idle && !AwaitsReader(flow)) {
      flow->service->counters->timed_out += 1;
      ResetFlow(flow, ETIMEDOUT);
    } else if (keepalive > 0 && flow->fd >= 0 && now_us_ - flow->begun_at >= keepalive / 4) {
      // Most connections end earlier, and are spared these system calls.
      if (!std::exchange(flow->kept_alive, true)) KeepAlive(flow->fd, keepalive);
      if (HasVanished(flow, now_us_, keepalive)) ResetFlow(flow, ETIMEDOUT);
    }
  }
}

// A line of src/engines/tproxy/native-flows.ts.
std::string Loop::DescribeFlow(const Flow& flow) const {
  std::string line = flow.service->service.id;
  Field(&line, flow.side == Side::kEntry ? "entry" : "exit");
  Field(&line, AddressText(flow.open.source));
  Field(&line, flow.open.source_port);
  Field(&line, AddressText(flow.open.destination));
  Field(&line, flow.open.destination_port);
  const bool closing = flow.sent != Ended::kNo || flow.received != Ended::kNo;
  const bool connecting = !flow.connected && flow.sent != Ended::kReset;
  Field(&line, flow.waiting_link ? "waiting" : connecting ? "connecting" : closing ? "closing" : "open");
  const FlowPath under = flow.link == nullptr ? FlowPath() : PathUnder(*flow.link);
  const PathSample& path = under.sample;
  for (const uint64_t value :
       {static_cast<uint64_t>(now_us_ - flow.begun_at), flow.bytes_in, flow.bytes_out, flow.open_us,
        static_cast<uint64_t>(flow.reused ? 1 : 0), flow.limiter_waits, flow.limiter_wait_us, static_cast<uint64_t>(path.rtt_us),
        static_cast<uint64_t>(path.min_rtt_us), path.bytes_sent, path.bytes_retransmitted, path.retransmissions}) {
    Field(&line, value);
  }
  Field(&line, under.transport);
  Field(&line, under.loss ? std::to_string(static_cast<uint64_t>(*under.loss * 1e6)) : "");
  Field(&line, path.congestion);
  return line;
}

void Loop::Obey(const SampleFlows& sample) {
  std::vector<const Flow*> flows;
  for (const Flow* flow : flows_) {
    if (!flow->dead && (sample.service.empty() || flow->service->service.id == sample.service)) flows.push_back(flow);
  }
  const size_t count = std::min(flows.size(), kMostDescribed);
  std::partial_sort(flows.begin(), flows.begin() + static_cast<long>(count), flows.end(), [](const Flow* one, const Flow* other) {
    return one->bytes_in + one->bytes_out > other->bytes_in + other->bytes_out;
  });
  std::string text;
  for (size_t index = 0; index < count; index += 1) text += DescribeFlow(*flows[index]) + '\n';
  shared().PutSample(sample.token, std::move(text));
  shared().Emit("flows\t" + std::to_string(sample.token));
}

}  // namespace arctic::relay
