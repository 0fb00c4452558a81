#include "watchdog.h"

#include <errno.h>
#include <linux/sockios.h>
#include <malloc.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>

namespace arctic::relay {
namespace {

// When so many flows have gone, what their buffers took is given back to the system.
constexpr size_t kCrowd = 512;
constexpr int kKeepAliveProbes = 5;

// Nothing has come on the link since the peer's newest session began. The peer may have lost power, and its flows would fill
// this host's limits until their slow keepalives find that out.
bool IsOfEarlierSession(Link* link, int64_t now_us) {
  const int64_t since = link->peer->agreed_at;
  PathSample path;
  if (std::max(link->heard_at, link->watch.checked_at) >= since) return false;
  if (!SamplePath(link->fd, &path) || now_us - int64_t{path.heard_ms} * 1000 < since) return true;
  link->watch.checked_at = now_us;
  return false;
}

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

bool IsUnanswered(const Link* link, int64_t now_us, int64_t timeout_us) {
  if (link->pinged_at > link->heard_at) return now_us - link->pinged_at >= timeout_us;
  const int64_t waited = now_us - link->watch.heartbeat_at;
  PathSample path;
  if (link->watch.heartbeat_at <= link->heard_at || waited < timeout_us || !SamplePath(link->fd, &path)) return false;
  return path.Owed() && int64_t{path.heard_ms} * 1000 >= timeout_us;
}

}  // namespace

void Watchdog::Check() {
  const Limits& limits = thread_.limits();
  const int64_t ping_every = Micros(limits.ping_every);
  const int64_t silence = Micros(limits.silence_timeout);
  const int64_t idle_flow = limits.flow_idle_timeout == 0 ? INT64_MAX : Micros(limits.flow_idle_timeout);
  const int64_t unanswered = Micros(limits.user_timeout);
  const int64_t keepalive = limits.keepalive == 0 ? INT64_MAX : Micros(limits.keepalive);
  const int64_t every = std::min({ping_every / 3, silence / 4, idle_flow / 2, unanswered / 6, keepalive / 8});
  thread_.After(&timer_, std::max<int64_t>(100000, every), [this] { Check(); });
  CheckFlows();
  std::unordered_map<Path*, std::vector<Link*>> idle;
  size_t checks = 0;
  for (Link* link : links_.Snapshot()) {
    if (link->dead) continue;
    if (link->watch.sending) congestion_.Count(link);
    // A stalled link is not read, which would tell of its end. What has come is handed over for as long as somebody takes it.
    if (link->stalled && link->hangup && link->flow != nullptr) {
      // The peer waits only so long for a slow reader's flow to resume.
      if (link->watch.hangup_at == 0) link->watch.hangup_at = thread_.now();
      const bool overdue = flows_.CanResume(link->flow) && thread_.now() - link->watch.hangup_at >= Micros(limits.resume_timeout) / 2;
      if (overdue || thread_.now() - MovedAt(link->flow) >= unanswered) {
        links_.Close(link, "the peer closed the link");
        continue;
      }
    }
    if (link->stage != Link::Stage::kEstablished || link->stream != nullptr) continue;
    if (!link->carrier()) {
      links_.ScheduleKeepalive(link, 1);
      continue;
    }
    const path::Crowd crowd{link->flow != nullptr && flows_.CanResume(link->flow) ? link->peer->roster->size() : 0};
    const bool checked = crowd.Probes(checks) && IsOfEarlierSession(link, thread_.now());
    checks += checked ? 1 : 0;
    links_.ScheduleKeepalive(link, checked ? 1 : crowd.Spread());
    if (link->out.empty() && !link->watch.sending) link->out.shrink_to_fit();
    if (link->in_use()) continue;
    if (!link->dialer()) {
      // An OPEN of the dialer, who may hear of a renewal later, can be on its way; and so can the end of the last flow to it.
      // The link of a dialer that stops may lie in its parcel, and then shows whether a successor comes.
      const bool replaced = link->retiring && !link->peer->Stops();
      const int64_t patience = replaced ? Micros(limits.handshake_timeout) : std::max(silence, 2 * link->path->rest->period());
      if (!link->watch.sending && thread_.now() - std::max(link->heard_at, link->idle_since) >= patience)
        links_.Close(link, nullptr);
      continue;
    }
    if (link->retiring) {
      if (link->out.empty()) links_.Close(link, nullptr);
      continue;
    }
    if (IsUnanswered(link, thread_.now(), ping_every)) {
      links_.Close(link, "the peer does not answer on an idle link");
    } else {
      idle[link->path].push_back(link);
    }
  }
  for (auto& [path, links] : idle) {
    CloseSurplus(path, &links);
    if (!links.empty()) PingIdle(path, links);
  }
}

// The links with the widest windows stay.
void Watchdog::CloseSurplus(Path* path, std::vector<Link*>* links) {
  const int64_t now = thread_.now();
  const size_t warm = path->peer->WarmLinks(*path, thread_.limits(), now);
  std::sort(links->begin(), links->end(), [](Link* a, Link* b) { return a->congestion.worth < b->congestion.worth; });
  for (Link* link : *links) {
    if (!link->dead && path->counters->idle > warm && now - link->idle_since >= Micros(thread_.limits().idle_timeout))
      links_.Close(link, nullptr);
  }
  links->erase(std::remove_if(links->begin(), links->end(), [](const Link* link) { return link->dead; }), links->end());
}

// One link in each period shows that the peer is there. The others only have to stay open, until a link is lost. So does a standby's.
void Watchdog::PingIdle(Path* path, const std::vector<Link*>& links) {
  const Limits& limits = thread_.limits();
  const bool is_idle = path->IsIdle(thread_.now(), limits);
  // An exit calls back after 5/3 of `ping_every` (caller.cc).
  const int64_t now = thread_.now(), period = Micros(limits.ping_every) * (is_idle ? 4 : 3) / 3;
  // The links of the other direction prove the same path.
  const bool is_proven = is_idle && !path->standby && now - path->tcp->dialed_in < Micros(limits.ping_every) * 5 / 3;
  // The acceptor's own frames do not count: it does not learn that they arrive.
  const auto used_at = [](const Link* link) { return std::max({link->pinged_at, link->idle_since, link->watch.heartbeat_at}); };
  const Link* oldest = *std::min_element(links.begin(), links.end(), [&](Link* a, Link* b) { return used_at(a) < used_at(b); });
  const bool polls = !path->standby && now - used_at(oldest) >= period && path->counters->polled.Due(now, period);
  // The acceptor closes a silent link. A third of its patience is left for the next check and for retransmissions.
  const int64_t due_before = std::max<int64_t>(now - Micros(limits.silence_timeout) / 3 * 2, path->counters->lost);
  for (Link* link : links) {
    if (link->dead || link->pinged_at > link->heard_at) continue;
    const bool due = used_at(link) < due_before || (polls && link == oldest);
    if (path->rest->rests(now) ? !path->rest->HasTurn(now, used_at(link)) : !due) continue;
    if (is_proven && link->established() && used_at(link) >= path->counters->lost) {
      SendHeartbeat(link);
      continue;
    }
    link->pinged_at = now;
    links_.Ping(link, 0);
  }
}

// A PONG without a PING keeps a link open with two packets instead of three. Liveness must not wait for an answer to it, or
// that wait would count against the link's next flow.
void Watchdog::SendHeartbeat(Link* link) {
  const LinkWatch before = link->watch;
  const uint8_t token[8] = {};
  links_.Append(link, FrameType::kPong, token, sizeof token);
  links_.Flush(link);
  link->watch = before;
  link->watch.heartbeat_at = thread_.now();
}

// A client or server that reads slowly takes for a long time what has been written to it long ago.
int64_t Watchdog::MovedAt(Flow* flow) {
  int untaken = 0;
  if (flow->fd >= 0 && ioctl(flow->fd, SIOCOUTQ, &untaken) == 0 && untaken != flow->untaken) {
    flow->untaken = untaken;
    flow->moved_at = thread_.now();
  }
  return flow->moved_at;
}

void Watchdog::CheckFlows() {
  const Limits& limits = thread_.limits();
  const size_t flows = thread_.counters().flows;
  peak_flows_ = std::max(peak_flows_, flows);
  if (thread_.first() && peak_flows_ >= kCrowd && flows <= peak_flows_ / 8) {
    peak_flows_ = flows;
#ifdef __GLIBC__
    malloc_trim(0);
#endif
  }
  if (thread_.first()) flows_.replays().Trim();
  const int64_t idle = Micros(limits.flow_idle_timeout);
  const int64_t keepalive = Micros(limits.keepalive);
  const int64_t longest_dial = Micros(limits.wait_timeout) + kConnectUs + Micros(limits.user_timeout);
  for (Flow* flow : flows_.Snapshot()) {
    if (flow->parked.empty()) flow->parked.shrink_to_fit();
    // No client can end a held flow, and an exit that hangs never answers it.
    if (flow->held() && thread_.now() - flow->begun_at >= longest_dial) flows_.Reset(flow, ECONNABORTED);
    if (flow->dead || flow->held() || flow->waiting() || flow->suspended() || flow->connecting()) continue;
    // Not read while its link is full: recv does not tell of a reset.
    if (flow->hangup && flow->sent == Ended::kNo && flow->link != nullptr && !flow->link->writable) {
      const int error = PendingError(flow->fd);
      if (error != 0) {
        flows_.Reset(flow, error);
        continue;
      }
    }
    if (idle > 0 && thread_.now() - flow->moved_at >= idle && thread_.now() - MovedAt(flow) >= idle && !flows_.AwaitsReader(flow)) {
      flow->service->counters->timed_out += 1;
      flows_.Reset(flow, ETIMEDOUT);
    } else if (keepalive > 0 && flow->fd >= 0 && thread_.now() - flow->begun_at >= keepalive / 4) {
      // Most connections end earlier, and are spared these system calls.
      if (!std::exchange(flow->kept_alive, true)) KeepAlive(flow->fd, keepalive);
      if (HasVanished(flow, thread_.now(), keepalive)) flows_.Reset(flow, ETIMEDOUT);
    }
  }
}

}  // namespace arctic::relay
