#include "lines.h"

namespace arctic::relay {
namespace {

// Named this often, this soon after the time before, a socket is no longer waited for.
constexpr int kBusy = 16;
constexpr int64_t kSoonUs = 700, kLeastPauseUs = 500;
constexpr int64_t kReviewEveryUs = 200'000;
// TCP and the tunnel probe a resting standby. Its association is only asked so seldom, to end one whose peer has left.
constexpr int64_t kRestingTurns = 120;
// An accepted conversation that brings no OPEN.
constexpr int64_t kOpenWithinUs = 10'000'000;
// Anybody can repeat a HELLO, and faster than its thread reads them.
constexpr size_t kMaxForwarded = 1024;

std::optional<UdpName> AddressOf(const Path& path) {
  if (!path.address) return std::nullopt;
  sockaddr_storage storage;
  ToSockaddr(*path.address, path.port, &storage);
  UdpName name;
  memcpy(&name, &storage, sizeof name);
  return name;
}

}  // namespace

void Lines::Listen(kcp::Listeners* listeners) {
  if (endpoint_ != nullptr) return;
  kcp::Owner* owner = this;
  endpoint_ = std::make_unique<kcp::Endpoint>(thread_.index(), thread_.count(), thread_.timers(), &thread_.now(), owner);
  kcp::Settings settings;
  settings.rekey_datagrams = thread_.limits().rekey_frames;
  settings.rekey_after = Micros(thread_.limits().rekey_after);
  settings.ping_every = Micros(thread_.limits().ping_every) / 3;
  settings.silence = Micros(thread_.limits().user_timeout) / 3;
  settings.most_streams = thread_.limits().most_flows;
  settings.suite = thread_.limits().suite;
  endpoint_->Configure(settings, Micros(thread_.limits().handshake_timeout), thread_.limits().most_handshakes);
  endpoint_->Listen(listeners, [this](int fd, bool watched) { Watch(fd, watched); });
  Want();
}

void Lines::Watch(int fd, bool watched) {
  std::unique_ptr<DatagramSocket>& socket = datagram_sockets_[fd];
  if (watched) {
    socket = std::make_unique<DatagramSocket>();
    socket->fd = fd;
    return thread_.Watch(socket.get());
  }
  socket->look.Cancel();
  thread_.Unwatch(socket.get());
  thread_.Bury(socket.release());
  datagram_sockets_.erase(fd);
}

// On a long path a flood of datagrams is taken once a millisecond: to be woken for each costs more than all the work they make.
void Lines::OnDatagrams(DatagramSocket* socket) {
  const kcp::Endpoint::Taken taken = endpoint_->Read(socket->fd);
  if (socket->dead) return;
  if (taken.more) {
    thread_.Queue(socket);
    return;
  }
  if (socket->paused) {
    Pause(socket, taken.datagrams > 0 ? taken.patience_us : 0);
    return;
  }
  socket->busy = thread_.now() - socket->named_at < kSoonUs ? socket->busy + 1 : 0;
  socket->named_at = thread_.now();
  if (socket->busy >= kBusy) Pause(socket, taken.patience_us);
}

void Lines::Forward(size_t thread, kcp::Misdirected datagram) { mail_.Send(thread, std::move(datagram), kMaxForwarded); }

void Lines::OnForwarded(kcp::Misdirected datagram) {
  if (endpoint_ != nullptr) endpoint_->Take(std::move(datagram));
}

// 0 watches it again.
void Lines::Pause(DatagramSocket* socket, int64_t us) {
  const bool pause = us >= kLeastPauseUs;
  if (pause != socket->paused) {
    if (pause) {
      thread_.Unwatch(socket);
    } else {
      thread_.Watch(socket);
    }
    socket->paused = pause;
    socket->busy = 0;
  }
  if (pause) thread_.After(&socket->look, us, [this, socket] { OnDatagrams(socket); });
}

// Lines to the peers of services that go over KCP from here.
void Lines::Want() {
  if (endpoint_ == nullptr) return;
  for (auto& [id, peer] : directory_.peers()) {
    if (!IsHome(peer.get())) continue;
    bool wanted = false, probed = false;
    for (const auto& [name, state] : directory_.entries()) {
      const Service& service = *state->config;
      if (!peer->configured || !service.HasExit(id)) continue;
      wanted = wanted || service.kcp || service.probed;
      probed = probed || service.probed;
    }
    for (const auto& [number, path] : peer->paths) {
      if (!wanted || !path.configured) continue;
      // To measure the loss of a standby would cost metered bytes.
      endpoint_->Want(path.id, AddressOf(path), peer->current, probed && !path.standby, path.kcp);
      thread_.counters().Line(path::NameOf(id, number));
    }
    for (const auto& [number, path] : peer->paths) {
      if (wanted && path.configured) continue;
      endpoint_->Unwant(path.id);
      thread_.counters().ForgetLine(path::NameOf(id, number));
    }
  }
  endpoint_->Reroute();
  if (!reviewing_.armed()) Review();
}

void Lines::Renew(const Peer* peer) {
  if (endpoint_ != nullptr) endpoint_->Renew(peer->id, peer->current);
}

void Lines::Retire(const relay::Retire& retire, const std::shared_ptr<Session>& session) {
  if (endpoint_ != nullptr && session != nullptr) endpoint_->Retire(session);
  if (endpoint_ != nullptr && retire.removed) endpoint_->Remove(retire.peer);
}

kcp::Route Lines::RouteOf(const path::Id& id) {
  const Path* path = directory_.PathOf(id);
  return {path->mark, path->standby, path->ledger};
}

// Active paths come first. Any line of a bundle leads to all its paths.
kcp::Line* Lines::LineTo(const Peer* peer, const Flow* flow) {
  for (const Path* path : peer->configured_paths) {
    kcp::Line* line = endpoint_ == nullptr ? nullptr : endpoint_->UpTo(path->id);
    if (line != nullptr) path->kcp->OnUnansweredFor(line->association->UnansweredFor(thread_.now()));
  }
  for (const bool standby : {false, true}) {
    for (const Path* path : peer->configured_paths) {
      if (endpoint_ == nullptr || path->standby != standby || path->kcp->phase() != path::Phase::kUp) continue;
      if (kcp::Line* line = endpoint_->UpTo(path->id)) return standby && (flow->avoids_standby() || IsMetered(peer)) ? nullptr : line;
    }
  }
  return nullptr;
}

bool Lines::IsMetered(const Peer* peer) const {
  bool has_standby = false;
  for (const Path* path : peer->configured_paths) {
    if (!path->standby && path->kcp->phase() != path::Phase::kDown) return false;
    has_standby = has_standby || path->standby;
  }
  return has_standby && peer->BestRank(thread_.now()) == path::Rank::kWorks;
}

// The home hears of a switch by itself, but it may sleep through the other reasons. The first thread never does.
void Lines::Hurry(const Path* path, bool at_once) {
  if (endpoint_ == nullptr) return;
  if (IsHome(path->peer)) return endpoint_->Hurry(path->id, at_once);
  if (thread_.first() && !at_once) mail_.Send(path->peer->home, LineWanted{path->id, std::nullopt});
}

void Lines::Knock(const Path* path, uint64_t token) {
  if (!IsHome(path->peer)) return mail_.Send(path->peer->home, LineWanted{path->id, token});
  if (endpoint_ != nullptr && path->address) endpoint_->Knock(path->id, *AddressOf(*path), token);
}

void Lines::OnWanted(const LineWanted& wanted) {
  const Path* path = directory_.PathOf(wanted.path);
  wanted.token ? Knock(path, *wanted.token) : Hurry(path);
}

Link* Lines::Open(const Peer* peer, const Flow* flow) {
  kcp::Line* line = LineTo(peer, flow);
  if (line == nullptr) return nullptr;
  kcp::Stream* stream = line->association->bundle().Open();
  return stream == nullptr ? nullptr : links_.OpenStream(endpoint_.get(), line, stream, true);
}

void Lines::Flush() {
  if (endpoint_ == nullptr) return;
  endpoint_->Flush();
  const uint64_t streams = endpoint_->streams();
  if (streams != streams_) thread_.counters().streams += streams - std::exchange(streams_, streams);
}

std::shared_ptr<Session> Lines::FindSession(const SessionId& id, bool ask) {
  std::shared_ptr<Session> session = directory_.FindSession(id);
  if (session == nullptr && ask) thread_.Emit("session", {{"id", Hex(id)}});
  return session;
}

bool Lines::AllowsHello(const path::Id& id, bool failing) {
  path::Rest& rest = *directory_.PathOf(id)->rest;
  if (!rest.Allows(path::Rest::kHello, thread_.now(), failing)) return false;
  rest.OnDial(path::Rest::kHello, thread_.now());
  rest.Charge(thread_.now(), path::Rest::kHellos);
  return true;
}

void Lines::OnLineUp(const path::Id& id) {
  directory_.PathOf(id)->rest->Charge(thread_.now(), path::Rest::kAssociation);
  Review();
  on_up_(directory_.PeerOf(id.peer));
}

void Lines::OnStreams(kcp::Line* line) {
  kcp::Bundle& bundle = line->association->bundle();
  const auto take = [line](std::vector<kcp::Stream*>* list) -> kcp::Stream* {
    if (line->gone || list->empty()) return nullptr;
    kcp::Stream* stream = list->back();
    list->pop_back();
    return stream;
  };
  while (kcp::Stream* stream = take(&bundle.opened)) {
    Link* link = links_.OpenStream(endpoint_.get(), line, stream, false);
    thread_.After(&link->timer, kOpenWithinUs, [this, link] { links_.Close(link, "a conversation without OPEN"); });
  }
  while (kcp::Stream* stream = take(&bundle.readable)) {
    stream->told_readable = false;
    if (stream->owner != nullptr) links_.Read(static_cast<Link*>(stream->owner));
  }
  while (kcp::Stream* stream = take(&bundle.writable)) {
    if (stream->owner == nullptr) continue;
    auto* link = static_cast<Link*>(stream->owner);
    link->writable = true;
    if (link->flow != nullptr) flows_.Read(link->flow);
  }
  while (kcp::Stream* stream = take(&bundle.killed)) {
    if (stream->owner != nullptr) links_.Close(static_cast<Link*>(stream->owner), "the peer has given up the flow");
  }
}

void Lines::OnLineDown(kcp::Line* line, const char* reason) {
  const kcp::Bundle& bundle = line->association->bundle();
  if (bundle.lanes.lead() != nullptr) return;
  size_t lost = 0;
  for (Link* link : links_.Snapshot()) {
    if (link->dead || link->bundle != &bundle) continue;
    if (link->tail == nullptr && (link->flow == nullptr || !link->flow->resumable())) lost += 1;
    links_.Close(link, nullptr);
  }
  if (reason != nullptr) thread_.Emit(lost > 0 ? "lost" : "idle", {{"peer", line->session->peer}, {"reason", reason}});
}

void Lines::Review() {
  if (endpoint_ == nullptr) return;
  thread_.AfterUnlessIdle(&reviewing_, kReviewEveryUs, [this] { Review(); });
  has_doubts_ = false;
  for (const auto& [id, peer] : directory_.peers()) {
    if (!IsHome(peer.get())) continue;
    for (const Path* path : peer->configured_paths) {
      if (const kcp::Line* line = endpoint_->UpTo(path->id)) {
        Count(path, *line);
        Judge(path->kcp, *line);
      }
      // TCP has probably failed there too, and its own PINGs at rest would find out late.
      if (path->kcp->phase() == path::Phase::kSuspect && path->tcp->rivalled) path->tcp->watched.Note(thread_.now());
    }
    const path::Phase phase = peer->KcpPhase();
    if (std::exchange(peer->told_kcp, phase) != phase) thread_.Emit("kcp", {{"peer", id}, {"state", NameOf(phase)}});
  }
  if (directory_.has_uplinks()) CountPaths();
  endpoint_->Trim();
}

void Lines::Judge(path::Transport* state, const kcp::Line& line) {
  const int64_t now = thread_.now(), unanswered = line.association->UnansweredFor(now);
  if (!path::Kcp::Doubts(unanswered)) return state->OnAnswer();
  has_doubts_ = true;
  state->OnSilence();
  state->OnFault(now - unanswered, now, kcp::Ports::CauseOf(line.socket, line.error));
}

void Lines::CountPaths() {
  struct Seen {
    const kcp::Line* best = nullptr;
    bool carries = false;
  };
  std::map<const Path*, Seen> paths;
  for (kcp::Line* line : endpoint_->LinesOf([](const kcp::Line& one) { return one.confirmed && one.number != 0; })) {
    kcp::Association& association = *line->association;
    const Path* path = directory_.PathOf({line->session->peer, line->number});
    const int64_t rest_us = path->rest->rests(thread_.now()) ? kRestingTurns * path->rest->period() : 0;
    if (std::exchange(association.rest_us, rest_us) != rest_us) endpoint_->Touch(association.bundle());
    DatagramCounters& counters = path->counters->datagrams;
    counters.proven.Note(association.heard_at);
    counters.sent += association.totals().sent_bytes - std::exchange(line->counted_sent, association.totals().sent_bytes);
    counters.received += association.totals().received_bytes - std::exchange(line->counted_received, association.totals().received_bytes);
    counters.rtt_us = static_cast<uint64_t>(association.srtt);
    if (thread_.now() - association.heard_at <= (thread_.idle() ? path::kSecond : kReviewEveryUs)) {
      const UdpName name = UdpName::Of(line->path.remote);
      sockaddr_storage remote{};
      memcpy(&remote, &name, sizeof name);
      thread_.counters().SetRemote(path->counters.get(), RemoteText(remote));
    }
    Seen& seen = paths[path];
    const bool answers = !path::Kcp::Doubts(association.UnansweredFor(thread_.now()));
    const kcp::Bundle& bundle = association.bundle();
    if (seen.best == nullptr || answers) seen.best = line;
    // A standby alone in its bundle may have none of the flows.
    const bool needed = !path->standby || bundle.lanes.several() || bundle.streams() > 0;
    seen.carries = seen.carries || (answers && needed && bundle.lanes.Carries(association));
  }
  for (const auto& [id, peer] : directory_.peers()) {
    if (!IsHome(peer.get())) continue;
    for (const auto& [number, path] : peer->paths) {
      DatagramCounters& counters = path.counters->datagrams;
      const Seen& seen = paths[&path];
      seen.best == nullptr ? counters.state.Forget() : Judge(&counters.state, *seen.best);
      counters.carries = seen.carries;
    }
  }
}

void Lines::Count(const Path* path, const kcp::Line& line) {
  const kcp::Association& association = *line.association;
  const std::optional<double> loss_there = association.allowance().own_loss;
  const kcp::Totals& totals = association.totals();
  LineCounters& counters = *thread_.counters().Line(path::NameOf(path->id.peer, path->id.number));
  counters.rtt_us = path->counters->datagrams.rtt_us = static_cast<uint64_t>(association.srtt);
  // Loss on the way here includes congestion, unless the peer has told the two apart.
  const line::View here = path->ledger->Incoming();
  const double loss_here = (here.flags & line::View::kLossKnown) != 0 ? here.own_loss_ppm / 1e6 : association.loss_here();
  counters.loss_ppm = static_cast<uint64_t>(std::max(loss_there.value_or(0), loss_here) * 1e6);
  counters.samples = loss_there ? std::max(totals.sent, line::kLossSamples) : 0;
  counters.streams = association.bundle().streams();
  counters.bandwidth = path->ledger->Outgoing(thread_.now()).bytes_per_second * 8;
  counters.parity = association.parity();
  counters.sent = totals.sent;
  counters.sent_bytes = totals.sent_bytes;
  counters.received = totals.received;
  counters.received_bytes = totals.received_bytes;
  counters.missing = totals.missing;
  counters.recovered = totals.recovered;
  counters.repeated = totals.repeated;
  counters.repeated_bytes = totals.repeated_bytes;
  counters.remote_port = ntohs(line.path.remote.sin6_port);
}

}  // namespace arctic::relay
