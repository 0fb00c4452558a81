#include "flows.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <sys/uio.h>
#include <unistd.h>

namespace arctic::relay {
namespace {

// Of TCP (RFC 9293, section 3.7.1), without any option.
constexpr size_t kLeastSegment = 536;
// What a fresh connection takes at once, whether the server reads or not: the first send buffer (tcp_wmem).
constexpr uint64_t kTakenAtOnce = 16 * 1024;
// One crash resets thousands of flows, and their events would displace others.
constexpr int64_t kTellBrokenUs = 100 * 1000;

// FNV-1a.
uint32_t HashOfDestination(const Open& open) {
  uint32_t hash = 2166136261u ^ open.destination_port;
  for (size_t at = 0; at < open.destination.width; ++at) hash = (hash ^ open.destination.bytes[at]) * 16777619u;
  return hash;
}

std::atomic<uint32_t>& PlaceOf(ServiceCounters& counters, uint32_t hash) {
  return counters.expected[(hash ^ hash >> 16) % std::size(counters.expected)];
}

Json EndsOf(const Open& open) {
  return {{"source", AddressText(open.source)}, {"destination", AddressText(open.destination)}, {"port", open.destination_port}};
}

// Tells the flow's link how its service is treated.
void Classify(const Flow* flow) {
  Link* link = flow->link;
  link->share.client = flow->client();
  if (link->stream == nullptr) return;
  link->bundle->SetClient(link->stream, link->share.client);
  link->stream->avoids_standby = flow->avoids_standby();
}

// A route of type prohibit gives EACCES, and a blackhole EINVAL.
bool IsFaultOfPath(int error) {
  return error == EHOSTUNREACH || error == ENETUNREACH || error == EACCES || error == EPERM || error == EINVAL || error == EADDRNOTAVAIL;
}

}  // namespace

Flow* Flows::Begin(int fd, Side side, FlowOwner* owner, std::shared_ptr<ServiceState> service) {
  service->counters->connections += 1;
  auto* flow = new Flow();
  flow->fd = fd;
  if (fd < 0) flow->local = Local::kClosed;
  flow->side = side;
  flow->owner = owner;
  flow->begun_at = flow->moved_at = flow->resume.joined_at = thread_.now();
  flow->service = std::move(service);
  flows_.insert(flow);
  Count();
  return flow;
}

void Flows::Join(Flow* flow, Link* link) {
  link->flow = flow;
  flow->link = link;
  Classify(flow);
  congestion_.RenewEstimate(link);
  if (flow->suspended()) return;
  flow->reused = link->number > 1;
  if (flow->reused) flow->service->counters->reused += 1;
}

void Flows::Attach(Flow* flow, Link* link) {
  flow->open.flow = ++link->number;
  Join(flow, link);
  link->asked_at = thread_.now();
  links_.SetGentle(link, false);
  const uint8_t dscp = flow->open.way.dscp;
  if (link->stream == nullptr && std::exchange(link->options.dscp, dscp) != dscp) SetDscp(link->fd, dscp);
  if (flow->suspended()) return SendResume(flow);
  // A connection uses its route even if it never sends a byte.
  NoteUsage(flow, {});
  if (thread_.limits().resume_timeout > 0 && !flow->open.IsLineTest()) Enlist(flow);
  uint8_t payload[kMaxOpen];
  const Address source = std::exchange(flow->open.source, flow->service->config->ShownSource(flow->open));
  const size_t length = EncodeOpen(flow->open, payload);
  flow->open.source = source;
  links_.Append(link, FrameType::kOpen, payload, length);
  // By the end of the round the client's first data may be here.
  thread_.Queue(flow);
}

void Flows::AwaitConnection(Flow* flow) {
  thread_.After(&flow->timer, kConnectUs, [this, flow] { Reset(flow, ETIMEDOUT); });
}

// Entry: from the client's connection to OPENED, which the exit holds back for an answer: up to 2 ms, up to 10 with
// much else to do. Exit: from OPEN to the destination's.
void Flows::NoteOpened(Flow* flow) {
  flow->destination = Destination::kConnected;
  flow->open_us = static_cast<uint64_t>(std::max<int64_t>(thread_.now() - flow->begun_at, 1));
  // A line test says nothing about the destinations.
  if (flow->open.IsLineTest()) return;
  ServiceCounters& counters = *flow->service->counters;
  const auto* bound = std::lower_bound(std::begin(kOpenBounds), std::end(kOpenBounds), flow->open_us);
  counters.opened[bound - std::begin(kOpenBounds)] += 1;
  if (counters.open_us.fetch_add(flow->open_us) == 0) {
    for (auto& tried : counters.expected) tried = 0;
  }
  counters.unanswered = 0;
  const uint32_t hash = HashOfDestination(flow->open);
  PlaceOf(counters, hash).store(hash, std::memory_order_relaxed);
  if (counters.lost != 0 && counters.lost.exchange(0) != 0) thread_.Emit("found", {{"service", flow->service->config->account()}});
}

void Flows::NoteFailed(const ServiceState& service, const Open& open, int error, int64_t waited_us) {
  const std::string& id = service.config->account();
  ServiceCounters& counters = *service.counters;
  if (error == ECONNREFUSED) {
    counters.unanswered = 0;
    if (counters.lost.exchange(0) != 0) thread_.Emit("found", {{"service", id}});
  }
  // An exit gives the same error at once for a port that its own firewall drops.
  const bool timed_out = error == ETIMEDOUT && waited_us >= kConnectUs / 2;
  if (timed_out) {
    counters.unanswered += 1;
    thread_.Emit("timeout", {{"service", id}, {"destination", DestinationText(open)}});
  }
  if (!timed_out && !IsFaultOfPath(error)) return;
  // A scan meets absent hosts too, so only a destination that has worked counts. Until one has, one that is tried again counts.
  const uint32_t hash = HashOfDestination(open);
  if (PlaceOf(counters, hash) == hash) {
    thread_.Emit("dial-failed", {{"service", id}, {"flow", EndsOf(open)}, {"error", error}, {"inRow", ++counters.lost},
                                 {"waitedMs", Millis(waited_us)}});
  } else if (counters.open_us == 0) {
    PlaceOf(counters, hash) = hash;
  }
}

void Flows::NoteBroken(Flow* flow, const char* reason) {
  if (flow->local == Local::kClosed || flow->open.IsLineTest()) return;
  ServiceCounters& counters = *flow->service->counters;
  counters.broken += 1;
  if (int64_t told = counters.told_broken; thread_.now() - told >= kTellBrokenUs && counters.told_broken.compare_exchange_strong(told, thread_.now())) {
    thread_.Emit("broken", {{"service", flow->service->config->account()}, {"flow", EndsOf(flow->open)}, {"reason", reason}});
  }
}

void Flows::OnEvents(Flow* flow, uint32_t events) {
  // The socket was closed earlier in this round.
  if (flow->fd < 0) return;
  // The idle link of another thread is about to arrive, and the destination then gets the data that came before a reset.
  if (flow->waiting() && !flow->suspended() && flow->waits_for->counters->idle > 0) return;
  if ((events & (EPOLLERR | EPOLLHUP)) != 0 && (flow->waiting() || flow->suspended() || flow->sent != Ended::kNo)) {
    // Nobody reads here (any more), so recv will not tell of a reset.
    const int error = PendingError(flow->fd);
    if (error != 0) {
      Reset(flow, error);
      return;
    }
  }
  if (flow->writable && !flow->parked.empty()) FlushParked(flow);
  if (!flow->dead) Read(flow);
}

bool Flows::OnFrame(Flow* flow, FrameType type, const uint8_t* payload, size_t length) {
  const uint32_t number = flow->link->number;
  switch (type) {
    case FrameType::kData:
      if (flow->received != Ended::kNo) return false;
      if (flow->sent == Ended::kReset) {
        flow->discarded += length;
        return flow->discarded <= kMostDiscarded;
      }
      Write(flow, payload, length);
      Acknowledge(flow, false);
      return true;
    case FrameType::kOpened:
      if (flow->side != Side::kEntry || Load32(payload) != number) return false;
      if (length > kFlowLength && payload[kFlowLength] > kAllNotes) return false;
      if (flow->connected()) return true;
      if (length > kFlowLength) flow->notes = payload[kFlowLength];
      NoteOpened(flow);
      flow->owner->OnOpened(flow);
      return true;
    case FrameType::kFinish:
      if (Load32(payload) != number || flow->received != Ended::kNo) return false;
      flow->received = Ended::kFinished;
      // Everything before it has been written: `Delays` holds FINISH back, too. The close at the end says it as well.
      if (flow->fd >= 0 && (flow->sent == Ended::kNo || flow->behind())) shutdown(flow->fd, SHUT_WR);
      // The peer keeps a conversation until then.
      Acknowledge(flow, flow->link->stream != nullptr);
      ReleaseWhenDone(flow);
      return true;
    case FrameType::kReset: {
      const uint32_t of = Load32(payload);
      // A RESET that crossed with the end of the flow before this one.
      if (of < number) return true;
      if (of != number || flow->received == Ended::kReset) return false;
      const int error = Load16(payload + 4);
      if (flow->suspended() && OnResumeRefused(flow, error)) return true;
      flow->received = Ended::kReset;
      CloseLocal(flow, error == 0 || flow->suspended() ? ECONNRESET : error);
      if (flow->sent == Ended::kNo || flow->behind()) {
        flow->sent = Ended::kReset;
        SendReset(flow->link, ECONNRESET);
      }
      ReleaseWhenDone(flow);
      return true;
    }
    case FrameType::kPong:
      if (Load64(payload) != flow->asked_behind) return true;
      if (flow->receipt == Receipt::kAsked) flow->receipt = Receipt::kAnswered;
      ReleaseWhenDone(flow);
      return true;
    default:
      return false;
  }
}

ssize_t Flows::Receive(int fd, const Rooms& rooms) {
  if (rooms.pieces[0] == nullptr) return recv(fd, links_.payload(), rooms.each, 0);
  iovec parts[kFramesAtOnce];
  for (size_t at = 0; at < rooms.count; at += 1) parts[at] = {rooms.pieces[at]->bytes(), rooms.each};
  return readv(fd, parts, static_cast<int>(rooms.count));
}

void Flows::Read(Flow* flow) {
  if (flow->behind() && !Repeat(flow)) return;
  size_t budget = kBudget;
  while (!flow->dead && flow->link != nullptr && flow->sent == Ended::kNo && flow->readable && flow->local == Local::kOpen &&
         flow->link->writable && !flow->behind()) {
    ServiceState& service = *flow->service;
    const bool limited = service.bucket != nullptr;
    if (budget == 0) {
      thread_.Queue(flow);
      return;
    }
    const size_t room = memory_.Allow(flow), largest = std::min(flow->link->record, room);
    const size_t record = limited ? limiter_.Allow(flow, largest) : largest;
    if (record == 0) return;
    const size_t frames = std::clamp<size_t>(room / kMaxPayload, 1, kFramesAtOnce);
    const Rooms rooms = TakeRooms(flow, record, limited || flow->link->stream != nullptr ? 1 : frames);
    const ssize_t got = Receive(flow->fd, rooms);
    const int error = got < 0 ? errno : 0;
    const auto bytes = static_cast<size_t>(std::max<ssize_t>(got, 0));
    const bool drained = bytes < rooms.count * rooms.each;
    if (limited) limiter_.Spend(flow, bytes, drained);
    if (got > 0) {
      service.counters->bytes_in += bytes;
      NoteUsage(flow, {bytes, 0});
      flow->moved_at = thread_.now();
      // Limited flows read one quantum a turn, so that they share the tokens.
      budget -= limited ? budget : std::min(budget, bytes);
      if (drained && !flow->hangup && !flow->urgent) flow->readable = false;
      // An OPENED that waited leaves with it.
      flow->timer.Cancel();
    }
    Forward(flow, rooms, bytes);
    if (got > 0 && !flow->dead && flow->link != nullptr) memory_.OnSent(flow, bytes);
    if (got > 0 || error == EINTR) continue;
    flow->readable = false;
    if (got < 0) {
      if (error != EAGAIN) Reset(flow, error);
      return;
    }
    flow->sent = Ended::kFinished;
    return SendFinish(flow);
  }
}

void Flows::NoteUsage(const Flow* flow, Usage::Bytes bytes) {
  if (flow->open.IsLineTest()) return;
  const Account account{flow->service->counters->number, flow->link->peer->paths.begin()->second.counters->number, flow->side == Side::kExit};
  const Open& open = flow->open;
  thread_.usage().Note(account, open.source.bytes, {open.destination.bytes, IPPROTO_TCP, open.destination_port}, open.source.width, bytes);
}

void Flows::SendFinish(Flow* flow) {
  Link* link = flow->link;
  flow->told = flow->said();
  uint8_t payload[kFlowLength];
  Store32(payload, link->number);
  links_.Append(link, FrameType::kFinish, payload, sizeof payload);
  if (!link->dead) links_.Flush(link);
  ReleaseWhenDone(flow);
}

void Flows::SendReset(Link* link, int error) {
  uint8_t payload[kResetLength];
  Store32(payload, link->number);
  Store16(payload + 4, static_cast<uint16_t>(error));
  links_.Append(link, FrameType::kReset, payload, sizeof payload);
  if (!link->dead) links_.Flush(link);
}

// What waited for the first data leaves without it.
void Flows::ReadAndFlush(Flow* flow) {
  Read(flow);
  if (!flow->dead && flow->link != nullptr) links_.Flush(flow->link);
}

void Flows::Write(Flow* flow, const uint8_t* bytes, size_t length) {
  flow->service->counters->bytes_out += length;
  NoteUsage(flow, {0, length});
  flow->bytes_out += length;
  if (flow->alive_at == 0) flow->alive_at = thread_.now();
  flow->moved_at = thread_.now();
  // Nagle's algorithm has nothing against a first write that fits any segment. An accepted connection has it from its listener.
  if (flow->side == Side::kExit && !flow->no_delay && (flow->bytes_out > length || length > kLeastSegment)) {
    flow->no_delay = true;
    SetInt(flow->fd, IPPROTO_TCP, TCP_NODELAY, 1);
  }
  memory_.LimitOutput(flow);
  while (flow->writable && length > 0) {
    const ssize_t sent = send(flow->fd, bytes, length, MSG_NOSIGNAL);
    if (sent >= 0) {
      bytes += sent;
      length -= static_cast<size_t>(sent);
    } else if (errno == EAGAIN) {
      flow->writable = false;
    } else if (errno != EINTR) {
      Reset(flow, errno);
      return;
    }
  }
  if (flow->ack_held) {
    // A server under Nagle's algorithm holds the rest of its answer back until the beginning is acknowledged.
    flow->ack_held = false;
    SetInt(flow->fd, IPPROTO_TCP, TCP_QUICKACK, 1);
  }
  if (length == 0) return;
  flow->parked.assign(bytes, bytes + length);
  flow->parked_at = 0;
}

void Flows::FlushParked(Flow* flow) {
  while (flow->writable && flow->parked_at < flow->parked.size()) {
    const ssize_t sent =
        send(flow->fd, flow->parked.data() + flow->parked_at, flow->parked.size() - flow->parked_at, MSG_NOSIGNAL);
    if (sent >= 0) {
      flow->parked_at += static_cast<size_t>(sent);
    } else if (errno == EAGAIN) {
      flow->writable = false;
    } else if (errno != EINTR) {
      Reset(flow, errno);
      return;
    }
  }
  if (flow->parked_at < flow->parked.size()) return;
  flow->parked.clear();
  flow->parked_at = 0;
  if (flow->link != nullptr) links_.Read(flow->link);
}

// Whether the peer has yet to hand over some of what was sent: a PING is answered when all before it has been taken. How long its
// client or server may take for that is for the peer to judge, which sees it read.
bool Flows::AwaitsReader(Flow* flow) {
  Link* link = flow->link;
  // The answer would wait behind what our own side does not take.
  if (link == nullptr || link->stalled) return false;
  if (flow->behind()) return true;
  const uint64_t said = flow->bytes_in + (flow->sent == Ended::kNo ? 0 : 1);
  if (flow->receipt != Receipt::kNone && flow->asked_behind == said) {
    if (flow->receipt == Receipt::kAnswered) return false;
    flow->moved_at = thread_.now();
    return true;
  }
  flow->receipt = Receipt::kAsked;
  flow->asked_behind = said;
  links_.Ping(link, said);
  return true;
}

// Tells the peer that this side is gone, and lets go of the local connection with RST.
void Flows::Reset(Flow* flow, int error) {
  if (flow->dead) return;
  CloseLocal(flow, error);
  Link* link = flow->link;
  EndSuspension(flow);
  if (link == nullptr) {
    if (flow->side == Side::kEntry && flow->open.id != 0) flow->resume.peer->roster->AddLost(flow->open.id);
    End(flow);
    return;
  }
  // A client that leaves while the exit connects is no failure.
  if (flow->side == Side::kEntry && !flow->connected()) flow->destination = Destination::kAbandoned;
  if (flow->sent != Ended::kReset) {
    flow->sent = Ended::kReset;
    SendReset(link, error);
    if (flow->dead) return;
    if (flow->received != Ended::kReset) {
      thread_.After(&flow->timer, kDiscardUs, [this, flow] {
        // Every transfer of a line test ends with the line full, which is worth no warning.
        const char* reason = flow->open.IsLineTest() ? nullptr : "the peer does not end a flow that was reset";
        if (flow->link != nullptr) links_.Close(flow->link, reason);
      });
    }
  }
  // What stalled the link is gone.
  if (link->stalled || link->readable || link->begin != link->end) thread_.Queue(link);
  ReleaseWhenDone(flow);
}

void Flows::Review() {
  for (Flow* flow : Snapshot()) {
    if (flow->service->removed) Reset(flow, ECONNABORTED);
    if (flow->link != nullptr) Classify(flow);
    limiter_.Review(flow);
  }
}

void Flows::CloseLocal(Flow* flow, int error) {
  if (flow->local == Local::kClosed) return;
  if (!flow->connected()) NoteFailed(*flow->service, flow->open, error, thread_.now() - flow->begun_at);
  flow->owner->OnClosing(flow, error);
  if (!flow->held() && error != 0) {
    ResetAndClose(flow->fd);
  } else if (!flow->held()) {
    if (!flow->connecting()) SetResetOnClose(flow->fd, false);
    close(flow->fd);
  }
  flow->fd = -1;
  flow->local = Local::kClosed;
  flow->readable = flow->writable = false;
  flow->parked.clear();
  flow->parked_at = 0;
  flow->timer.Cancel();
  limiter_.Settle(flow);
}

void Flows::ReleaseWhenDone(Flow* flow) {
  if (flow->dead || flow->sent == Ended::kNo || flow->received == Ended::kNo || flow->link == nullptr || flow->behind()) return;
  Link* link = flow->link;
  congestion_.NoteWorth(link, flow);
  CloseLocal(flow, flow->sent == Ended::kReset || flow->received == Ended::kReset ? ECONNRESET : 0);
  // A server that has ended its direction may read the other slowly or not at all: the next flow would wait behind that.
  const bool unread = flow->side == Side::kEntry && flow->received == Ended::kFinished && flow->bytes_in > kTakenAtOnce;
  if (unread && link->stream == nullptr && AwaitsReader(flow)) return;
  // The peer acknowledges the end of one flow before it ends the next.
  EndTail(link, false);
  flow->link = nullptr;
  link->flow = nullptr;
  const bool lost = unread && flow->sent == Ended::kReset;
  if (lost && flow->open.id != 0) flow->resume.peer->roster->AddLost(flow->open.id);
  if (flow->resumable() && flow->resume.acknowledged < flow->said()) {
    KeepTail(flow, link);
    if (link->stream != nullptr) return;
  } else {
    End(flow);
  }
  // A conversation serves no other flow, so nobody waits for it; but a RESET must not wait for the server, either.
  if (lost && link->stream != nullptr) links_.Close(link, nullptr);
  links_.Release(link);
  if (!link->dead) flow->owner->OnReleased(link);
}

void Flows::End(Flow* flow) {
  if (flow->dead) return;
  if (flow->destination == Destination::kAwaited) flow->service->counters->failed += 1;
  Delist(flow);
  Uncount(flow);
  thread_.Bury(flow);
}

void Flows::Uncount(Flow* flow) {
  flow->timer.Cancel();
  if (flows_.erase(flow) == 0) return;
  Count();
  flow->owner->OnEnded(flow);
  capacity_.EndFlow(*flow->service, flow->side);
}

void Flows::Detach(Flow* flow) {
  thread_.Unwatch(flow);
  limiter_.Suspend(flow);
  flow->timer.Cancel();
  if (flow->open.id != 0) flow->resume.peer->roster->Put(flow->side, flow->open.id, thread_.index(), nullptr);
  flows_.erase(flow);
  Count();
}

void Flows::Detach(Link* link) {
  links_.Detach(link);
  for (Flow* flow : {link->flow, link->tail}) {
    if (flow != nullptr) Detach(flow);
  }
}

void Flows::Adopt(Flow* flow, FlowOwner* owner, std::shared_ptr<ServiceState> service, Peer* peer) {
  flow->owner = owner;
  flow->resume.peer = peer;
  if (flow->open.id != 0) peer->roster->Put(flow->side, flow->open.id, thread_.index(), flow);
  if (service == nullptr) return EndTail(flow->resume.rests_on, false);
  flow->service = std::move(service);
  if (flow->resume.rests_on != nullptr) return;
  flows_.insert(flow);
  Count();
  if (flow->connecting() || flow->local == Local::kJoining) AwaitConnection(flow);
  thread_.Watch(flow);
  thread_.Queue(flow);
}

}  // namespace arctic::relay
