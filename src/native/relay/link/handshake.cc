// The beginning of a link: its socket, HELLO and WELCOME, and the proof of both sides.
#include <errno.h>
#include <netinet/tcp.h>
#include <openssl/crypto.h>
#include <openssl/rand.h>
#include <unistd.h>

#include "links.h"

namespace arctic::relay {
namespace {

// TCP_RTO_MAX_MS of linux/tcp.h, since Linux 6.15.
constexpr int kLongestRetryOption = 44;
// The most that TCP_KEEPIDLE takes, in seconds.
constexpr int kLongestKeepIdle = 32767;
// The API spares a peer's address its budget for strangers for ten minutes after each such event.
constexpr int64_t kVouchEveryUs = 10 * path::kSecond;

int KeepIdle(const Limits& limits) { return std::max(1, static_cast<int>(limits.user_timeout / 3000)); }

FrameType ConfirmationOf(Link::Role role) {
  if (role == Link::Role::kCaller) return FrameType::kCalls;
  if (role == Link::Role::kTunnel) return FrameType::kTunnel;
  return role == Link::Role::kTurning ? FrameType::kTurn : FrameType::kConfirm;
}

}  // namespace

Link* Links::Dial(Path* path, Link::Role role, std::optional<path::Size::Step> step, std::optional<path::Port> port) {
  if (!path->address) {
    errno = EDESTADDRREQ;
    return nullptr;
  }
  if (!capacity_.HasRoomForSocket()) {
    errno = EMFILE;
    return nullptr;
  }
  Descriptor dialed(socket(path->address->width == 4 ? AF_INET : AF_INET6, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  if (dialed.fd() < 0) return nullptr;
  Tune(dialed.fd());
  if (path->mark != 0) SetInt(dialed.fd(), SOL_SOCKET, SO_MARK, static_cast<int>(path->mark));
  if (!step) step = path->tcp->size.step();
  // The SYN announces it, so it also limits the peer's segments.
  const int headers = path->address->width == 4 ? 40 : 60;
  if (*step > 0) SetInt(dialed.fd(), IPPROTO_TCP, TCP_MAXSEG, path::Size::kPackets[*step] - headers);
  if (!port) {
    path->counters->port.OnDial(thread_.now());
    port = path->counters->port.port();
  }
  if (path->peer->api_port == 0) port = path::Port::kCarrier;
  sockaddr_storage to;
  const socklen_t length = ToSockaddr(*path->address, port == path::Port::kApi ? path->peer->api_port : path->port, &to);
  if (connect(dialed.fd(), reinterpret_cast<sockaddr*>(&to), length) < 0 && errno != EINPROGRESS) return nullptr;
  Link* link = Begin(dialed.Release());
  link->stage = Link::Stage::kConnect;
  link->peer = path->peer;
  link->path = path;
  link->session = path->peer->current;
  link->role = role;
  link->port = *port;
  link->options.step = *step;
  Charge(link, path::Rest::kSyns);
  return link;
}

// The entry pays for a link that it calls for.
void Links::Charge(const Link* link, int64_t bytes) {
  if (link->role != Link::Role::kTurning && link->role != Link::Role::kSizer) link->path->rest->Charge(thread_.now(), bytes);
}

void Links::NoteFailedDial(Link* link) {
  PathSample path;
  if (link->stage == Link::Stage::kConnect) {
    if (link->watch.cause == path::Cause::kSilent && HasQueued(link->fd)) link->watch.cause = path::Cause::kStalled;
  } else if (link->session != nullptr && (link->hangup || (SamplePath(link->fd, &path) && path.acknowledged))) {
    // Somebody has taken the HELLO, and has not proved the key.
    link->watch.cause = path::Cause::kForeign;
  }
}

void Links::Accept(int fd, const sockaddr_storage& from, const std::vector<uint8_t>& head) {
  Address address;
  uint16_t port = 0;
  FromSockaddr(from, &address, &port);
  std::string source = KeyOf(address);
  if (!capacity_.AdmitHandshake(source)) {
    thread_.counters().refused_carriers += 1;
    close(fd);
    return;
  }
  Tune(fd);
  Link* link = Begin(fd);
  link->source = std::move(source);
  link->readable = link->writable = true;
  if (!head.empty()) {
    link->port = path::Port::kApi;
    link->in = buffers_.Take();
    if (link->in == nullptr) return Close(link, "there is no memory for its input");
    std::copy(head.begin(), head.end(), link->in.get());
    link->end = head.size();
  }
  Read(link);
}

Link* Links::Begin(int fd) {
  auto* link = new Link();
  link->fd = fd;
  link->heard_at = link->begun_at = thread_.now();
  link->options.keep_idle = KeepIdle(thread_.limits());
  links_.insert(link);
  capacity_.AddSocket();
  thread_.Watch(link);
  thread_.After(&link->timer, Micros(thread_.limits().handshake_timeout), [this, link] { CheckHandshake(link); });
  return link;
}

// A stranger gets only the usual time, however slowly it answers.
void Links::CheckHandshake(Link* link) {
  uint64_t rtt_us = 0;
  if (link->session != nullptr) {
    const PathCounters& counters = *link->path->counters;
    if (PathSample own; link->stage != Link::Stage::kConnect && SamplePath(link->fd, &own)) rtt_us = own.rtt_us;
    if (link->dialer()) rtt_us = std::max<uint64_t>({rtt_us, counters.rtt_us, counters.datagrams.rtt_us});
  }
  const int64_t limit = path::HandshakeLimit(Micros(thread_.limits().handshake_timeout), static_cast<int64_t>(rtt_us));
  const int64_t left = link->begun_at + limit - thread_.now();
  if (left <= 0) return Close(link, "the carrier handshake took too long");
  thread_.After(&link->timer, left, [this, link] { CheckHandshake(link); });
}

void Links::Tune(int fd) {
  SetInt(fd, SOL_SOCKET, SO_MARK, static_cast<int>(thread_.limits().own_mark));
  memory_.Prepare(fd);
  SetInt(fd, IPPROTO_TCP, TCP_NODELAY, 1);
  // An end that waits behind data would not get through while the peer's window is shut.
  SetResetOnClose(fd, true);
  // Not TCP_USER_TIMEOUT: it also ends a connection whose window is shut, however well the peer answers, and so cuts a reader
  // off that pauses. Liveness checks a link with data under way. Otherwise the kernel asks, often enough for a path that loses much.
  const int patience = static_cast<int>(thread_.limits().user_timeout / 1000), third = KeepIdle(thread_.limits());
  const int again = std::max(1, patience / 15);
  SetInt(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
  SetInt(fd, IPPROTO_TCP, TCP_KEEPIDLE, third);
  SetInt(fd, IPPROTO_TCP, TCP_KEEPINTVL, again);
  SetInt(fd, IPPROTO_TCP, TCP_KEEPCNT, std::max(2, (patience - third) / again));
  // A shut window is asked about ever less often, up to every two minutes; a peer that vanishes then would be missed for as long.
  SetInt(fd, IPPROTO_TCP, kLongestRetryOption, third * 1000);
  congestion_.Set(fd, true);
}

// PINGs watch an idle link. Unlike SO_KEEPALIVE, this option counts the silence so far.
void Links::ScheduleKeepalive(Link* link, int64_t spread) {
  const int64_t wanted = link->in_use() || link->tail != nullptr ? KeepIdle(thread_.limits()) * spread : kLongestKeepIdle;
  const int seconds = static_cast<int>(std::min<int64_t>(wanted, kLongestKeepIdle));
  if (std::exchange(link->options.keep_idle, seconds) != seconds) SetInt(link->fd, IPPROTO_TCP, TCP_KEEPIDLE, seconds);
}

void Links::StartHello(Link* link) {
  RAND_bytes(link->dialer_nonce.data(), static_cast<int>(link->dialer_nonce.size()));
  uint8_t hello[kHelloLength];
  link->offered = thread_.limits().suite;
  link->named = link->path->id.number;
  EncodeHello(link->session->id, link->dialer_nonce, link->offered, hello, link->named);
  link->stage = Link::Stage::kWelcome;
  AppendRaw(link, hello, sizeof hello);
}

void Links::OnSession(const SessionId& id, const std::shared_ptr<Session>& session) {
  for (Link* link : Snapshot()) {
    if (link->dead || link->dialer() || link->stage != Link::Stage::kAwaitSession || link->wanted_session != id) continue;
    if (session == nullptr) {
      Close(link, "the carrier names a session that is not known here");
    } else {
      ContinueHello(link, session);
    }
  }
}

void Links::ContinueHello(Link* link, std::shared_ptr<Session> session) {
  // A masquerading router has returned the peer's dial to the peer. Such a link would replace the links that it depends on. It
  // gets no answer, because the dialer takes a close for a full peer.
  if (handler_.IsCarriedFor(link->fd, session->peer)) {
    link->stage = Link::Stage::kAwaitSession;
    return;
  }
  link->session = std::move(session);
  link->peer = directory_.PeerOf(link->session->peer);
  link->path = link->peer->PathOf(0);
  // Told now, the dialer keeps its flow waiting; an established link may have a flow on it already, which would be lost.
  if (const char* refusal = capacity_.AdmitLink(link->peer->id)) {
    Close(link, refusal);
    return;
  }
  link->admitted = true;
  Nonce nonce;
  RAND_bytes(nonce.data(), static_cast<int>(nonce.size()));
  const bool awaited = link->stage == Link::Stage::kAwaitSession;
  link->stage = Link::Stage::kConfirm;
  const Suite suite = ChooseSuite(thread_.limits().suite, link->offered);
  Agree(link, !link->session->initiator, nonce, suite);
  uint8_t welcome[kWelcomeLength];
  EncodeWelcome(nonce, suite, welcome);
  AppendRaw(link, welcome, sizeof welcome);
  Append(link, FrameType::kConfirm, link->transcript.data(), link->transcript.size());
  Flush(link);
  if (awaited && !link->dead) Read(link);
}

void Links::Agree(Link* link, bool dialer_is_initiator, const Nonce& acceptor, Suite suite) {
  Secrets secrets;
  DeriveSecrets(link->session->id, link->session->key, dialer_is_initiator, link->dialer_nonce, acceptor, link->offered,
                suite, &secrets, link->named);
  const Key& ours = link->dialer() ? secrets.to_acceptor : secrets.to_dialer;
  const Key& theirs = link->dialer() ? secrets.to_dialer : secrets.to_acceptor;
  link->seal = std::make_unique<Direction>(ours, Direction::Use::kSeal, suite);
  link->open = std::make_unique<Direction>(theirs, Direction::Use::kOpen, suite);
  link->transcript = secrets.transcript;
  link->keyed_at = thread_.now();
}

bool Links::Confirmed(Link* link, FrameType type, const uint8_t* payload) {
  if (CRYPTO_memcmp(payload, link->transcript.data(), link->transcript.size()) != 0) return false;
  if (type != FrameType::kConfirm && link->dialer()) return false;
  link->timer.Cancel();
  // Only now is the number in HELLO known to be the peer's.
  if (!link->dialer()) link->path = directory_.PathOf(link->peer, path::Turned(link->named));
  sockaddr_storage remote;
  if (socklen_t length = sizeof remote; link->path->id.number != 0 && getpeername(link->fd, reinterpret_cast<sockaddr*>(&remote), &length) == 0) {
    thread_.counters().SetRemote(link->path->counters.get(), RemoteText(remote));
  }
  congestion_.OnEstablished(link);
  memory_.Resize(link, 0);
  link->path->tcp->OnLinked(thread_.now(), link->begun_at);
  if (link->dialer()) {
    const bool carries = link->role != Link::Role::kCaller && link->role != Link::Role::kSizer && link->role != Link::Role::kPortProbe;
    link->path->counters->port.OnAnswer(link->port);
    if (carries && link->congestion.least_rtt_us >= kLongPathUs) link->path->tcp->size.OnLongPath();
    type = ConfirmationOf(link->role);
    Append(link, type, link->transcript.data(), link->transcript.size());
    Flush(link);
    if (link->dead) return true;
  } else {
    capacity_.EndHandshake(std::exchange(link->source, {}));
    if (type == FrameType::kConfirm) link->dialed_in().Note(thread_.now());
    if (socklen_t length = sizeof remote; link->port == path::Port::kApi && link->path->counters->port.vouched.Due(thread_.now(), kVouchEveryUs) &&
                                          getpeername(link->fd, reinterpret_cast<sockaddr*>(&remote), &length) == 0) {
      thread_.Emit("proved", {{"address", RemoteText(remote)}});
    }
  }
  link->stage = Link::Stage::kEstablished;
  if (type == FrameType::kTunnel) {
    HandToTunnel(link);
    return true;
  }
  CountApiLink(link, true);
  if (type == FrameType::kCalls && !link->dialer()) link->role = Link::Role::kCallee;
  if (link->dialer() == (type != FrameType::kConfirm)) link->path->tcp->opener_heard.Note(thread_.now());
  if (type == FrameType::kTurn) {
    link->role = link->dialer() ? Link::Role::kTurned : Link::Role::kCalledFor;
    if (link->dialer() && std::exchange(link->admitted, false)) capacity_.EndLink(link->peer->id);
  }
  if (link->dialer()) {
    if (link->session->retired) link->retiring = true;
    SetGentle(link, true);
    handler_.OnDialed(link);
    return true;
  }
  if (link->carrier()) link->path->counters->accepted += 1;
  handler_.OnAccepted(link);
  // Retired between HELLO and CONFIRM.
  if (!link->dead && link->session->retired) Close(link, "the session of the carrier has been retired");
  return true;
}

// The tunnel gets the socket alone, so it is closed if the relay still holds bytes of it.
void Links::HandToTunnel(Link* link) {
  const bool is_dialer = link->dialer();
  link->role = Link::Role::kTunnel;
  if (link->admitted) capacity_.EndLink(link->peer->id);
  capacity_.RemoveSocket();
  thread_.Unwatch(link);
  Descriptor socket(std::exchange(link->fd, -1));
  if (link->begin == link->end && link->out.empty() && !link->session->retired) {
    thread_.events().AddTunnelLink(std::move(socket), {{"peerId", link->peer->id},
                                                       {"number", uint64_t{link->path->id.number}},
                                                       {"isDialer", is_dialer},
                                                       {"isOfInitiator", is_dialer == link->session->initiator}});
  }
  Remove(link, nullptr);
}

void Links::CountApiLink(const Link* link, bool has_begun) {
  if (link->port != path::Port::kApi) return;
  std::atomic<uint64_t>& count = link->path->counters->port.api_links;
  if ((has_begun ? count++ : --count) == 0) thread_.Emit("api-port");
}

}  // namespace arctic::relay
