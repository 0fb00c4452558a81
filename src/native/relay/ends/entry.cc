#include "entry.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <string.h>

namespace arctic::relay {
namespace {

// Dials for waiting SYNs: at most this many, and a quarter of the flows, because a SYN does not prove its sender.
constexpr size_t kMostHeld = 1024;
// A dialed connection waits this long for its client: the kernel repeats a SYN-ACK after 1 s and 3 s. A later client gets a new dial.
constexpr int64_t kHandshakeUs = 4000 * 1000;
// After an exit has said that it is crowded, new connections take the tunnel for this long.
constexpr int64_t kCrowdedUs = 2000 * 1000;

// The mark that the firewall has written into a SYN's acknowledgement number (src/rules/capture/stamp.ts), or 0.
uint32_t StampOf(const uint8_t* syn, size_t length) {
  constexpr uint32_t kOwnMask = 0xffe00000, kOwn = 0x41e00000;
  if (length < 40) return 0;
  const bool six = syn[0] >> 4 == 6;
  size_t at = six ? 40 : (syn[0] & 15) * 4;
  for (uint8_t next = syn[6]; six && next != IPPROTO_TCP && at + 2 <= length; at += (syn[at + 1] + 1) * 8) next = syn[at];
  uint32_t mark = 0;
  if (at + 12 <= length) memcpy(&mark, syn + at + 8, sizeof mark);
  return (mark & kOwnMask) == kOwn ? mark : 0;
}

}  // namespace

void Entry::Listen(const SharedSyns& listen) {
  admission_ = std::make_unique<Admission>(listen.socket, listen.queue, thread_.index(), &thread_.now(), destinations_);
  if (!thread_.first()) return;
  syns_.fd = listen.socket->fd();
  thread_.Watch(&syns_);
}

void Entry::OnSyns() {
  for (Syn& syn : admission_->queue().Read()) OnSyn(std::move(syn));
  admission_->queue().Flush();
}

void Entry::OnSyn(Syn syn) {
  if (admission_ == nullptr) return;
  const std::shared_ptr<ServiceState> state = directory_.FindByMark(syn.mark);
  if (state == nullptr || (syn.forwarded && state->config->inspected && state->config->has_tunnel)) return admission_->queue().Pass(syn);
  syn.open.service = state->config->id;
  if (const size_t to = ThreadFor(state.get(), syn.open); to != thread_.index()) return mail_.Send(to, std::make_shared<Syn>(std::move(syn)));
  syn.open.may_spill = syn.may_spill = directory_.MaySpill(*state);
  const bool crowded = syn.may_spill && IsCrowded(*state);
  if (crowded) TellCrowded(*state);
  const size_t most_held = std::clamp<size_t>(capacity_.most_service_flows() / 4, 1, kMostHeld);
  if (!admission_->NeedsDial(syn, *state, most_held, crowded)) return;
  if (!capacity_.AdmitFlow(*state, Side::kEntry)) return admission_->queue().Fail(syn, ENOBUFS);
  Flow* flow = flows_.Begin(-1, Side::kEntry, this, state);
  flow->open = syn.open;
  flow->local = Local::kHeld;
  admission_->Hold(syn, *state, flow);
  Lease(flow);
}

bool Entry::IsCrowded(const ServiceState& service) {
  return thread_.now() < service.counters->crowded_until || capacity_.IsCrowded(service, Side::kEntry);
}

void Entry::TellCrowded(const ServiceState& service) {
  if (thread_.now() - service.counters->told_crowded < kCrowdedUs) return;
  service.counters->told_crowded = thread_.now();
  thread_.Emit("crowded", {{"service", service.config->account()}});
}

void Entry::Accept(int fd, const sockaddr_storage& from, uint16_t listen_port) {
  uint32_t mark = MarkOf(fd);
  sockaddr_storage to;
  socklen_t length = sizeof to;
  getsockname(fd, reinterpret_cast<sockaddr*>(&to), &length);
  Open open;
  FromSockaddr(from, &open.source, &open.source_port);
  FromSockaddr(to, &open.destination, &open.destination_port);
  // A client that dials the listener itself would cause a loop.
  const bool looped = open.destination_port == listen_port && own_host_.Has(open.destination);
  // The longest IPv4 and TCP headers, and room for IPv6's extensions. A SYN cookie keeps none.
  uint8_t syn[256];
  length = sizeof syn;
  if (getsockopt(fd, IPPROTO_TCP, TCP_SAVED_SYN, syn, &length) == 0 && length >= 2) {
    open.way.dscp = DscpOf(syn);
    if (mark == 0 && !looped) {
      mark = StampOf(syn, length);
      SetInt(fd, SOL_SOCKET, SO_MARK, static_cast<int>(mark));
    }
  }
  if (!looped) return Take({Descriptor(fd), mark, std::move(open)});
  if (std::optional<Junction::Onward> onward = junction_.Take(open)) return Take({Descriptor(fd), onward->mark, std::move(onward->open)});
  RefuseStray({Descriptor(fd), mark, std::move(open)});
}

void Entry::RefuseStray(Captured captured) {
  thread_.counters().stray_connections += 1;
  thread_.Emit("stray", {{"client", AddressText(captured.open.source)}, {"mark", captured.mark}});
  ResetAndClose(captured.socket.Release());
}

void Entry::OnForwarded(Captured captured) {
  capacity_.RemoveSocket();
  Take(std::move(captured));
}

size_t Entry::ThreadFor(const ServiceState* service, const Open& open) {
  // The first thread may have passed the SYN under a configuration that still waits in this thread's mailbox.
  if (service == nullptr) return kFirstThread;
  if (thread_.count() == 1) return thread_.index();
  if (const std::optional<size_t> holder = destinations_.HolderOf(open)) return *holder;
  const Service& config = *service->config;
  const Peer* peer = directory_.PeerOf(config.peer);
  // A flow that waits for a TCP link may get KCP instead.
  const auto has_link = [this](const Path* path) { return path->counters->idle > 0 && !spreader_.HasBetter(path); };
  const std::vector<Path*>& paths = peer->configured_paths;
  return config.kcp || (config.probed && std::none_of(paths.begin(), paths.end(), has_link)) ? peer->home : thread_.index();
}

void Entry::Take(Captured captured) {
  std::shared_ptr<ServiceState> service = directory_.FindByMark(captured.mark);
  Open& open = captured.open;
  if (service != nullptr) open.service = service->config->id;
  if (const size_t to = ThreadFor(service.get(), open); to != thread_.index() && capacity_.AdmitSocket()) {
    return mail_.Send(to, std::move(captured));
  }
  if (service == nullptr) return RefuseStray(std::move(captured));
  NoteClient(*service, open.source);
  const int fd = captured.socket.Release();
  if (Flow* flow = admission_ == nullptr || open.way.hubs > 0 ? nullptr : admission_->Take(open)) {
    flow->local = Local::kOpen;
    flow->fd = fd;
    flow->readable = flow->writable = true;
    if (flow->connected()) flow->timer.Cancel();
    thread_.Watch(flow);
    thread_.Queue(flow);
    // The server may have spoken first.
    if (flow->link != nullptr) thread_.Queue(flow->link);
    return;
  }
  // Only a flow from the junction has the flag here.
  if (open.may_spill && IsCrowded(*service)) {
    Junction::Report(fd, kCrowdedError);
    return ResetAndClose(fd);
  }
  if (stopped_ || !capacity_.AdmitFlow(*service, Side::kEntry)) {
    if (open.way.hubs > 0) Junction::Report(fd, stopped_ ? ECONNABORTED : ENOBUFS);
    return ResetAndClose(fd);
  }
  Flow* flow = flows_.Begin(fd, Side::kEntry, this, std::move(service));
  flow->open = std::move(open);
  // Tried at once; the first EAGAIN says otherwise.
  flow->readable = flow->writable = true;
  thread_.Watch(flow);
  Lease(flow);
}

void Entry::NoteClient(const ServiceState& service, const Address& source) {
  if (service.counters->has_client || KeyOf(source) == own_source_) return;
  if (own_host_.Has(source)) {
    own_source_ = KeyOf(source);
  } else if (!service.counters->has_client.exchange(true)) {
    thread_.Emit("client", {{"service", service.config->account()}, {"address", AddressText(source)}});
  }
}

// The flow needs the KCP of another thread. A held one cannot leave its Admission, and takes TCP unless only KCP works.
bool Entry::IsAway(const Flow* flow, const Peer* peer) const {
  if (!flow->service->config->kcp || peer->home == thread_.index()) return false;
  return !flow->held() || (peer->KcpPhase() == path::Phase::kUp && peer->TcpPhase() != path::Phase::kUp);
}

void Entry::Exchange() {
  while (!leaving_.empty()) {
    Flow* flow = *leaving_.begin();
    const Peer* peer = PeerOf(flow);
    if (!IsAway(flow, peer)) {
      Lease(flow);
    } else if (flow->held()) {
      // Its client repeats the SYN, which then goes to the right thread.
      flows_.Reset(flow, ECONNABORTED);
    } else if (mail_.Move(MovedFlow{flow, peer->id}, thread_.index(), peer->home, [&] { flows_.Detach(flow); })) {
      leaving_.erase(flow);
    } else {
      // An order that prevents a move also causes another round.
      return;
    }
  }
}

void Entry::Lease(Flow* flow) {
  const Service& service = *flow->service->config;
  Peer* peer = PeerOf(flow);
  if (IsAway(flow, peer)) return void(leaving_.insert(flow));
  leaving_.erase(flow);
  if (Link* link = service.kcp ? lines_.Open(peer, flow) : nullptr) return flows_.Attach(flow, link);
  Path* path = spreader_.Choose(peer, flow);
  const bool is_barred =
      path == nullptr || (service.avoids_standby && path->tcp->phase() == path::Phase::kDown && peer->HasOnlyStandby(thread_.now()));
  if (is_barred && !flow->suspended()) return flows_.Reset(flow, ECONNRESET);
  // Without a path, a suspended flow asks again with each beat.
  if (path != nullptr) pool_.Lease(path, flow);
}

void Entry::Reopen(Flow* flow) {
  if (flow->waiting()) pool_.Withdraw(flow);
  flows_.Unopen(flow);
  Lease(flow);
}

bool Entry::Retry(Flow* flow) {
  // Only OPEN may have left. Data is never sent twice: the destination may have acted on it.
  const bool begun = flow->connected() || flow->bytes_in > 0 || flow->sent != Ended::kNo || flow->received != Ended::kNo;
  if (stopped_ || begun || flow->open.id != 0 || std::exchange(flow->retried, true)) return false;
  Lease(flow);
  return true;
}

void Entry::Redirect(Peer* peer) {
  for (auto& [number, path] : peer->paths) Redirect(&path);
}

void Entry::Redirect(Path* path) {
  Peer* peer = path->peer;
  for (Flow* flow : pool_.Waiting(path)) {
    if (flow->waits_for != path) continue;
    const Service& service = *flow->service->config;
    if ((service.peer != peer->id && !flow->suspended()) || spreader_.HasBetter(path, service.avoids_standby) || IsAway(flow, peer)) {
      pool_.Withdraw(flow);
      Lease(flow);
    } else if (Link* link = service.kcp ? lines_.Open(peer, flow) : nullptr) {
      pool_.Withdraw(flow);
      flows_.Attach(flow, link);
    }
  }
}

void Entry::Stop() {
  stopped_ = true;
  pool_.StopDialing();
  for (Flow* flow : flows_.Snapshot()) {
    if (((flow->waiting() || leaving_.count(flow) > 0) && !flow->suspended()) || flow->held()) flows_.Reset(flow, ECONNABORTED);
  }
  // Other threads may hold the socket a moment longer.
  if (syns_.fd >= 0 && !syns_.dead) thread_.Unwatch(&syns_);
  syns_.dead = true;
  admission_.reset();
}

void Entry::OnOpened(Flow* flow) {
  flow->open.may_spill = false;
  ServiceCounters& counters = *flow->service->counters;
  if ((flow->notes & kNoteCrowded) != 0) {
    counters.crowded_until = thread_.now() + kCrowdedUs;
  } else if (counters.crowded_until != 0 && flow->begun_at >= counters.crowded_until) {
    counters.crowded_until = 0;
  }
  if ((flow->notes & kNoteFiltered) != 0) counters.filtered = true;
  if (flow->open.way.hubs > 0) return Junction::ReportOpened(flow->fd, flow->notes | (IsCrowded(*flow->service) ? kNoteCrowded : 0));
  if (flow->held()) thread_.After(&flow->timer, kHandshakeUs, [this, flow] { flows_.Reset(flow, ECONNRESET); });
  destinations_.Connected(flow->open, *flow->service, flow->begun_at, thread_.now());
  if (admission_ != nullptr) admission_->Connected(flow->open);
}

void Entry::OnClosing(Flow* flow, int error) {
  const Service& service = *flow->service->config;
  if (flow->waiting() && error == ECONNRESET && pool_.WasFullSince(flow->waits_for, flow->begun_at)) error = ENOBUFS;
  if (!flow->connected()) {
    if (error == kCrowdedError && flow->open.may_spill) {
      flow->service->counters->crowded_until = thread_.now() + kCrowdedUs;
      TellCrowded(*flow->service);
    } else if (error == ENOBUFS || error == EMFILE || error == ENFILE) {
      thread_.Emit("exit-full", {{"service", service.id}, {"peer", service.peer}});
    }
    if (error == kTunnelError) flow->service->counters->filtered = true;
    if (error == ELOOP) thread_.Emit("looped", {{"peer", service.peer}, {"service", service.id}, {"destination", AddressText(flow->open.destination)},
                                                {"loop", "reported"}});
    if (flow->open.way.hubs > 0) {
      Junction::Report(flow->fd, error == 0 ? ECONNRESET : error);
    } else if (destinations_.in_use()) {
      destinations_.Failed(flow->open, *flow->service, error, thread_.now());
    } else if (error == ECONNREFUSED || error == EHOSTUNREACH || error == ENETUNREACH) {
      // Without a queue the firewall remembers an RST with this mark, and refuses the client's next SYN.
      SetInt(flow->fd, SOL_SOCKET, SO_MARK, kRefusedMark);
    }
  }
  if (flow->held()) admission_->Release(flow->open, error);
}

void Entry::OnEnded(Flow* flow) {
  if (flow->waiting()) pool_.Withdraw(flow);
  leaving_.erase(flow);
}

}  // namespace arctic::relay
