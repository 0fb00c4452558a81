#include "congestion.h"

#include <netinet/tcp.h>
#include <string.h>

namespace arctic::relay {
namespace {

// A least round trip that grows by this factor is that of another path. A queue adds less.
constexpr uint32_t kLongerPath = 3;
// A flow that sends less teaches BBR nothing: it fits the first window.
constexpr uint64_t kTeaches = 14 * 1024;
// Windows that a flow fills one after the other before its estimate is believed.
constexpr uint64_t kProvingWindows = 10;
constexpr uint64_t kTellsWorth = 256 * 1024;
// One read of this size is bulk, and so are smaller ones that fill a socket.
constexpr size_t kBulkRead = 8 * 1024;
constexpr int64_t kSilenceUs = 1000 * 1000;
// A faster handshake means a short path, until SetPath tells its kind. SHORT_RTT_MS of path-kind.ts.
constexpr uint32_t kShortPathUs = 1000;

// One timeout is ordinary loss.
void NoteProgress(Link* link, const PathSample& path, int64_t now_us) {
  if (path.timeouts < 2) {
    link->watch.stuck_at = 0;
  } else if (link->watch.stuck_at == 0) {
    link->watch.stuck_at = now_us;
  }
}

}  // namespace

// A socket begins with the short path's choice: what BBR sets up for its pacing stays with a socket it is taken from.
void Congestion::Set(int fd, bool short_path) {
  // Refused by a kernel that has it not; the one in force is reported.
  const char* name = short_path ? "cubic" : "bbr";
  setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, name, static_cast<socklen_t>(strlen(name)));
}

void Congestion::OnEstablished(Link* link) {
  Choose(link);
  if (PathSample path; SamplePath(link->fd, &path)) thread_.counters().SetCongestionControl(path.congestion);
  Count(link);
  Follow(link);
}

// The link's peer is known now.
void Congestion::Choose(Link* link) {
  bool short_path = link->path->kind == PathKind::kShort;
  if (link->path->kind == PathKind::kUnknown) {
    PathSample path;
    short_path = SamplePath(link->fd, &path) && path.min_rtt_us > 0 && path.min_rtt_us < kShortPathUs;
  }
  if (short_path == link->options.short_path) return;
  link->options.short_path = short_path;
  Set(link->fd, short_path);
}

void Congestion::Review(const LinkSet& links) {
  for (Link* link : links) {
    const bool sends =
        link->congestion.sent_at > 0 && (!link->writable || thread_.now() - link->congestion.sent_at < 2 * kSilenceUs);
    if (link->dead || !link->watch.sending || !sends) continue;
    Follow(link);
    // Also a link that another thread has sampled so far.
    if (link->share.bulk || !link->writable) NoteBulk(link);
  }
}

void Congestion::NoteBulk(Link* link) {
  if (link->congestion.least_rtt_us >= kLongPathUs) bulk_ = link->share.bulk = true;
}

// The kernel forgets a link's least round trip after net.ipv4.tcp_min_rtt_wlen, but only when the link sends whole segments. So
// only a value that has just changed describes the path as it is now.
void Congestion::Follow(Link* link) {
  PathSample path;
  if (!SamplePath(link->fd, &path)) return;
  NoteProgress(link, path, thread_.now());
  if (link->congestion.sent_at > 0) link->record = WholeSegments(path.mss);
  if (path.min_rtt_us == link->congestion.least_rtt_us) return;
  const uint32_t before = std::exchange(link->congestion.least_rtt_us, path.min_rtt_us);
  link->path->counters->least_rtt_us = path.min_rtt_us;
  if (before == 0 || path.min_rtt_us < std::max(kLongerPath * before, kLongPathUs)) return;
  // BBR has sized its window by the old round trip.
  if (path.bbr) RestartBbr(link->fd);
  if (link->options.short_path) thread_.Emit("path");
}

bool Congestion::Count(Link* link, PathSample* sample) {
  link->watch.sending = false;
  PathSample own;
  PathSample& path = sample == nullptr ? own : *sample;
  if (link->peer == nullptr || !SamplePath(link->fd, &path)) return false;
  link->watch.sending = path.UnderWay();
  NoteProgress(link, path, thread_.now());
  PathCounters& counters = *link->path->counters;
  counters.sent += path.bytes_sent - link->congestion.counted_sent;
  counters.retransmitted += path.bytes_retransmitted - link->congestion.counted_retransmitted;
  counters.rtt_us = path.rtt_us;
  link->congestion.counted_sent = path.bytes_sent;
  link->congestion.counted_retransmitted = path.bytes_retransmitted;
  return true;
}

// BBR ends its search for the bandwidth after three rounds without growth. Short flows that fill two or three windows look
// like that, loss does the rest, and from then on the estimate grows by a quarter in eight round trips: a bulk flow on a
// link that has carried fetches of 1 MB took ten seconds to get to 200 Mbit/s over 100 ms. So an estimate that no long flow
// has proved is not kept.
void Congestion::RenewEstimate(Link* link) {
  if (link->congestion.taught < kTeaches) return;
  PathSample path;
  if (!SamplePath(link->fd, &path) || !path.bbr || path.min_rtt_us < kLongPathUs) {
    link->congestion.taught = 0;
    return;
  }
  const uint64_t window = path.BandwidthDelay();
  const uint64_t longest = std::max(link->congestion.longest, link->congestion.in_flow);
  const bool proven = !path.startup && longest >= kProvingWindows * window;
  const uint64_t best_bandwidth = link->path->ledger->Outgoing(thread_.now()).bytes_per_second;
  link->congestion.taught = 0;
  if (path.startup || (proven && path.bandwidth >= best_bandwidth / 4 * 3)) return;
  // A window that is large already would leave in one burst.
  const uint64_t best = best_bandwidth * path.min_rtt_us / 1000000;
  if (!path.open || (best > 0 && static_cast<uint64_t>(path.cwnd) * path.mss > best + best / 2)) return;
  RestartBbr(link->fd);
  link->congestion.longest = link->congestion.in_flow = 0;
}

void Congestion::NoteSent(Link* link, size_t bytes) {
  // Within a flow the same thing happens: requests, silence, then bulk.
  if (thread_.now() - link->congestion.sent_at > kSilenceUs) RenewEstimate(link);
  link->congestion.sent_at = thread_.now();
  link->congestion.taught += bytes;
  link->congestion.in_flow += bytes;
  if (bytes >= kBulkRead) NoteBulk(link);
}

// A flow is over. One that fits the first windows says nothing about its link.
void Congestion::NoteWorth(Link* link, const Flow* flow) {
  link->congestion.longest = std::max(link->congestion.longest, link->congestion.in_flow);
  link->congestion.in_flow = 0;
  const uint64_t bytes = std::max(flow->bytes_in, flow->bytes_out);
  if (bytes < kTellsWorth) return;
  const uint64_t lasted = static_cast<uint64_t>(std::max<int64_t>(thread_.now() - flow->begun_at, 1));
  link->congestion.worth = std::max(link->congestion.worth, bytes * 1000000 / lasted);
}

}  // namespace arctic::relay
