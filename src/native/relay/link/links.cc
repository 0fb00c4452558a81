#include "links.h"

#include <errno.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

namespace arctic::relay {
namespace {

constexpr size_t kIdleOutput = 4096;
constexpr size_t kPongLimit = 256 * 1024;
// The keys that follow a REKEY take 12 us. Without it a turn of nothing but REKEYs would last a third of a second.
constexpr size_t kRekeyWork = 26 * 1024;
// Over KCP, data takes the flow's ACK along at most this often.
constexpr int64_t kAckWithDataUs = 100'000;

}  // namespace

void Links::OnEvents(Link* link) {
  if (link->stage == Link::Stage::kConnect) {
    if (!link->writable) return;
    const int error = PendingError(link->fd);
    if (error != 0) {
      // EHOSTUNREACH also stands for a gateway that answers no ARP.
      if (error != EHOSTUNREACH && error != ETIMEDOUT) link->watch.cause = path::Cause::kRefused;
      if (link->pooled()) {
        // An agent that restarts keeps only its carrier port open.
        const bool closed = error == ECONNREFUSED && !link->retiring && link->port == path::Port::kCarrier;
        if (closed) link->path->tcp->OnRefused(thread_.now(), link->peer->Stops());
        if (!link->peer->HasOtherUp(link->path)) thread_.Emit("dial", {{"peer", link->peer->id}, {"error", error}});
      }
      Close(link, nullptr);
      return;
    }
    if (link->pooled()) link->path->tcp->OnConnected(thread_.now());
    Charge(link, path::Rest::kHandshake);
    if (link->session != nullptr) {
      StartHello(link);
    } else {
      // A probe of Pool::Hurry. The peer has ended its session, and its port is held for its next agent.
      link->stage = Link::Stage::kAwaitSession;
    }
  }
  if (link->stage == Link::Stage::kAwaitSession && link->hangup) {
    Close(link, "the peer closed the link");
    return;
  }
  if (!link->dead) Flush(link);
  if (!link->dead && link->writable && link->flow != nullptr) handler_.OnWritable(link->flow);
  if (!link->dead) Read(link);
}

void Links::Read(Link* link) {
  if (link->stream != nullptr) {
    ReadStream(link);
    return;
  }
  size_t budget = kBudget;
  for (;;) {
    if (!Parse(link, &budget)) return;
    if (link->stalled || link->stage == Link::Stage::kAwaitSession) break;
    if (budget == 0) {
      thread_.Queue(link);
      return;
    }
    if (!link->readable) break;
    if (link->in == nullptr) {
      link->in = buffers_.Take();
      if (link->in == nullptr) {
        Close(link, "there is no memory for its input");
        return;
      }
      link->begin = link->end = 0;
    }
    if (kInput - link->end < kMaxFrame) {
      memmove(link->in.get(), link->in.get() + link->begin, link->end - link->begin);
      link->end -= link->begin;
      link->begin = 0;
    }
    const size_t room = kInput - link->end;
    const ssize_t got = recv(link->fd, link->in.get() + link->end, room, 0);
    if (got > 0) {
      link->end += static_cast<size_t>(got);
      link->heard_at = thread_.now();
      link->watch.unanswered_at = link->watch.asked_at = 0;
      link->watch.suspect = false;
      if (link->stage == Link::Stage::kEstablished && !link->hangup) {
        link->path->tcp->OnHeard(thread_.now());
        if (link->path->id.number != 0) link->path->counters->received += static_cast<uint64_t>(got);
        // An exit dials its call link.
        if (link->role == Link::Role::kCaller || (link->carrier() && !link->dialer())) link->path->tcp->opener_heard.Note(thread_.now());
        if (link->role == Link::Role::kAccepted) link->dialed_in().Note(thread_.now());
      }
      balancer_.Note(link, static_cast<size_t>(got));
      memory_.OnRead(link, static_cast<size_t>(got));
      if (static_cast<size_t>(got) < room && !link->hangup) link->readable = false;
      continue;
    }
    if (got < 0 && errno == EINTR) continue;
    if (got < 0 && errno == EAGAIN) {
      link->readable = false;
      break;
    }
    const int error = got == 0 ? 0 : errno;
    if (error == 0 || error == ECONNRESET) NoteEnd(link, error == 0);
    Close(link, error == 0 ? "the peer closed the link" : strerror(error));
    return;
  }
  DropInput(link);
}

// The peer's side has ended the connection.
void Links::NoteEnd(Link* link, bool orderly) {
  PathSample path;
  if (link->stage != Link::Stage::kEstablished || !SamplePath(link->fd, &path)) return;
  const int64_t now = thread_.now();
  PathCounters& counters = *link->path->counters;
  if (link->role == Link::Role::kDialed && !link->retiring) {
    // A firewall's reset may also answer a keepalive, or the acknowledgement of data. An idle link that has just had an answer
    // has passed the firewall.
    const int64_t lately = now - path::kBeatUs - 2 * int64_t{path.rtt_us};
    const bool quiet = link->heard_at < lately - path::kSecond ||
                       (link->flow == nullptr && std::max(link->pinged_at, link->idle_since) >= link->heard_at - (now - lately));
    // The acknowledgement of a new link's CONFIRM is delayed.
    const bool fresh = link->number == 0 && link->pinged_at == 0 && link->idle_since >= lately;
    const bool unprompted = quiet && (path.acknowledged || fresh) && path.probes == 0;
    const bool only_witness = counters.idle == 0 && now - counters.lost >= path::kDownUs;
    counters.lost.Note(now);
    if (unprompted || only_witness) link->path->tcp->OnEnded(now);
  }
  // After an error that a send has taken, recv reports an end, too.
  const bool bare_fin = orderly && path.finished && link->flow == nullptr;
  if (!link->dialer() && link->established() && bare_fin) link->path->tcp->OnClosedWithoutBye(now, link->peer->Stops());
}

// Only a link with unfinished input has a buffer.
void Links::DropInput(Link* link) {
  if (link->begin != link->end) return;
  link->in.reset();
  link->begin = link->end = 0;
}

bool Links::Parse(Link* link, size_t* budget) {
  link->stalled = false;
  bool progress = true;
  while (progress && !link->stalled && *budget > 0) {
    if (link->dead) return false;
    if (link->stage == Link::Stage::kAwaitSession) return true;
    if (!Step(link, budget, &progress)) return false;
  }
  return !link->dead;
}

// Takes one unit off the received bytes; no progress when it is not complete.
bool Links::Step(Link* link, size_t* budget, bool* progress) {
  *progress = false;
  if (link->undecided()) {
    link->stalled = true;
    return true;
  }
  const size_t have = link->end - link->begin;
  uint8_t* at = link->in.get() + link->begin;
  switch (link->stage) {
    case Link::Stage::kConnect:
    case Link::Stage::kAwaitSession:
      return true;
    case Link::Stage::kHello: {
      if (have < kHelloLength) return true;
      if (!DecodeHello(at, &link->wanted_session, &link->dialer_nonce, &link->offered, &link->named)) {
        Close(link, "this is not a carrier");
        return false;
      }
      link->begin += kHelloLength;
      *progress = true;
      if (std::shared_ptr<Session> known = directory_.FindSession(link->wanted_session)) {
        ContinueHello(link, std::move(known));
        return !link->dead;
      }
      link->stage = Link::Stage::kAwaitSession;
      thread_.Emit("session", {{"id", Hex(link->wanted_session)}});
      return true;
    }
    case Link::Stage::kWelcome: {
      if (have < kWelcomeLength) return true;
      Nonce acceptor;
      Suite suite;
      if (!DecodeWelcome(at, &acceptor, &suite) || (suite == Suite::kAegis128L && link->offered != suite)) {
        Close(link, "the answer is not a carrier");
        return false;
      }
      link->begin += kWelcomeLength;
      *progress = true;
      Agree(link, link->session->initiator, acceptor, suite);
      link->stage = Link::Stage::kConfirm;
      return true;
    }
    case Link::Stage::kConfirm:
    case Link::Stage::kEstablished:
      break;
  }
  if (have < kHeaderLength) return true;
  Header header;
  if (!DecodeHeader(at, &header) || (link->stage == Link::Stage::kConfirm) != IsConfirmation(header.type)) {
    Close(link, "a frame that the format does not allow");
    return false;
  }
  const size_t length = kHeaderLength + header.length + kTagLength;
  if (have < length) return true;
  // Only delayed on the word of the header, which the tag covers: it is not believed before.
  if (link->flow != nullptr && link->flow->Delays(header.type)) {
    link->stalled = true;
    return true;
  }
  if (!link->open->OpenFrame(at, header.length)) {
    Close(link, "a frame does not authenticate");
    return false;
  }
  link->begin += length;
  *progress = true;
  // A frame that has waited for a slow reader is no news.
  if (link->stage == Link::Stage::kEstablished && !link->hangup) link->path->tcp->OnProven(link->heard_at);
  *budget -= std::min(*budget, header.length + (header.type == FrameType::kRekey ? kRekeyWork : kFrameWork));
  const uint8_t* payload = at + kHeaderLength;
  const bool allowed = link->stage == Link::Stage::kConfirm ? Confirmed(link, header.type, payload)
                                                            : OnFrame(link, header.type, payload, header.length);
  if (!allowed && !link->dead) Close(link, "a frame that the format does not allow");
  return !link->dead;
}

bool Links::OnFrame(Link* link, FrameType type, const uint8_t* payload, size_t length) {
  switch (type) {
    case FrameType::kPing:
      if (!IsBackedUp(link)) {
        Append(link, FrameType::kPong, payload, length);
        Flush(link);
      }
      return link->dead || handler_.OnFrame(link, type, payload, length);
    case FrameType::kPad:
      // The dialer is opening this side's window, too; the PING behind it sends the answer off.
      if (!link->dialer() && link->flow == nullptr && !link->refusing && !IsBackedUp(link)) {
        Append(link, FrameType::kPad, payload, length);
      }
      return true;
    case FrameType::kRekey:
      return true;
    default:
      return handler_.OnFrame(link, type, payload, length);
  }
}

bool Links::IsBackedUp(const Link* link) const {
  return link->stream != nullptr ? link->stream->send.unsent() >= 4 * kPongLimit : link->out.size() - link->sent >= kPongLimit;
}

void Links::Owe(Link* link, const Ack& ack) {
  if (link->owed && link->owed->flow != ack.flow) AppendOwed(link);
  if (!link->owed) link->owed_at = thread_.now();
  link->owed = ack;
}

void Links::AppendOwed(Link* link) {
  link->acknowledged_at = thread_.now();
  uint8_t payload[kAckLength];
  EncodeAck(*std::exchange(link->owed, std::nullopt), payload);
  Append(link, FrameType::kAck, payload, sizeof payload);
}

void Links::SendOwed(Link* link) {
  if (!link->owed || link->dead || IsBackedUp(link)) return;
  AppendOwed(link);
  Flush(link);
}

void Links::SetGentle(Link* link, bool gentle) {
  if (std::exchange(link->options.gentle, gentle) != gentle) SetResetOnClose(link->fd, !gentle);
}

void Links::NoteSending(Link* link) {
  link->watch.sending = true;
  if (link->watch.unanswered_at == 0) link->watch.unanswered_at = thread_.now();
}

void Links::AppendRaw(Link* link, const uint8_t* bytes, size_t length) { link->out.insert(link->out.end(), bytes, bytes + length); }

void Links::Append(Link* link, FrameType type, const uint8_t* payload, size_t length) {
  if (link->owed && type != FrameType::kRekey) AppendOwed(link);
  if (link->dead) return;
  if (link->stream != nullptr) {
    uint8_t frame[kHeaderLength + kMaxOpen];
    EncodeHeader(type, static_cast<uint32_t>(length), frame);
    memcpy(frame + kHeaderLength, payload, length);
    WriteStream(link, frame, kHeaderLength + length);
    return;
  }
  if (type != FrameType::kRekey && !IsConfirmation(type)) RekeyIfDue(link);
  NoteSending(link);
  // Padding counts: when it is lost, BBR's search ends as it does when a flow's bytes are.
  if (type == FrameType::kPad) link->congestion.taught += length;
  const size_t at = link->out.size();
  link->out.resize(at + kHeaderLength + length + kTagLength);
  if (length > 0) memcpy(link->out.data() + at + kHeaderLength, payload, length);
  // Cannot fail before the hard limit, which RekeyIfDue keeps far away; nothing unsealed may leave even so.
  if (!link->seal->Seal(type, link->out.data() + at, static_cast<uint32_t>(length))) {
    link->out.resize(at);
    Close(link, "a frame cannot be sealed");
  }
}

void Links::Ping(Link* link, uint64_t token) {
  uint8_t bytes[8];
  Store64(bytes, token);
  if (link->watch.asked_at == 0) link->watch.asked_at = thread_.now();
  if (link->flow == nullptr) Charge(link, path::Rest::kPing);
  Append(link, FrameType::kPing, bytes, sizeof bytes);
  Flush(link);
}

void Links::SendCall(Link* link, const Call& call) {
  if (IsBackedUp(link)) return;
  uint8_t payload[kCallLength];
  Store16(payload, call.links);
  Store64(payload + 2, call.token);
  Append(link, FrameType::kCall, payload, sizeof payload);
  Flush(link);
}

void Links::RekeyIfDue(Link* link) {
  if (link->seal->counter() < thread_.limits().rekey_frames &&
      thread_.now() - link->keyed_at < Micros(thread_.limits().rekey_after)) {
    return;
  }
  link->keyed_at = thread_.now();
  Append(link, FrameType::kRekey, nullptr, 0);
}

void Links::SendData(Link* link, const uint8_t* bytes, size_t length) {
  balancer_.Note(link, length);
  if (link->stream != nullptr) {
    if (link->owed && thread_.now() - link->acknowledged_at >= kAckWithDataUs) AppendOwed(link);
    EncodeHeader(FrameType::kData, static_cast<uint32_t>(length), scratch_.get());
    WriteStream(link, scratch_.get(), kHeaderLength);
    WriteStream(link, bytes, length);
    return;
  }
  congestion_.NoteSent(link, length);
  NoteSending(link);
  RekeyIfDue(link);
  if (link->dead) return;
  if (!link->seal->Seal(FrameType::kData, bytes, scratch_.get(), static_cast<uint32_t>(length))) {
    Close(link, "a frame cannot be sealed");
    return;
  }
  const size_t frame = kHeaderLength + length + kTagLength;
  const size_t before = link->out.size() - link->sent;
  iovec parts[2] = {{link->out.data() + link->sent, before}, {scratch_.get(), frame}};
  msghdr message{};
  message.msg_iov = before > 0 ? parts : parts + 1;
  message.msg_iovlen = before > 0 ? 2 : 1;
  ssize_t sent = 0;
  do {
    if (link->writable) sent = sendmsg(link->fd, &message, MSG_NOSIGNAL);
  } while (sent < 0 && errno == EINTR);
  if (sent < 0) {
    if (const int error = errno; error != EAGAIN) {
      if (error == ECONNRESET) NoteEnd(link, false);
      Close(link, strerror(error));
      return;
    }
    sent = 0;
  }
  const size_t gone = static_cast<size_t>(sent);
  if (gone == before + frame) {
    link->out.clear();
    link->sent = 0;
    return;
  }
  link->writable = false;
  if (gone < before) {
    link->sent += gone;
    AppendRaw(link, scratch_.get(), frame);
  } else {
    link->out.assign(scratch_.get() + (gone - before), scratch_.get() + frame);
    link->sent = 0;
  }
}

void Links::Flush(Link* link) {
  while (link->writable && !link->dead && link->sent < link->out.size()) {
    const ssize_t sent = send(link->fd, link->out.data() + link->sent, link->out.size() - link->sent, MSG_NOSIGNAL);
    if (sent >= 0) {
      link->sent += static_cast<size_t>(sent);
    } else if (errno == EAGAIN) {
      link->writable = false;
    } else if (const int error = errno; error != EINTR) {
      if (error == ECONNRESET) NoteEnd(link, false);
      Close(link, strerror(error));
      return;
    }
  }
  if (link->sent == link->out.size()) {
    link->out.clear();
    link->sent = 0;
    if (link->flow == nullptr && link->out.capacity() > kIdleOutput) link->out.shrink_to_fit();
  }
}

void Links::Release(Link* link) {
  if (link->dead) return;
  if (link->stream != nullptr) {
    CloseStream(link, true);
    Remove(link, nullptr);
    return;
  }
  // Thousands of idle links must not keep what their flows needed.
  DropInput(link);
  if (link->out.empty() && link->out.capacity() > kIdleOutput) link->out.shrink_to_fit();
  link->idle_since = thread_.now();
}

void Links::Close(Link* link, const char* reason) {
  if (link->dead) return;
  if (link->stream != nullptr) {
    CloseStream(link, false);
    Remove(link, reason);
    return;
  }
  const bool says_bye = link->dialer() && link->established() && link->flow == nullptr && !leaving_;
  if (says_bye && reason == nullptr) {
    Append(link, FrameType::kBye, nullptr, 0);
    Flush(link);
    if (link->dead) return;
  }
  // Counted first: a peer that sees the connection end finds its place free.
  if (!link->dialer() && link->stage != Link::Stage::kEstablished) {
    thread_.counters().refused_carriers += 1;
    capacity_.EndHandshake(link->source);
  }
  if (link->dialer() && link->stage != Link::Stage::kEstablished) NoteFailedDial(link);
  if (link->dialer() && link->watch.asked_at != 0) Charge(link, path::Rest::kLostLink);
  if (link->admitted) capacity_.EndLink(link->peer->id);
  if (link->stage == Link::Stage::kEstablished) CountApiLink(link, false);
  capacity_.RemoveSocket();
  if (link->watch.sending) congestion_.Count(link);
  // The end of the last flow may still be on its way. But FIN without BYE would say that this agent has ended.
  if (link->flow == nullptr) SetResetOnClose(link->fd, says_bye && (reason != nullptr || !link->out.empty()));
  // The API may still hold its copy of a socket that it has passed on, and epoll reports a socket until its last copy is closed.
  thread_.Unwatch(link);
  close(link->fd);
  link->fd = -1;
  link->in.reset();
  Remove(link, reason);
}

void Links::Remove(Link* link, const char* reason) {
  thread_.Bury(link);
  link->timer.Cancel();
  links_.erase(link);
  balancer_.Remove(link);
  Flow* flow = std::exchange(link->flow, nullptr);
  if (flow != nullptr) flow->link = nullptr;
  handler_.OnClosed(link, flow, reason);
}

void Links::Detach(Link* link) {
  thread_.Unwatch(link);
  links_.erase(link);
  balancer_.Remove(link);
}

void Links::Adopt(Link* link) {
  link->path = directory_.PathOf({link->session->peer, link->path->id.number});
  link->peer = link->path->peer;
  buffers_.Adopt(&link->in);
  links_.insert(link);
  if (link->work > 0) balancer_.Add(link);
  thread_.Watch(link);
  // Frames may wait in its buffer.
  thread_.Queue(link);
}

}  // namespace arctic::relay
