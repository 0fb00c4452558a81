#include "exit.h"

#include <errno.h>

namespace arctic::relay {
namespace {

// The entry uses a new route at once, and the exit learns it by gossip, so some connections arrive before their route.
constexpr int64_t kEarlyUs = 1000 * 1000;
// Of one peer: each may hold an input buffer.
constexpr size_t kMostEarly = 256;
constexpr int64_t kOpenedUs = 2000, kOpenedCrowdedUs = 10 * 1000;
// For TypeScript to read the host's firewall.
constexpr int64_t kOwnVerdictUs = 5000 * 1000;
// While the client's SYN still waits at the entry, a missing trial only sends it through the tunnel, so the wait is short.
constexpr int64_t kLateTrialUs = 16 * 1000, kFirstCheckUs = 250;
// Otherwise the client may be connected already. Its trial is repeated as it would repeat its SYN, and then it is reset.
constexpr int64_t kLostTrialUs = 20 * 1000 * 1000;
// Lets the guard tell a dial to a server from a link to a peer (`MARK.dial` of src/rules/state.ts).
constexpr uint32_t kDialBit = 0x2000;

// A dial that may be led back to the entry loses so much of its TTL in each round. It ends in the fourth.
constexpr int kUsualTtl = 64, kTtlOfRound = 12, kLeastTtl = 25;

std::string Ends(const Address& from, uint16_t from_port, const Open& open, bool transparent = false) {
  return Dials::Key(from, from_port, open.destination, open.destination_port, transparent);
}

// The error that a dial would get from the routing tables, or 0. Connecting a datagram socket sends nothing.
int RoutingError(const Open& open, uint32_t mark) {
  sockaddr_storage to;
  const socklen_t length = ToSockaddr(open.destination, open.destination_port, &to);
  const Descriptor probe(socket(to.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  SetInt(probe.fd(), SOL_SOCKET, SO_MARK, static_cast<int>(mark));
  if (connect(probe.fd(), reinterpret_cast<sockaddr*>(&to), length) == 0) return 0;
  return errno == ENETUNREACH || errno == EHOSTUNREACH ? errno : 0;
}

// Whether a whole frame of DATA has come behind the one just taken.
bool DataFollows(const Link* link) {
  Header header;
  const size_t have = link->end - link->begin;
  if (link->stream != nullptr || have < kHeaderLength || !DecodeHeader(link->in.get() + link->begin, &header)) return false;
  return header.type == FrameType::kData && have >= kHeaderLength + header.length + kTagLength;
}

}  // namespace

bool Exit::HandleOpen(Link* link, const uint8_t* payload, size_t length) {
  Open open;
  if (!DecodeOpen(payload, length, &open) || open.flow != link->number + 1) return false;
  if (open.id != 0 && open.IsLineTest()) return false;
  link->number = open.flow;
  link->trial = {};
  if (ServeOpen(link, &open)) return true;
  const bool allowed = Allowed(link, open);
  if (!capacity_.AdmitEarly(link->peer->id, allowed ? thread_.limits().most_peer_flows : kMostEarly)) {
    RefuseOpen(link, open);
    return true;
  }
  link->early = std::make_unique<Open>(std::move(open));
  early_.insert(link);
  if (link->trial.serial == 0) RefuseEarlyAfter(link, allowed ? kOwnVerdictUs : kEarlyUs);
  return true;
}

void Exit::RefuseEarlyAfter(Link* link, int64_t wait_us) {
  thread_.After(&link->timer, wait_us, [this, link] {
    RefuseOpen(link, *TakeEarly(link));
    thread_.Queue(link);
  });
}

std::unique_ptr<Open> Exit::TakeEarly(Link* link) {
  if (early_.erase(link) > 0) capacity_.EndEarly(link->peer->id);
  return std::move(link->early);
}

void Exit::ServeEarly() {
  for (Link* link : LinkSet(early_)) ServeEarly(link);
}

void Exit::ServeEarly(Link* link) {
  if (link->dead || link->early == nullptr || !ServeOpen(link, link->early.get())) return;
  TakeEarly(link);
  thread_.Queue(link);
}

std::optional<bool> Exit::PassesTrial(Link* link, const Open& open) {
  Link::Trial& trial = link->trial;
  const int64_t now = thread_.now();
  if (trial.serial == 0) trial.begun_at = now;
  Trials::Outcome outcome = trial.serial == 0 ? Trials::Outcome::kMissing : trials_.Check(trial.serial, open);
  if (outcome == Trials::Outcome::kMissing && now >= trial.repeat_at) {
    trial.serial = trials_.Send(link->session->peer, open, trial.serial);
    // The repeats of a burst are spread over a second, or a rate limit would drop them together again.
    trial.repeat_at = now + kRepeatTrialUs + trial.serial * 618ll % 1000 * 1000;
    outcome = trials_.Check(trial.serial, open);
  }
  if (outcome != Trials::Outcome::kMissing) return outcome == Trials::Outcome::kPassed;
  const int64_t waited = now - trial.begun_at;
  if (waited >= (open.may_spill ? kLateTrialUs : kLostTrialUs)) return false;
  thread_.After(&link->timer, std::min({std::max(waited, kFirstCheckUs), kRepeatTrialUs / 4, trial.repeat_at - now}),
                [this, link] {
                  // Its route may be gone by now.
                  RefuseEarlyAfter(link, kOwnVerdictUs);
                  ServeEarly(link);
                });
  return std::nullopt;
}

void Exit::RefuseOpen(Link* link, const Open& open) {
  const std::string& peer = link->session->peer;
  const std::shared_ptr<ServiceState> state = directory_.Find(Side::kExit, open.service);
  thread_.counters().refused_flows += 1;
  if (state != nullptr && state->config->peer == peer) state->counters->refused += 1;
  thread_.Emit(
      "refused",
      {{"peer", peer}, {"service", open.service}, {"destination", DestinationText(open)}, {"source", AddressText(open.source)}});
  Refuse(link, EACCES);
}

// Whether a service and route of this peer allow it.
bool Exit::Allowed(const Link* link, const Open& open) const {
  const std::shared_ptr<ServiceState> state = directory_.Find(Side::kExit, open.service);
  if (state == nullptr) return false;
  if (open.IsLineTest()) return state->config->peer == link->session->peer;
  return state->config->Allows(link->session->peer, open) && rules_.Allows(open);
}

bool Exit::HasDialed(int fd, const std::string& peer) const {
  sockaddr_storage remote, local;
  socklen_t remote_length = sizeof remote, local_length = sizeof local;
  if (getpeername(fd, reinterpret_cast<sockaddr*>(&remote), &remote_length) < 0) return false;
  if (getsockname(fd, reinterpret_cast<sockaddr*>(&local), &local_length) < 0) return false;
  Address from, to;
  uint16_t from_port = 0, to_port = 0;
  FromSockaddr(remote, &from, &from_port);
  FromSockaddr(local, &to, &to_port);
  const std::optional<Dials::Client> client = dialed_.Find(from, from_port, to, to_port);
  const std::shared_ptr<ServiceState> state = client ? directory_.Find(Side::kExit, client->service) : nullptr;
  return state != nullptr && state->config->peer == peer;
}

void Exit::Set(const SetRules& change) {
  rules_.Set(change);
  settling_ = change.settling;
  ServeEarly();
}

const char* Exit::LoopOf(const Open& open, const Ruling& ruling) {
  // With source and target in the wrong order, the way to the destination leads from here through the source, which captures our
  // own connection and sends it back. Dialed again it would come again, thousands of times for one client.
  if (dialed_.Has(Ends(open.source, open.source_port, open))) return "swapped";
  // The same behind a NAT, which hides our address.
  if (open.way.ttl != 0 && open.way.ttl < kLeastTtl) return "translated";
  return ruling.onward != 0 && open.way.hubs >= kMostHubs ? "hubs" : nullptr;
}

// False while it has to wait: for a route that allows it, for the tunnel's rules, for the verdict of this host, or for its trial.
bool Exit::ServeOpen(Link* link, Open* given) {
  if (!Allowed(link, *given)) return false;
  if (given->IsLineTest()) {
    ServeTest(link, std::move(*given));
    return true;
  }
  if (const AccessRule* rule = access_.policy->Denial(link->session->peer, given->source, *given)) {
    link->timer.Cancel();
    thread_.Emit("denied", {{"counter", rule->counter},
                            {"source", AddressText(given->source)},
                            {"destination", AddressText(given->destination)},
                            {"port", given->destination_port}});
    Refuse(link, EACCES);
    return true;
  }
  if (settling_) return false;
  const std::optional<Ruling> verdict = own_host_.Verdict(*given, rules_.MatchesOwnRoute(*given), thread_.now());
  if (!verdict) return false;
  link->timer.Cancel();
  Open& open = *given;
  const std::shared_ptr<ServiceState> state = directory_.Find(Side::kExit, open.service);
  if (verdict->error != 0) {
    state->counters->refused += 1;
    Refuse(link, verdict->error);
    return true;
  }
  if (const char* loop = LoopOf(open, *verdict)) {
    state->counters->refused += 1;
    thread_.Emit("looped", {{"peer", link->session->peer},
                            {"service", state->config->id},
                            {"destination", AddressText(open.destination)},
                            {"loop", loop}});
    Refuse(link, ELOOP);
    return true;
  }
  const std::shared_ptr<ServiceState> next = verdict->onward == 0 ? nullptr : directory_.FindByMark(verdict->onward);
  const bool has_tunnel = next == nullptr || directory_.MaySpill(*next);
  open.may_spill = open.may_spill && has_tunnel;
  const bool crowded = has_tunnel && capacity_.IsCrowded(*state, Side::kExit);
  if (crowded && open.may_spill) {
    Refuse(link, kCrowdedError);
    return true;
  }
  // The client's own SYN then takes the tunnel, and gets the firewall's answer.
  const bool filtered = state->config->filtered && own_host_.Forwards(open.destination, thread_.now());
  const bool inspected = filtered && state->config->inspected;
  const std::optional<bool> passes = inspected && open.may_spill ? false : filtered ? PassesTrial(link, open) : true;
  // A trial that has no route is a failed connection, and not a verdict of the firewall.
  const bool is_lost = passes != true && link->trial.serial != 0 && thread_.now() - link->trial.begun_at >= kLateTrialUs;
  if (const int error = is_lost && next == nullptr ? RoutingError(open, thread_.limits().own_mark | kDialBit) : 0) {
    state->counters->failed += 1;
    flows_.NoteFailed(*state, open, error, 0);
    Refuse(link, error);
    return true;
  }
  if (!passes) return false;
  if (!*passes) {
    Refuse(link, kTunnelError);
    return true;
  }
  if (!capacity_.AdmitFlow(*state, Side::kExit)) {
    Refuse(link, ENOBUFS);
    return true;
  }
  // A RESUME may have overtaken this OPEN, and has been told that nothing is dialed.
  if (open.id != 0 && !link->peer->roster->Claim(Side::kExit, open.id)) {
    capacity_.EndFlow(*state, Side::kExit);
    Refuse(link, ECONNRESET);
    return true;
  }
  const bool data_follows = verdict->onward == 0 && DataFollows(link);
  uint16_t junction = 0;
  int fd;
  std::unique_lock dialing = dialed_.Begin(thread_.index());
  if (verdict->onward != 0) {
    Junction::Onward onward{verdict->onward, open};
    onward.open.id = 0;
    onward.open.way.hubs += 1;
    fd = junction_.Dial(std::move(onward), thread_.limits().own_mark, &junction);
  } else {
    const int ttl = open.way.ttl == 0 ? 0 : std::min<int>(open.way.ttl, kUsualTtl) - kTtlOfRound;
    fd = dialer_.Dial({open, state->config->transparent, data_follows, thread_.limits().own_mark | kDialBit, ttl}, thread_.now());
  }
  if (fd < 0) {
    link->peer->roster->Remove(Side::kExit, open.id);
    capacity_.EndFlow(*state, Side::kExit);
    state->counters->failed += 1;
    flows_.NoteFailed(*state, open, -fd, 0);
    Refuse(link, -fd);
    return true;
  }
  Flow* flow = flows_.Begin(fd, Side::kExit, this, state);
  flow->junction = junction;
  // An entry that has accepted this connection early must hold its next SYNs, so that the tunnel can take them.
  flow->notes = (crowded || (inspected && has_tunnel) ? kNoteCrowded : 0) | (filtered ? kNoteFiltered : 0);
  if (junction == 0) {
    sockaddr_storage local;
    socklen_t length = sizeof local;
    Address from;
    uint16_t port = 0;
    getsockname(fd, reinterpret_cast<sockaddr*>(&local), &length);
    FromSockaddr(local, &from, &port);
    flow->ends = Ends(from, port, open, state->config->transparent);
    dialed_.Add(flow->ends, open);
  }
  dialing.unlock();
  flow->open = std::move(open);
  flow->local = Local::kConnecting;
  flow->ack_held = data_follows;
  flows_.Join(flow, link);
  flows_.Enlist(flow);
  thread_.Watch(flow);
  flows_.AwaitConnection(flow);
  return true;
}

// Joins the flow with the agent, which decides whether a test may run.
void Exit::ServeTest(Link* link, Open open) {
  link->timer.Cancel();
  const std::shared_ptr<ServiceState> state = directory_.Find(Side::kExit, open.service);
  int ends[2];
  if (!OpenPair(ends)) return Refuse(link, errno);
  Descriptor own(ends[0]);
  const bool handed = thread_.events().AddTestFlow(Descriptor(ends[1]), link->session->peer, open.service);
  if (!handed || !capacity_.AdmitFlow(*state, Side::kExit)) return Refuse(link, ENOBUFS);
  Flow* flow = flows_.Begin(own.Release(), Side::kExit, this, state);
  flow->open = std::move(open);
  // The socket is writable at once, which FinishConnect takes for a connection.
  flow->local = Local::kConnecting;
  flows_.Join(flow, link);
  thread_.Watch(flow);
}

void Exit::Refuse(Link* link, int error) {
  uint8_t payload[kResetLength];
  Store32(payload, link->number);
  Store16(payload + 4, static_cast<uint16_t>(error));
  links_.Append(link, FrameType::kReset, payload, sizeof payload);
  if (link->dead) return;
  link->refusing = true;
  link->discarded = 0;
  thread_.After(&link->timer, kDiscardUs, [this, link] { links_.Close(link, "the peer does not end a flow that was refused"); });
  links_.Flush(link);
}

bool Exit::OnRefusedFrame(Link* link, FrameType type, const uint8_t* payload, size_t length) {
  if (type == FrameType::kData) {
    link->discarded += length;
    return link->discarded <= kMostDiscarded;
  }
  if (type != FrameType::kFinish && type != FrameType::kReset) return false;
  if (Load32(payload) != link->number) return true;
  link->refusing = false;
  link->timer.Cancel();
  links_.Release(link);
  return true;
}

void Exit::FinishConnect(Flow* flow) {
  // A destination that has accepted and then reset is connected: recv gives its data first, and then the error.
  PathSample path;
  if (flow->hangup && !(SamplePath(flow->fd, &path) && path.delivered > 0)) {
    const int error = PendingError(flow->fd);
    flows_.Reset(flow, error == 0 ? ECONNRESET : error);
    return;
  }
  if (flow->open.way.ttl != 0) SetTtl(flow->fd, -1);
  Opened(flow);
}

// The client's first data does not wait for the outcome, so it leaves with the next OPEN.
void Exit::OnJunction(Flow* flow) {
  if (flow->readable || flow->hangup) {
    if (const std::optional<int> outcome = Junction::Outcome(flow->fd, &flow->notes)) {
      if (*outcome != 0) return flows_.Reset(flow, *outcome);
      flow->junction = 0;
      Opened(flow);
      if (!flow->dead && flow->writable && !flow->parked.empty()) flows_.FlushParked(flow);
      return;
    }
  }
  if (!flow->writable) return;
  if (std::exchange(flow->local, Local::kJoining) == Local::kConnecting && flow->link != nullptr) return links_.Read(flow->link);
  if (!flow->parked.empty()) flows_.FlushParked(flow);
}

void Exit::Opened(Flow* flow) {
  flow->local = Local::kOpen;
  flows_.NoteOpened(flow);
  flow->timer.Cancel();
  Link* link = flow->link;
  if (link != nullptr) {
    AppendOpened(link);
    if (flow->link == nullptr) return;
    // The destination often answers at once: OPENED leaves with that, otherwise by itself.
    thread_.After(&flow->timer, kOpenedUs, [this, flow] { SendOpened(flow); });
    links_.Read(link);
  }
  if (!flow->dead) flows_.Read(flow);
  // A client that has sent nothing may be waiting for its SYN-ACK.
  if (!flow->dead && flow->link != nullptr && flow->bytes_out == 0) links_.Flush(flow->link);
}

void Exit::AppendOpened(Link* link) {
  uint8_t payload[kFlowLength + 1];
  Store32(payload, link->number);
  payload[kFlowLength] = link->flow != nullptr ? link->flow->notes : 0;
  links_.Append(link, FrameType::kOpened, payload, payload[kFlowLength] == 0 ? kFlowLength : sizeof payload);
}

// Among many the destination has to find the time first.
void Exit::SendOpened(Flow* flow) {
  if (flow->link == nullptr) return;
  if (thread_.crowded() && thread_.now() - flow->begun_at < kOpenedCrowdedUs) {
    thread_.After(&flow->timer, kOpenedUs, [this, flow] { SendOpened(flow); });
    return;
  }
  links_.Flush(flow->link);
}

void Exit::OnClosing(Flow* flow, int) {
  if (flow->junction != 0) junction_.Forget(std::exchange(flow->junction, 0));
}

void Exit::OnEnded(Flow* flow) {
  if (!flow->ends.empty()) dialed_.Remove(std::exchange(flow->ends, {}));
}

}  // namespace arctic::relay
