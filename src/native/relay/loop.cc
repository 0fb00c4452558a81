#include "loop.h"

#include <errno.h>
#include <netinet/tcp.h>

#include "ends/flow_reset.h"
#include "flow/flow_list.h"
#include "flow/handover.h"

namespace arctic::relay {
namespace {

// The timers that follow an order or a lost link run out within this time.
constexpr int64_t kIdleAfterUs = 5 * path::kSecond;
// Between the beats of an idle thread, and of one that also has no link and no peer to review.
constexpr int64_t kIdleBeatUs = path::kSecond, kEmptyBeatUs = 10 * path::kSecond;

}  // namespace

Loop::Loop(size_t index, Shared& shared)
    : shared_(shared),
      thread_(index, shared.counters, shared.events),
      lines_(
          thread_, directory_, links_, flows_, shared.mail, [this](Peer* peer) { entry_.Redirect(peer); },
          [this](const path::Id& path, uint64_t token) { callbacks_.AskForKnock(path, token); }),
      listeners_(thread_, [this](const SharedListener& listener, int fd, const sockaddr_storage& from) {
        if (listener.captured) return entry_.Accept(fd, from, listener.port);
        links_.Accept(fd, from);
      }) {
  mailbox_.fd = shared.mail.fd(index);
  thread_.Watch(&mailbox_);
}

void Loop::Run() {
  while (!quit_) thread_.RunRound(this);
}

void Loop::Finish(ParcelWriter* parcel) {
  listeners_.Close();
  entry_.Stop();
  caller_.Stop();
  flows_.Freeze();
  if (parcel != nullptr) HandOver(thread_, links_, flows_, *parcel);
  links_.Leave();
  for (Link* link : links_.Snapshot()) links_.Close(link, nullptr);
  for (Flow* flow : flows_.Snapshot()) flows_.Reset(flow, ECONNABORTED);
  thread_.DeleteBuried();
  thread_.usage().Commit();
}

void Loop::OnEvents(Pollable* one, uint32_t events) {
  one->Note(events);
  switch (one->kind) {
    case Pollable::Kind::kMail:
      return ReadMail();
    case Pollable::Kind::kListener:
      return listeners_.Accept(static_cast<Listener*>(one));
    case Pollable::Kind::kSyns:
      return entry_.OnSyns();
    case Pollable::Kind::kLink:
      return links_.OnEvents(static_cast<Link*>(one));
    case Pollable::Kind::kDatagrams:
      return lines_.OnDatagrams(static_cast<DatagramSocket*>(one));
    case Pollable::Kind::kFlow: {
      auto* flow = static_cast<Flow*>(one);
      if ((events & EPOLLPRI) != 0) flow->urgent = true;
      if (flow->junction != 0) return exit_.OnJunction(flow);
      if (!flow->connecting()) return flows_.OnEvents(flow, events);
      if (flow->writable) exit_.FinishConnect(flow);
    }
  }
}

void Loop::OnTurn(Pollable* one) {
  if (one->kind == Pollable::Kind::kLink) links_.Read(static_cast<Link*>(one));
  if (one->kind == Pollable::Kind::kFlow) flows_.ReadAndFlush(static_cast<Flow*>(one));
  if (one->kind == Pollable::Kind::kDatagrams) lines_.OnDatagrams(static_cast<DatagramSocket*>(one));
}

// Any event or timer may end the idle time, so the beat looks as soon as a busy thread's would. A thread that only keeps
// associations alive looks while it is awake for them, so that dividing the peers adds no wake-ups.
void Loop::WatchIdleness() {
  if (!thread_.idle() || beat_at_ == thread_.now() || beat_at_ == 0) return;
  if (IsEmpty() && mailed_at_ < beat_at_ && !lines_.has_doubts()) {
    if (thread_.now() - beat_at_ < path::kBeatUs) return;
    Beat();
    return lines_.Flush();
  }
  beat_at_ = 0;
  thread_.After(&beating_, path::kBeatUs, [this] { Beat(); });
}

void Loop::OnRoundEnd() {
  lines_.Flush();
  thread_.usage().Commit();
  // The other threads may be gone.
  if (quit_) return;
  WatchIdleness();
  if (congestion_.TakeBulk()) pacing_.Wake();
  pool_.Exchange();
  entry_.Exchange();
  resumption_.Exchange();
  for (const Balancer::Move& move : balancer_.Plan()) {
    const bool moved = shared_.mail.Move(MovedLink{move.link}, thread_.index(), move.to, [&] { flows_.Detach(move.link); });
    if (!moved) balancer_.Cancel(move);
  }
}

void Loop::Adopt(Link* link) {
  // The sender's round may have begun later than this one, and no time of the link may lie in the future.
  thread_.ReadClock();
  links_.Adopt(link);
  if (link->tail != nullptr) Adopt(link->tail, link->peer);
  if (link->flow != nullptr) {
    Adopt(link->flow, link->peer);
  } else if (link->dialer()) {
    pool_.OnArrived(link);
  }
}

void Loop::Adopt(Flow* flow, Peer* peer) {
  flows_.Adopt(flow, OwnerOf(flow->side), directory_.Find(flow->side, flow->open.service), peer);
}

void Loop::Inherit(Inheritance& inheritance) {
  size_t kept = 0, reset = 0;
  for (Inheritance::Heir& heir : inheritance.heirs()) {
    const StoredFlow& stored = heir.flow;
    const Flow* flow = TakeOver(heir, OwnerOf(stored.side), directory_, shared_.capacity, flows_);
    Roster& roster = *directory_.PeerOf(stored.peer)->roster;
    if (flow == nullptr && stored.side == Side::kExit) roster.StrikeOff(stored.open.id, thread_.now());
    if (flow == nullptr && stored.side == Side::kEntry) roster.Remove(stored.side, stored.open.id);
    if (flow != nullptr && !flow->ends.empty()) shared_.dialed.Add(flow->ends, flow->open);
    if (stored.has_socket) (flow == nullptr || flow->dead ? reset : kept) += 1;
  }
  if (!inheritance.heirs().empty()) inheritance.DismissWitnesses();
  thread_.Emit("adopted", {{"connections", kept}, {"reset", reset}});
}

void Loop::OnDialed(Link* link) {
  if (link->role == Link::Role::kCaller) return caller_.OnDialed(link);
  if (link->role == Link::Role::kProbe) return callbacks_.OnProbed(link);
  if (link->role == Link::Role::kSizer) return sizer_.OnDialed(link);
  if (link->role == Link::Role::kPortProbe) return port_search_.OnDialed(link);
  if (link->role == Link::Role::kCalledFor) return pool_.OnUnasked(link);
  pool_.OnDialed(link);
}

void Loop::OnAccepted(Link* link) {
  if (link->role == Link::Role::kCallee) return callbacks_.OnCallLink(link);
  if (link->role == Link::Role::kTurned) caller_.OnDialed(link);
  resumption_.AskForMissing(link);
}

bool Loop::OnCallFrame(Link* link, FrameType type, const uint8_t* payload) {
  if (type == FrameType::kBye && !link->dialer()) links_.Close(link, nullptr);
  if (type != FrameType::kCall) return link->dead || type == FrameType::kPing || type == FrameType::kPong;
  const Call call{Load16(payload), Load64(payload + 2)};
  if (link->dialer()) {
    caller_.OnCall(link, call);
  } else {
    callbacks_.OnCall(link, call);
  }
  return true;
}

bool Loop::OnFrame(Link* link, FrameType type, const uint8_t* payload, size_t length) {
  if (link->role == Link::Role::kSizer) return sizer_.OnFrame(link, type);
  if (!link->carrier()) return OnCallFrame(link, type, payload);
  if (!Dispatch(link, type, payload, length)) {
    // The peer would send the same on another link.
    if (link->flow != nullptr) link->flow->resume.given_up = true;
    return false;
  }
  if (!link->dead && !link->dialer()) resumption_.AskForMissing(link);
  return true;
}

bool Loop::Dispatch(Link* link, FrameType type, const uint8_t* payload, size_t length) {
  switch (type) {
    case FrameType::kPing:
      return true;
    case FrameType::kLine:
      line_reports_.OnFrame(link, payload);
      return true;
    case FrameType::kAck: {
      Ack ack;
      return DecodeAck(payload, &ack) && flows_.OnAck(link, ack);
    }
    case FrameType::kBye:
      if (link->dialer() || link->flow != nullptr) return false;
      links_.Close(link, nullptr);
      return true;
    case FrameType::kOpen:
    case FrameType::kResume:
      // The entry has acknowledged the tail before, and a conversation has one flow.
      if (link->tail != nullptr) return false;
      if (type == FrameType::kOpen) break;
      [[fallthrough]];
    case FrameType::kMissing:
    case FrameType::kLost:
      return resumption_.OnFrame(link, type, payload);
    case FrameType::kReset:
      if (link->tail == nullptr || Load32(payload) != link->tail->open.flow) break;
      flows_.EndTail(link, true);
      return true;
    default:
      break;
  }
  if (link->flow != nullptr) return flows_.OnFrame(link->flow, type, payload, length);
  if (type == FrameType::kPong) {
    if (link->training > 0) training_.Continue(link);
    return true;
  }
  if (link->refusing) return exit_.OnRefusedFrame(link, type, payload, length);
  if (type == FrameType::kOpen && !link->dialer()) return exit_.HandleOpen(link, payload, length);
  // The RESET of a flow that both sides have finished may still be on its way.
  return type == FrameType::kReset && Load32(payload) == link->number;
}

void Loop::OnClosed(Link* link, Flow* flow, const char* reason) {
  if (link->role == Link::Role::kCaller || link->role == Link::Role::kTurning) return caller_.OnClosed(link);
  if (link->role == Link::Role::kSizer) return sizer_.OnClosed(link);
  if (link->role == Link::Role::kPortProbe) return port_search_.OnClosed(link);
  if (link->role == Link::Role::kTunnel) return;
  if (!link->carrier()) return callbacks_.OnClosed(link);
  // Either end has given the link up. Only the sender can see that its data does not arrive.
  if (flow != nullptr && reason != nullptr && link->bundle == nullptr &&
      (link->watch.stuck_at != 0 || thread_.now() - link->heard_at >= path::kOutageUs)) {
    flow->resume.failed_on = link->path->id.number;
    if (link->sized_here()) link->path->tcp->size.Doubt(link->options.step);
  }
  exit_.TakeEarly(link);
  resumption_.OnClosed(link);
  const bool over_kcp = link->bundle != nullptr, pooled = link->pooled();
  if (pooled) pool_.OnClosed(link, flow != nullptr, reason != nullptr);
  const bool had_tail = link->tail != nullptr;
  flows_.SuspendTail(link);
  if (flow != nullptr && flows_.Suspend(flow, quit_ ? nullptr : reason)) return;
  const bool lost = flow != nullptr && !(pooled && reason != nullptr && entry_.Retry(flow));
  if (reason != nullptr) {
    const char* how = lost || (over_kcp && !had_tail) ? "lost" : link->stage == Link::Stage::kEstablished ? "idle" : "handshake";
    const bool covered = link->peer != nullptr && link->peer->HasOtherUp(link->path) && !over_kcp;
    if (lost || !(quit_ || covered))
      thread_.Emit(how, {{"peer", link->peer == nullptr ? "" : link->peer->id}, {"reason", reason}});
  }
  if (lost && reason != nullptr && !quit_ && !flow->resume.given_up) flows_.NoteBroken(flow, reason);
  if (lost) flows_.Reset(flow, ECONNRESET);
}

void Loop::ReadMail() {
  const Overloaded read{
      [this](std::shared_ptr<const Order>& order) { Obey(*order); },
      [this](Captured& captured) { entry_.OnForwarded(std::move(captured)); },
      [this](std::shared_ptr<Syn>& syn) { entry_.OnSyn(std::move(*syn)); },
      [this](kcp::Misdirected& datagram) { lines_.OnForwarded(std::move(datagram)); },
      [this](LineWanted& wanted) { lines_.OnWanted(wanted); },
      [this](ApiLink& link) { links_.Accept(link.socket.Release(), link.from, link.head); },
      [this](MovedLink& moved) { Adopt(moved.link); },
      [this](LinkWanted& wanted) { pool_.OnWanted(directory_.PathOf(wanted.path)); },
      [this](LinksSilent& silent) { liveness_.OnSilent(directory_.PathOf(silent.path), silent); },
      [this](MovedFlow& moved) {
        thread_.ReadClock();
        Adopt(moved.flow, directory_.PeerOf(moved.peer));
        moved.flow->side == Side::kEntry ? entry_.Lease(moved.flow) : resumption_.OnArrived(moved.flow);
      },
      [this](FlowNews& news) { resumption_.OnNews(news); },
      [this](CallNews& news) { callbacks_.OnNews(news); },
      [this](std::unique_ptr<Inheritance>& inheritance) { Inherit(*inheritance); },
  };
  mailed_at_ = thread_.now();
  for (Letter& letter : shared_.mail.Take(thread_.index())) std::visit(read, letter);
}

void Loop::Obey(const Order& order) {
  const Overloaded obey{
      [this](const Limits& limits) {
        thread_.SetLimits(limits);
        Sample();
        watchdog_.Check();
        Beat();
      },
      [this](const NoSession& none) { links_.OnSession(none.id, nullptr); },
      [this](const SharedListener& listener) {
        if (listener.captured) {
          SetInt(listener.socket->fd(), IPPROTO_TCP, TCP_SAVE_SYN, 1);
          shared_.junction.SetListener(listener.port);
        }
        listeners_.Add(listener);
      },
      [this](const SharedDatagrams& listeners) { lines_.Listen(listeners.get()); },
      [this](const SharedSyns& listen) { entry_.Listen(listen); },
      [this](const SetRules& change) { exit_.Set(change); },
      [this](const SetAccess& change) {
        exit_.Set(change);
        ResetDenied(thread_, flows_, *change.policy);
      },
      [this](const OwnVerdict& verdict) {
        own_host_.Note(verdict, thread_.now());
        exit_.ServeEarly();
      },
      [this](const SampleFlows& sample) {
        shared_.events.AddToSample(sample.token, ListFlows(flows_, sample.service, thread_.now()));
      },
      [this](const StopAccepting&) {
        listeners_.Close();
        entry_.Stop();
        caller_.Stop();
      },
      [this](const ResetAll&) {
        for (Flow* flow : flows_.Snapshot()) flows_.Reset(flow, ECONNABORTED);
      },
      [this](const ResetFlows& order) { ResetChosen(thread_, flows_, order); },
      [this](const Quit&) { quit_ = true; },
      [this](const auto& other) { Apply(other); },
  };
  busy_at_ = thread_.now();
  std::visit(obey, order);
}

void Loop::Apply(const Configuration& config) {
  config_ = config;
  Configure();
}

void Loop::Configure() {
  const Directory::Changes changes = directory_.Apply(config_, thread_.now());
  for (Path* path : changes.untried) {
    if (thread_.first()) {
      // Its last links may be from an earlier declaration.
      if (path->tcp->reached()) path->tcp->Forget();
      Renew(path);
    }
    pool_.Redial(path);
  }
  for (Path* path : changes.moved) {
    if (thread_.first()) Renew(path);
    pool_.Retire([path](const Link* link) { return link->path == path; });
    pool_.Retry(path);
    callbacks_.Renew(path);
    caller_.Renew(path);
  }
  if (changes.affect_flows) flows_.Review();
  line_reports_.Follow(directory_);
  lines_.Want();
  exit_.ServeEarly();
  for (const auto& [id, peer] : directory_.peers()) {
    for (auto& [number, path] : peer->paths) pool_.Review(&path);
    entry_.Redirect(peer.get());
  }
}

// The path may lead elsewhere now.
void Loop::Renew(Path* path) {
  path->tcp->OnMoved();
  path->tcp->size.Forget();
  path->counters->port.Reset();
  path->counters->renewed.Note(thread_.now());
  path->rest->Retry();
}

void Loop::Apply(const SetSession& given) {
  Peer* peer = directory_.PeerOf(given.peer);
  const bool renewed = peer->current == nullptr || peer->current->id != given.id;
  if (directory_.FindSession(given.id) == nullptr) peer->agreed_at = thread_.now();
  links_.OnSession(given.id, directory_.AddSession(given));
  if (!given.current) return;
  lines_.Renew(peer);
  for (auto& [number, path] : peer->paths) {
    if (renewed && thread_.first()) {
      path.counters->renewed.Note(thread_.now());
      path.rest->Retry();
      caller_.Renew(&path);
    }
    pool_.Retry(&path);
  }
}

void Loop::Apply(const Retire& retire) {
  if (retire.removed) {
    for (Link* link : links_.Snapshot()) {
      if (link->dead || link->session == nullptr || link->session->peer != retire.peer) continue;
      link->retiring = true;
      flows_.EndTail(link, false);
    }
    // The peer would take the mere end of the links for an outage.
    for (Flow* flow : flows_.Snapshot()) {
      if (flow->open.id != 0 && flow->resume.peer->id == retire.peer) flows_.Reset(flow, ECONNRESET);
    }
    lines_.Flush();
  }
  lines_.Retire(retire, directory_.RetireSession(retire.id));
  for (Link* link : links_.Snapshot()) {
    if (link->dead || link->session == nullptr) continue;
    if (retire.removed) {
      if (link->session->peer == retire.peer) links_.Close(link, nullptr);
    } else if (!link->dialer() && link->session->id == retire.id) {
      link->retiring = true;
      // The dialer's grace period begins.
      link->idle_since = thread_.now();
    }
  }
  pool_.Retire([&](const Link* link) { return link->session->id == retire.id; });
}

void Loop::Apply(const SetPath& given) {
  Path* path = directory_.PathOf(given.path);
  path->kind = given.kind;
  LinkSet paced;
  for (Link* link : links_.all()) {
    if (link->path != path || link->stream != nullptr || link->stage != Link::Stage::kEstablished) continue;
    if (!link->options.short_path) paced.insert(link);
    congestion_.Choose(link);
  }
  // A socket that BBR has paced stays paced.
  pool_.Retire([&](Link* link) { return link->options.short_path && paced.count(link) > 0; });
}

// The end that makes the path's links also makes this one.
void Loop::Apply(const DialTunnel& order) {
  Path* path = directory_.PathOf(order.path);
  if (!thread_.first() || !path->configured || path->peer->current == nullptr) return;
  const bool dials = path->peer->warm && path->tcp->reached() && path->counters->called == 0;
  if (!dials && !caller_.HasCallLink(path)) return;
  const auto is_under_way = [path](const Link* link) { return link->path == path && link->role == Link::Role::kTunnel; };
  if (std::none_of(links_.all().begin(), links_.all().end(), is_under_way)) links_.Dial(path, Link::Role::kTunnel);
}

void Loop::Beat() {
  if (directory_.HasOtherStrays()) Configure();
  liveness_.Check();
  sizer_.Review();
  port_search_.Review();
  resumption_.Review();
  spreader_.Review();
  callbacks_.Review();
  caller_.Review();
  line_reports_.Send();
  const bool was_idle = thread_.idle();
  thread_.SetIdle(IsIdle());
  if (was_idle || thread_.idle()) {
    Sample();
    lines_.Review();
  }
  beat_at_ = thread_.now();
  thread_.After(&beating_, !thread_.idle() ? path::kBeatUs : IsEmpty() ? kEmptyBeatUs : kIdleBeatUs, [this] { Beat(); });
}

// No verdict is near: the relay has no flow, and no link of this thread waits for an answer.
bool Loop::IsIdle() {
  const auto is_busy = [](const Link* link) { return link->stage != Link::Stage::kEstablished || link->in_use() || link->tail != nullptr; };
  const auto is_asking = [](const Link* link) { return link->watch.asked_at != 0; };
  const LinkSet& links = links_.all();
  if (shared_.counters.flows > 0 || std::any_of(links.begin(), links.end(), is_busy)) busy_at_ = thread_.now();
  return thread_.now() - busy_at_ >= kIdleAfterUs && std::none_of(links.begin(), links.end(), is_asking);
}

void Loop::Sample() {
  thread_.AfterUnlessIdle(&sampling_, 2 * path::kBeatUs, [this] { Sample(); });
  congestion_.Review(links_.all());
  memory_.Review(links_.all());
}

}  // namespace arctic::relay
