// Handshakes, and the life of lines.
#include "endpoint.h"

#include <openssl/rand.h>
#include <string.h>
#include <unistd.h>

#include <algorithm>

namespace arctic::kcp {
namespace {

constexpr int kMostRounds = 8;
constexpr int kMostUnknown = 32;
// HELLOs or knocks before a spare port is tried too, and HELLOs before a dial counts as failing.
constexpr int kUsualTries = 3, kEagerTries = 6;
// A standby is dialed so much later, or it would carry the first flows.
constexpr int64_t kStandbyLateUs = 1'000'000;

Bundle& BundleOf(const Line& line) { return line.association->bundle(); }

}  // namespace

Endpoint::~Endpoint() {
  for (auto& [name, line] : lines_) {
    if (line->gone) continue;
    batch_.Clear();
    line->association->Close(*now_us_, &batch_);
    SendBatch(line.get());
  }
}

void Endpoint::Datagram(uint8_t* bytes, size_t length, const UdpPath& from, int socket, int64_t waited_us) {
  if (length < kHeader || length > kMostDatagram) return;
  if (bytes[0] == static_cast<uint8_t>(Type::kHello)) {
    OnHello(bytes, length, from, socket);
    return;
  }
  // The kernel steers the datagrams that it has joined by the first one.
  if (!IsHere(ThreadOf(Load32(bytes + 4), threads_), bytes, length, from, socket)) return;
  if (bytes[0] == static_cast<uint8_t>(Type::kWelcome)) {
    OnWelcome(bytes, length, from, socket);
    return;
  }
  if (bytes[0] == static_cast<uint8_t>(Type::kKnock)) {
    OnKnock(bytes, length, from, socket);
    return;
  }
  DatagramHeader header;
  if (!DecodeHeader(bytes, length, &header)) return;
  const auto found = lines_.find(header.association);
  if (found == lines_.end()) return;
  Line* line = found->second.get();
  if (!line->association->Receive(bytes, length, *now_us_, waited_us)) return;
  if (!line->confirmed) Confirm(line);
  // The peer is where its newest datagram came from.
  if ((header.counter & kControlBit) == 0 && line->association->NewestFrom(header.counter)) Follow(line, from, socket);
  Touch(BundleOf(*line));
  Touch(line);
  if (heard_.empty() || heard_.back() != line) heard_.push_back(line);
}

// The dialer has used the keys of an accepted line.
void Endpoint::Confirm(Line* line) {
  line->confirmed = true;
  line->timer.Cancel();
  pending_ -= 1;
  // The answer measures the round trip, which the dialer's handshake has told the dialer only.
  line->association->Ping();
  const auto replaced = [line](const Line& one) {
    return &one != line && one.confirmed && one.number == line->number && &BundleOf(one) == &BundleOf(*line);
  };
  for (Line* before : LinesOf(replaced)) End(before, nullptr);
}

void Endpoint::OnHello(const uint8_t* bytes, size_t length, UdpPath from, int socket) {
  Hello hello;
  if (!PeekHello(bytes, length, &hello)) return;
  if (*now_us_ - unknown_since_ > 1'000'000) {
    unknown_since_ = *now_us_;
    unknown_ = 0;
  }
  // Whoever invents sessions has few of them looked up, and cannot keep others from being recognised.
  const std::shared_ptr<Session> session = owner_->FindSession(hello.session, unknown_ < kMostUnknown);
  if (session == nullptr) {
    unknown_ += 1;
    return;
  }
  // The dialer is the initiator of the session when this host is not.
  const bool initiator = !session->initiator;
  if (session->retired || !ProveHello(bytes, session->key, initiator)) return;
  if (!IsHere(owner_->HomeOf(session->peer), bytes, length, from, socket)) return;
  const Id path{session->peer, path::Turned(hello.path)};
  size_t waiting = 0;
  for (auto& [name, line] : lines_) {
    if (line->gone || line->session != session || line->association->dialer() || line->number != path.number) continue;
    if (line->dialer_nonce == hello.nonce) {
      // The answer got lost. One who repeats a HELLO of somebody else gains nothing by hearing it again.
      // The dialer counts on what it is answered now, so its time begins anew: it asks again just when that would be over.
      if (!line->confirmed) AwaitConfirmation(line.get());
      return Answer(path, from, socket, line->welcome, sizeof line->welcome);
    }
    if (!line->confirmed) waiting += 1;
  }
  if (waiting >= kMostPendingOfOne || pending_ >= most_handshakes_) return;
  Welcome welcome;
  welcome.suite = ChooseSuite(settings_.suite, ReadOffer(hello, session->key, initiator));
  welcome.dialer = hello.association;
  welcome.acceptor = FreshName();
  RAND_bytes(welcome.nonce.data(), static_cast<int>(welcome.nonce.size()));
  std::shared_ptr<Bundle> bundle;
  if (path.number != 0) {
    const uint64_t named = Load64(hello.nonce.data());
    const std::vector<Line*> siblings = LinesOf([&](const Line& one) {
      return !one.association->dialer() && one.number != 0 && one.session->peer == path.peer && BundleOf(one).peer_name == named;
    });
    bundle = siblings.empty() ? MakeBundle(false, path) : BundleOf(*siblings[0]).shared_from_this();
    bundle->peer_name = named;
    Store64(welcome.nonce.data(), bundle->name);
  }
  Secrets secrets;
  DeriveSecrets(session->key, session->id, initiator, hello.nonce, welcome.nonce, &secrets);
  // Its first real round trip tells better; a long guess only means patience.
  Line* line = Add(session, path, from, socket, welcome.acceptor,
                   std::make_unique<Association>(false, secrets.to_dialer, secrets.to_acceptor, hello.association, *now_us_, 200'000,
                                                 SettingsFor(welcome.suite, path, bundle)));
  line->dialer_nonce = hello.nonce;
  EncodeWelcome(welcome, bytes, secrets, line->welcome);
  pending_ += 1;
  AwaitConfirmation(line);
  SendUdp(*line->socket, &line->path, line->welcome, sizeof line->welcome);
}

void Endpoint::AwaitConfirmation(Line* line) {
  line->timer.Set(timers_, *now_us_ + handshake_us_, [this, line] {
    if (!line->confirmed) End(line, nullptr);
  });
}

// As long as the HELLO that answers it.
void Endpoint::Knock(const Id& path, const UdpName& to, uint64_t token) {
  uint8_t knock[kHelloLength] = {static_cast<uint8_t>(Type::kKnock)};
  Store64(knock + 4, token);
  SendOn(path, to, knock, sizeof knock, ports_.CountKnock(path, token) > kUsualTries);
}

void Endpoint::OnKnock(const uint8_t* bytes, size_t length, UdpPath from, int socket) {
  for (const auto& [id, dial] : dials_) {
    if (length != kHelloLength || !dial->asking || dial->token != Load64(bytes + 4)) continue;
    dial->sent_at = *now_us_;
    return Answer(id, from, socket, dial->hello, sizeof dial->hello);
  }
}

void Endpoint::OnWelcome(const uint8_t* bytes, size_t length, UdpPath from, int socket) {
  Welcome welcome;
  Dial* dial = nullptr;
  if (PeekWelcome(bytes, length, &welcome)) {
    for (auto& [id, one] : dials_) {
      if (one->asking && one->name == welcome.dialer) dial = one.get();
    }
  }
  if (dial == nullptr || dial->session == nullptr) return;
  Secrets secrets;
  DeriveSecrets(dial->session->key, dial->session->id, dial->session->initiator, dial->nonce, welcome.nonce, &secrets);
  // The peer chooses AEGIS-128L only if it was offered.
  if (!ProveWelcome(bytes, dial->hello, secrets) || (welcome.suite == Suite::kAegis128L && settings_.suite != welcome.suite)) return;
  if (Bundle* bundle = dial->bundle.get()) {
    const uint64_t named = Load64(welcome.nonce.data());
    // The peer has lost the bundle, and its conversations with it.
    if (bundle->peer_name != 0 && bundle->peer_name != named) return Abandon(bundle);
    bundle->peer_name = named;
  }
  dial->asking = false;
  dial->timer.Cancel();
  Line* line = Add(dial->session, dial->path, from, socket, dial->name,
                   std::make_unique<Association>(true, secrets.to_acceptor, secrets.to_dialer, welcome.acceptor, *now_us_,
                                                 *now_us_ - dial->sent_at, SettingsFor(welcome.suite, dial->path, dial->bundle)));
  line->confirmed = true;
  Line* before = std::exchange(dial->up, line);
  // The first datagram under the keys proves this side to the other.
  line->association->Ping();
  line->association->SetProbing(dial->probed);
  Touch(line);
  if (before != nullptr && &BundleOf(*before) == &BundleOf(*line)) {
    // An END could arrive before the new line has joined, and would then end the bundle. The acceptor drops the old line itself.
    End(before, nullptr);
  } else if (before != nullptr) {
    before->retiring = true;
    EndWhenEmpty(before);
  }
  owner_->OnLineUp(dial->path);
}

std::shared_ptr<Holdings> Endpoint::HoldingsOf(const std::string& peer) {
  std::shared_ptr<Holdings> holdings = holdings_[peer].lock();
  if (holdings == nullptr) holdings_[peer] = holdings = std::make_shared<Holdings>();
  return holdings;
}

std::shared_ptr<Bundle> Endpoint::MakeBundle(bool dialer, const Id& path) {
  auto bundle = std::make_shared<Bundle>(dialer, settings_.most_streams, HoldingsOf(path.peer), owner_->RouteOf(path).ledger);
  while (bundle->name == 0) RAND_bytes(reinterpret_cast<uint8_t*>(&bundle->name), sizeof bundle->name);
  return bundle;
}

// All dials on a peer's numbered paths share one.
std::shared_ptr<Bundle> Endpoint::BundleFor(const Dial& dial) {
  if (dial.path.number == 0) return nullptr;
  for (const auto& [id, other] : dials_) {
    if (id.peer == dial.path.peer && other->bundle != nullptr) return other->bundle;
  }
  return MakeBundle(true, dial.path);
}

// Its dials begin again, for a new bundle.
void Endpoint::Abandon(const Bundle* bundle) {
  std::vector<Dial*> dials;
  const std::shared_ptr<const Bundle> kept = bundle->shared_from_this();
  for (const auto& [id, dial] : dials_) {
    if (dial->bundle != kept) continue;
    dial->bundle = nullptr;
    if (std::exchange(dial->up, nullptr) != nullptr) dial->state->Restart();
    dials.push_back(dial.get());
  }
  // An ended one still has data for its readers.
  for (Line* line : LinesOf([bundle](const Line& one) { return &BundleOf(one) == bundle && !bundle->ended(); })) {
    End(line, "the peer has started again");
  }
  for (Dial* dial : dials) {
    if (dial->asking || !dial->timer.armed()) Begin(dial);
  }
}

Settings Endpoint::SettingsFor(Suite suite, const Id& path, std::shared_ptr<Bundle> bundle) {
  Settings settings = settings_;
  settings.suite = suite;
  settings.ledger = owner_->RouteOf(path).ledger;
  settings.holdings = HoldingsOf(path.peer);
  settings.bundle = std::move(bundle);
  return settings;
}

uint32_t Endpoint::FreshName() {
  for (;;) {
    uint32_t name = 0;
    RAND_bytes(reinterpret_cast<uint8_t*>(&name), sizeof name);
    name += static_cast<uint32_t>(thread_ - ThreadOf(name, threads_));
    if (name == 0 || ThreadOf(name, threads_) != thread_ || lines_.count(name) > 0) continue;
    const bool dialed = std::any_of(dials_.begin(), dials_.end(), [name](const auto& one) { return one.second->name == name; });
    if (!dialed) return name;
  }
}

Line* Endpoint::Add(std::shared_ptr<Session> session, const Id& path, const UdpPath& from, int socket, uint32_t name,
                    std::unique_ptr<Association> association) {
  Line* line = lines_.emplace(name, std::make_unique<Line>()).first->second.get();
  const Route route = owner_->RouteOf(path);
  line->name = name;
  line->session = std::move(session);
  line->association = std::move(association);
  line->association->owner = line;
  line->association->standby = route.standby;
  line->number = path.number;
  line->path.mark = route.mark;
  Follow(line, from, socket);
  return line;
}

void Endpoint::Reroute() {
  for (auto& [name, line] : lines_) {
    const Route route = owner_->RouteOf({line->session->peer, line->number});
    line->path.mark = route.mark;
    line->association->standby = route.standby;
  }
}

void Endpoint::Want(const Id& path, const std::optional<UdpName>& to, std::shared_ptr<Session> session, bool probed, path::Kcp* state) {
  std::unique_ptr<Dial>& dial = dials_[path];
  const bool known = dial != nullptr;
  if (!known) {
    dial = std::make_unique<Dial>();
    dial->path = path;
    dial->state = state;
  }
  const bool moved = dial->to.has_value() != to.has_value() || (to && memcmp(&*dial->to, &*to, sizeof *to) != 0);
  dial->to = to;
  dial->probed = probed;
  if (Line* line = UpTo(path)) {
    line->association->SetProbing(probed);
    Touch(line);
  }
  if (known && !moved) return;
  if (session != nullptr) dial->session = std::move(session);
  Begin(dial.get());
}

void Endpoint::Renew(const std::string& peer, std::shared_ptr<Session> session) {
  for (auto& [id, dial] : dials_) {
    if (id.peer == peer && std::exchange(dial->session, session) != session) Begin(dial.get());
  }
}

void Endpoint::Hurry(const Id& path, bool at_once) {
  const auto found = dials_.find(path);
  if (found == dials_.end() || (!at_once && *now_us_ - found->second->sent_at < path::kHurriedUs)) return;
  Dial* dial = found->second.get();
  if (dial->asking) return SayHello(dial);
  // A NAT may have forgotten the line, and its own retransmissions have backed off.
  if (dial->up == nullptr) return;
  // That is likely for a standby, so its first timeout is enough.
  const Association& line = *dial->up->association;
  if (path::Kcp::Doubts(line.UnansweredFor(*now_us_)) || (line.standby && line.doubted)) Begin(dial);
}

void Endpoint::Unwant(const Id& path) {
  const auto found = dials_.find(path);
  if (found == dials_.end()) return;
  Line* line = found->second->up;
  found->second->state->Forget();
  dials_.erase(found);
  if (line == nullptr) return;
  line->retiring = true;
  EndWhenEmpty(line);
}

void Endpoint::Retire(const std::shared_ptr<Session>& session) {
  for (auto& [id, dial] : dials_) {
    if (dial->session == session) Forget(dial.get());
  }
  for (Line* line : LinesOf([&session](const Line& one) { return one.session == session; })) {
    if (!line->association->dialer()) continue;
    // Until the one under the next session is up, this one serves.
    const auto dial = dials_.find({session->peer, line->number});
    const bool serves = dial != dials_.end() && dial->second->up == line;
    if (serves && dial->second->session != nullptr) continue;
    if (serves) {
      dial->second->up = nullptr;
      dial->second->state->Restart();
    }
    line->retiring = true;
    EndWhenEmpty(line);
  }
}

void Endpoint::Remove(const std::string& peer) {
  for (auto& [id, dial] : dials_) {
    if (id.peer == peer) Forget(dial.get());
  }
  for (Line* line : LinesOf([&peer](const Line& one) { return one.session->peer == peer; })) Leave(line);
}

// Until there is another session nobody is asked.
void Endpoint::Forget(Dial* dial) {
  dial->session = nullptr;
  dial->asking = false;
  dial->timer.Cancel();
}

std::vector<Line*> Endpoint::LinesOf(const std::function<bool(const Line&)>& which) const {
  std::vector<Line*> lines;
  for (const auto& [name, line] : lines_) {
    if (!line->gone && which(*line)) lines.push_back(line.get());
  }
  return lines;
}

void Endpoint::Begin(Dial* dial) {
  dial->timer.Cancel();
  if (dial->to && !ports_.Has(*dial->to)) {
    dial->state->OnFault(*now_us_, *now_us_, path::Cause::kNoRoute);
    return dial->state->OnFailingFor(kNever);
  }
  if (dial->session == nullptr) return;
  dial->bundle = BundleFor(*dial);
  dial->name = FreshName();
  RAND_bytes(dial->nonce.data(), static_cast<int>(dial->nonce.size()));
  RAND_bytes(reinterpret_cast<uint8_t*>(&dial->token), sizeof dial->token);
  dial->token = uint64_t{FreshName()} << 32 | dial->token >> 32;
  Hello hello;
  hello.association = dial->name;
  hello.session = dial->session->id;
  hello.nonce = dial->nonce;
  if (dial->bundle != nullptr) {
    hello.path = dial->path.number;
    Store64(hello.nonce.data(), dial->bundle->name);
  }
  WriteOffer(settings_.suite, dial->session->key, dial->session->initiator, &hello);
  dial->nonce = hello.nonce;
  EncodeHello(hello, dial->session->key, dial->session->initiator, dial->hello);
  dial->asking = true;
  dial->attempts = 0;
  dial->began_at = dial->sent_at = *now_us_;
  if (dial->up != nullptr || !owner_->RouteOf(dial->path).standby) return SayHello(dial);
  dial->timer.Set(timers_, *now_us_ + kStandbyLateUs, [this, dial] { SayHello(dial); });
}

void Endpoint::SayHello(Dial* dial) {
  if (dial->attempts == 0) dial->began_at = *now_us_;
  if (dial->up == nullptr) {
    const int64_t failing_us = *now_us_ - dial->began_at;
    dial->state->OnFailingFor(failing_us);
    if (path::Kcp::Doubts(failing_us)) {
      const Socket socket = dial->to ? ports_.Usual(dial->path, *dial->to) : nullptr;
      dial->state->OnFault(dial->began_at, dial->sent_at, Ports::CauseOf(socket, dial->error));
    }
  }
  const bool failing = dial->attempts >= kEagerTries || dial->state->phase() == path::Phase::kDown;
  if (owner_->AllowsHello(dial->path, failing)) {
    dial->attempts += 1;
    dial->sent_at = *now_us_;
    if (dial->to) dial->error = SendOn(dial->path, *dial->to, dial->hello, sizeof dial->hello, dial->attempts > kUsualTries);
    owner_->AskForKnock(dial->path, dial->token);
    // A NAT with random ports lets a HELLO in only at the port from which the peer's own line comes.
    const auto is_peers = [dial](const Line& one) {
      return one.confirmed && !one.association->dialer() && one.session == dial->session && one.number == dial->path.number;
    };
    for (Line* line : dial->attempts > 1 ? LinesOf(is_peers) : std::vector<Line*>{}) {
      SendUdp(*line->socket, &line->path, dial->hello, sizeof dial->hello);
    }
  }
  dial->timer.Set(timers_, *now_us_ + path::Kcp::HelloWait(dial->attempts), [this, dial] { SayHello(dial); });
}

Line* Endpoint::UpTo(const Id& path) {
  const auto found = dials_.find(path);
  if (found == dials_.end() || found->second->up == nullptr) return nullptr;
  Line* line = found->second->up;
  return line->gone || line->association->dead() || line->association->ended() ? nullptr : line;
}

void Endpoint::Touch(Line* line) {
  if (line->dirty || line->gone) return;
  line->dirty = true;
  dirty_.push_back(line);
}

void Endpoint::Touch(const Bundle& bundle) {
  // The others go by what the lead has left.
  if (bundle.lanes.lead() != nullptr) Touch(static_cast<Line*>(bundle.lanes.lead()->owner));
  for (const Lane* lane : bundle.lanes.all()) Touch(static_cast<Line*>(lane->owner));
}

void Endpoint::Flush() {
  for (int round = 0; round < kMostRounds && !dirty_.empty(); round += 1) {
    std::vector<Line*> lines;
    lines.swap(dirty_);
    for (Line* line : lines) {
      line->dirty = false;
      if (!line->gone) Pump(line);
    }
  }
  graveyard_.clear();
}

void Endpoint::Pump(Line* line) {
  Association& association = *line->association;
  for (int batches = 0; batches < kMostRounds; batches += 1) {
    // An old time of departure would look like a queue on the line.
    owner_->ReadClock();
    batch_.Clear();
    association.Send(*now_us_, &batch_);
    SendBatch(line);
    if (batch_.room() > Batch::kMost / 2) break;
  }
  if (association.bundle().TakeHandedOver() && association.bundle().lanes.several()) Touch(association.bundle());
  if (!association.dead()) owner_->OnStreams(line);
  if (association.ended() && !line->retiring) Succeed(line);
  const auto dial = line->retiring ? dials_.find({line->session->peer, line->number}) : dials_.end();
  const Line* successor = dial == dials_.end() ? nullptr : dial->second->up;
  // The peer answers on the successor long after it fell silent here, so it no longer has this one.
  if (successor != nullptr && association.dialer() &&
      path::Kcp::Doubts(association.UnansweredFor(successor->association->confirmed_at))) {
    End(line, "the peer has started again");
    return;
  }
  if (association.dead()) {
    End(line, association.reason());
    return;
  }
  if (line->gone) return;
  streams_ += association.bundle().streams() - line->streams;
  line->streams = association.bundle().streams();
  EndWhenEmpty(line);
  if (line->gone || !line->confirmed) return;
  const int64_t next = association.NextAt(*now_us_);
  if (next != kNever) {
    line->timer.Set(timers_, std::max(next, *now_us_ + 1), [this, line] { Touch(line); });
  }
}

void Endpoint::EndWhenEmpty(Line* line) {
  if (!line->retiring || line->gone || (BundleOf(*line).streams() > 0 && !BundleOf(*line).lanes.several())) return;
  Leave(line);
}

// Tells the peer, and ends it.
void Endpoint::Leave(Line* line) {
  batch_.Clear();
  line->association->Close(*now_us_, &batch_);
  SendBatch(line);
  End(line, nullptr);
}

// `reason` is for the log; null when this side wanted it so.
void Endpoint::End(Line* line, const char* reason) {
  if (line->gone) return;
  line->gone = true;
  streams_ -= line->streams;
  line->timer.Cancel();
  if (!line->confirmed) pending_ -= 1;
  line->association->Fail("closed");
  Touch(BundleOf(*line));
  owner_->OnLineDown(line, reason);
  // Timers and lists may name it until the end of the round.
  const auto found = lines_.find(line->name);
  graveyard_.push_back(std::move(found->second));
  lines_.erase(found);
  dirty_.erase(std::remove(dirty_.begin(), dirty_.end(), line), dirty_.end());
  Succeed(line);
}

// It has no further flows; whoever dialed it asks for the next.
void Endpoint::Succeed(Line* line) {
  line->retiring = true;
  const Bundle& bundle = BundleOf(*line);
  const bool over = line->association->dialer() && bundle.name != 0 && (bundle.ended() || bundle.lanes.lead() == nullptr);
  for (auto& [id, dial] : dials_) {
    if (dial->up != line) continue;
    dial->up = nullptr;
    if (line->association->unusable()) {
      // Handshakes would get through, and nothing after them.
      dial->state->OnFault(*now_us_, *now_us_, path::Cause::kSize);
      dial->state->OnFailingFor(kNever);
      if (!dial->asking) dial->timer.Set(timers_, *now_us_ + path::Kcp::kUnusableUs, [this, one = dial.get()] { Begin(one); });
      continue;
    }
    dial->state->Restart();
    if (!dial->asking && !over) Begin(dial.get());
  }
  if (over) Abandon(&bundle);
}

}  // namespace arctic::kcp
