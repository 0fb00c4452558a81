#include "lines.h"

namespace arctic::relay {
namespace {

// Named this often, this soon after the time before, a socket is no longer waited for.
constexpr int kBusy = 16;
constexpr int64_t kSoonUs = 700, kLeastPauseUs = 500;
constexpr int64_t kReviewEveryUs = 200'000;
// An accepted conversation that brings no OPEN.
constexpr int64_t kOpenWithinUs = 10'000'000;

}  // namespace

void Lines::Listen(const ListenDatagrams& listen) {
  if (!thread_.first() || endpoint_ != nullptr) return;
  kcp::Owner* owner = this;
  endpoint_ = std::make_unique<kcp::Endpoint>(thread_.timers(), &thread_.now(), owner);
  kcp::Settings settings;
  settings.rekey_datagrams = thread_.limits().rekey_frames;
  settings.rekey_after = Micros(thread_.limits().rekey_after);
  settings.ping_every = Micros(thread_.limits().ping_every) / 3;
  settings.silence = Micros(thread_.limits().user_timeout) / 3;
  settings.most_streams = thread_.limits().most_flows;
  settings.suite = thread_.limits().suite;
  endpoint_->Configure(settings, Micros(thread_.limits().handshake_timeout), thread_.limits().most_handshakes);
  const int error = endpoint_->Listen(listen.port, static_cast<int>(thread_.limits().own_mark), [this](int fd) {
    datagram_sockets_.push_back(std::make_unique<DatagramSocket>());
    datagram_sockets_.back()->fd = fd;
    thread_.Watch(datagram_sockets_.back().get());
  });
  if (error != 0) thread_.Emit("datagrams", {{"port", listen.port}, {"error", error}});
  Want();
}

// On a long path a flood of datagrams is taken once a millisecond: to be woken for each costs more than all the work they make.
void Lines::OnDatagrams(DatagramSocket* socket) {
  const kcp::Endpoint::Taken taken = endpoint_->Read(socket->fd);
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
    bool wanted = false, probed = false;
    for (const auto& [name, state] : directory_.entries()) {
      const Service& service = *state->config;
      if (!peer->configured || !service.HasExit(id)) continue;
      wanted = wanted || service.kcp || service.probed;
      probed = probed || service.probed;
    }
    if (!wanted) {
      endpoint_->Unwant(id);
      thread_.counters().ForgetLine(id);
      continue;
    }
    sockaddr_storage to;
    const socklen_t length = ToSockaddr(peer->path.address, peer->path.port, &to);
    endpoint_->Want(id, to, length, peer->current, probed, peer->path.kcp);
    thread_.counters().Line(id);
  }
  if (!reviewing_.armed()) Review();
}

void Lines::Renew(const Peer* peer) {
  if (endpoint_ != nullptr) endpoint_->Renew(peer->id, peer->current);
}

void Lines::Retire(const relay::Retire& retire, const std::shared_ptr<Session>& session) {
  if (endpoint_ != nullptr && session != nullptr) endpoint_->Retire(session);
  if (endpoint_ != nullptr && retire.removed) endpoint_->Remove(retire.peer);
}

kcp::Line* Lines::LineTo(const Peer* peer) {
  kcp::Line* line = endpoint_ == nullptr ? nullptr : endpoint_->UpTo(peer->id);
  if (line != nullptr) peer->path.kcp->OnUnansweredFor(line->association->UnansweredFor(thread_.now()));
  return peer->path.kcp->phase() == path::Phase::kUp ? line : nullptr;
}

void Lines::Hurry(const Peer* peer, bool at_once) {
  if (endpoint_ != nullptr) endpoint_->Hurry(peer->id, at_once);
}

void Lines::Knock(const Peer* peer, uint64_t token) {
  sockaddr_storage to;
  const socklen_t length = ToSockaddr(peer->path.address, peer->path.port, &to);
  if (endpoint_ != nullptr) endpoint_->Knock(to, length, token);
}

Link* Lines::Open(const Peer* peer) {
  kcp::Line* line = LineTo(peer);
  if (line == nullptr) return nullptr;
  kcp::Stream* stream = line->association->Open();
  return stream == nullptr ? nullptr : links_.OpenStream(endpoint_.get(), line, stream, true);
}

void Lines::Flush() {
  if (endpoint_ == nullptr) return;
  endpoint_->Flush();
  if (thread_.counters().streams != endpoint_->streams()) thread_.counters().streams = endpoint_->streams();
}

std::shared_ptr<Session> Lines::FindSession(const SessionId& id, bool ask) {
  std::shared_ptr<Session> session = directory_.FindSession(id);
  if (session == nullptr && ask) thread_.Emit("session", {{"id", Hex(id)}});
  return session;
}

void Lines::OnLineUp(const std::string& peer) {
  Review();
  on_up_(directory_.PeerOf(peer));
}

void Lines::OnStreams(kcp::Line* line) {
  kcp::Association& association = *line->association;
  const auto take = [line](std::vector<kcp::Stream*>* list) -> kcp::Stream* {
    if (line->gone || list->empty()) return nullptr;
    kcp::Stream* stream = list->back();
    list->pop_back();
    return stream;
  };
  while (kcp::Stream* stream = take(&association.opened)) {
    Link* link = links_.OpenStream(endpoint_.get(), line, stream, false);
    thread_.After(&link->timer, kOpenWithinUs, [this, link] { links_.Close(link, "a conversation without OPEN"); });
  }
  while (kcp::Stream* stream = take(&association.readable)) {
    stream->told_readable = false;
    if (stream->owner != nullptr) links_.Read(static_cast<Link*>(stream->owner));
  }
  while (kcp::Stream* stream = take(&association.writable)) {
    if (stream->owner == nullptr) continue;
    auto* link = static_cast<Link*>(stream->owner);
    link->writable = true;
    if (link->flow != nullptr) flows_.Read(link->flow);
  }
  while (kcp::Stream* stream = take(&association.killed)) {
    if (stream->owner != nullptr) links_.Close(static_cast<Link*>(stream->owner), "the peer has given up the flow");
  }
}

void Lines::OnLineDown(kcp::Line* line, const char* reason) {
  size_t lost = 0;
  for (Link* link : links_.Snapshot()) {
    if (link->dead || link->line != line) continue;
    if (link->tail == nullptr && (link->flow == nullptr || !link->flow->resumable())) lost += 1;
    links_.Close(link, nullptr);
  }
  if (reason != nullptr) thread_.Emit(lost > 0 ? "lost" : "idle", {{"peer", line->session->peer}, {"reason", reason}});
}

void Lines::Review() {
  thread_.After(&reviewing_, kReviewEveryUs, [this] { Review(); });
  for (const auto& [id, peer] : directory_.peers()) {
    path::Kcp& state = *peer->path.kcp;
    if (const kcp::Line* line = endpoint_->UpTo(id)) {
      Count(peer.get(), *line->association);
      state.OnUnansweredFor(line->association->UnansweredFor(thread_.now()));
    }
    if (state.TakeChange()) thread_.Emit("kcp", {{"peer", id}, {"state", NameOf(state.phase())}});
  }
}

void Lines::Count(const Peer* peer, const kcp::Association& association) {
  const std::optional<double> loss_there = association.allowance().own_loss;
  const kcp::Totals& totals = association.totals();
  LineCounters& counters = *thread_.counters().Line(peer->id);
  counters.rtt_us = static_cast<uint64_t>(association.smoothed_rtt());
  // Loss on the way here includes congestion, unless the peer has told the two apart.
  const line::View here = peer->path.ledger->Incoming();
  const double loss_here = (here.flags & line::View::kLossKnown) != 0 ? here.own_loss_ppm / 1e6 : association.loss_here();
  counters.loss_ppm = static_cast<uint64_t>(std::max(loss_there.value_or(0), loss_here) * 1e6);
  counters.samples = loss_there ? std::max(totals.sent, line::kLossSamples) : 0;
  counters.streams = association.streams();
  counters.bandwidth = peer->path.ledger->Outgoing(thread_.now()).bytes_per_second * 8;
  counters.parity = association.parity();
  counters.sent = totals.sent;
  counters.sent_bytes = totals.sent_bytes;
  counters.received = totals.received;
  counters.received_bytes = totals.received_bytes;
  counters.missing = totals.missing;
  counters.recovered = totals.recovered;
  counters.repeated = totals.repeated;
  counters.repeated_bytes = totals.repeated_bytes;
}

}  // namespace arctic::relay
