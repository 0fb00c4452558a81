// The exit's connections to the destinations of flows.
#include <errno.h>

#include "loop.h"

namespace arctic::relay {
namespace {

// For TypeScript to read the host's firewall.
constexpr int64_t kOwnVerdictUs = 5000 * 1000;

std::string Ends(const Address& from, uint16_t from_port, const Open& open) {
  return KeyOf(from, from_port) + KeyOf(open.destination, open.destination_port);
}

}  // namespace

bool Loop::HandleOpen(Link* link, const uint8_t* payload, size_t length) {
  Open open;
  if (!DecodeOpen(payload, length, &open) || open.flow != link->number + 1) return false;
  link->number = open.flow;
  if (ServeOpen(link, &open)) return true;
  const bool allowed = Allowed(link, open);
  if (link->peer->early >= (allowed ? limits_.most_peer_flows : kMostEarly)) {
    RefuseOpen(link, open);
    return true;
  }
  link->early = std::make_unique<Open>(std::move(open));
  link->peer->early += 1;
  link->timer.Set(&timers_, now_us_ + (allowed ? kOwnVerdictUs : kEarlyUs), [this, link] {
    RefuseOpen(link, *TakeEarly(link));
    Queue(link);
  });
  return true;
}

std::unique_ptr<Open> Loop::TakeEarly(Link* link) {
  if (link->early != nullptr) link->peer->early -= 1;
  return std::move(link->early);
}

// After a change of what is allowed.
void Loop::ServeEarly() {
  const std::vector<Link*> links(links_.begin(), links_.end());
  for (Link* link : links) {
    if (link->dead || link->early == nullptr || !ServeOpen(link, link->early.get())) continue;
    TakeEarly(link);
    Queue(link);
  }
}

void Loop::RefuseOpen(Link* link, const Open& open) {
  const std::string& peer = link->session->peer;
  const auto found = exits_.find(open.service);
  shared().refused_flows += 1;
  if (found != exits_.end() && found->second->service.peer == peer) found->second->counters->refused += 1;
  shared().Emit("refused\t" + peer + '\t' + open.service + '\t' + AddressText(open.destination) + " port " +
                std::to_string(open.destination_port) + '\t' + AddressText(open.source));
  Refuse(link, EACCES);
}

// Whether a service and route of this peer allow it.
bool Loop::Allowed(const Link* link, const Open& open) const {
  const auto found = exits_.find(open.service);
  return found != exits_.end() && found->second->service.Allows(link->session->peer, open);
}

void Loop::Obey(const OwnVerdict& verdict) {
  own_host_.Note(verdict, now_us_);
  ServeEarly();
}

// False while it has to wait: for a route that allows it, or for the verdict on a destination on this host.
bool Loop::ServeOpen(Link* link, Open* given) {
  if (!Allowed(link, *given)) return false;
  const std::optional<int> verdict = own_host_.Verdict(*given, now_us_, &shared());
  if (!verdict) return false;
  link->timer.Cancel();
  Open open = std::move(*given);
  const std::shared_ptr<ServiceState> state = exits_[open.service];
  if (*verdict != 0) {
    state->counters->refused += 1;
    Refuse(link, *verdict);
    return true;
  }
  // With source and target in the wrong order, the way to the destination leads from here through the source, which captures our
  // own connection and sends it back. Dialed again it would come again, thousands of times for one client.
  if (dialed_.count(Ends(open.source, open.source_port, open)) > 0) {
    state->counters->refused += 1;
    shared().Emit("looped\t" + link->session->peer + '\t' + state->service.id + '\t' + AddressText(open.destination));
    Refuse(link, ELOOP);
    return true;
  }
  if (TurnsAway(*state, link->peer)) {
    Refuse(link, ENOBUFS);
    return true;
  }
  const bool data_follows = DataFollows(link);
  const int fd = dialer_.Dial({open, state->service.transparent, data_follows, limits_.own_mark}, now_us_);
  if (fd < 0) {
    state->counters->failed += 1;
    Refuse(link, -fd);
    return true;
  }
  Flow* flow = BeginFlow(fd, Side::kExit, state);
  flow->reused = link->number > 1;
  if (flow->reused) state->counters->reused += 1;
  link->peer->exit_flows += 1;
  flow->link = link;
  if (!state->service.transparent) {
    sockaddr_storage local;
    socklen_t length = sizeof local;
    Address from;
    uint16_t port = 0;
    getsockname(fd, reinterpret_cast<sockaddr*>(&local), &length);
    FromSockaddr(local, &from, &port);
    flow->ends = Ends(from, port, open);
    dialed_.insert(flow->ends);
  }
  flow->open = std::move(open);
  flow->connecting = true;
  flow->ack_held = data_follows;
  link->flow = flow;
  RenewEstimate(link);
  Watch(flow);
  flow->timer.Set(&timers_, now_us_ + static_cast<int64_t>(limits_.connect_timeout) * 1000,
                  [this, flow] { ResetFlow(flow, ETIMEDOUT); });
  return true;
}

// Answers an OPEN with RESET, and waits for the entry to end its direction.
void Loop::Refuse(Link* link, int error) {
  uint8_t payload[kResetLength];
  Store32(payload, link->number);
  Store16(payload + 4, static_cast<uint16_t>(error));
  Append(link, FrameType::kReset, payload, sizeof payload);
  if (link->dead) return;
  link->refusing = true;
  link->discarded = 0;
  link->timer.Set(&timers_, now_us_ + kDiscardUs, [this, link] { CloseLink(link, "the peer does not end a flow that was refused"); });
  Flush(link);
}

// Whether a whole frame of DATA has come behind the one just taken.
bool Loop::DataFollows(const Link* link) const {
  Header header;
  const size_t have = link->end - link->begin;
  if (link->stream != nullptr || have < kHeaderLength || !DecodeHeader(link->in.get() + link->begin, &header)) return false;
  return header.type == FrameType::kData && have >= kHeaderLength + header.length + kTagLength;
}

void Loop::FinishConnect(Flow* flow) {
  // A destination that has accepted and then reset is connected: recv gives its data first, and then the error.
  PathSample path;
  if (flow->hangup && !(SamplePath(flow->fd, &path) && path.delivered > 0)) {
    const int error = PendingError(flow->fd);
    ResetFlow(flow, error == 0 ? ECONNRESET : error);
    return;
  }
  flow->connecting = false;
  flow->connected = true;
  NoteOpened(flow);
  flow->timer.Cancel();
  Link* link = flow->link;
  if (link != nullptr) {
    uint8_t payload[kFlowLength];
    Store32(payload, link->number);
    Append(link, FrameType::kOpened, payload, sizeof payload);
    if (flow->dead) return;
    // The destination often answers at once: OPENED leaves with that, otherwise by itself.
    flow->timer.Set(&timers_, now_us_ + kOpenedUs, [this, flow] { SendOpened(flow); });
    ReadLink(link);
  }
  if (!flow->dead) ReadLocal(flow);
  // A client that has sent nothing may be waiting for its SYN-ACK.
  if (!flow->dead && flow->link != nullptr && flow->bytes_out == 0) Flush(flow->link);
}

// Among many the destination has to find the time first.
void Loop::SendOpened(Flow* flow) {
  if (flow->link == nullptr) return;
  if (crowded_ && now_us_ - flow->begun_at < kOpenedCrowdedUs) {
    flow->timer.Set(&timers_, now_us_ + kOpenedUs, [this, flow] { SendOpened(flow); });
    return;
  }
  Flush(flow->link);
}

}  // namespace arctic::relay
