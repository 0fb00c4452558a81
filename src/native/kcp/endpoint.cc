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

}  // namespace

Endpoint::~Endpoint() {
  for (auto& [name, line] : lines_) {
    if (line->gone) continue;
    batch_.Clear();
    line->association->Close(*now_us_, &batch_);
    SendBatch(line.get());
  }
  for (const int socket : sockets_) {
    if (socket >= 0) close(socket);
  }
}

void Endpoint::Datagram(uint8_t* bytes, size_t length, const UdpPath& from, int socket, int64_t waited_us) {
  if (length == 0) return;
  if (bytes[0] == static_cast<uint8_t>(Type::kHello)) {
    OnHello(bytes, length, from, socket);
    return;
  }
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
  if (!line->confirmed) {
    line->confirmed = true;
    line->timer.Cancel();
    pending_ -= 1;
    // The answer measures the round trip, which the dialer's handshake has told the dialer only.
    line->association->Ping();
  }
  // The peer is where its newest datagram came from.
  if ((header.counter & kControlBit) == 0 && line->association->NewestFrom(header.counter)) {
    line->path.Follow(from, socket);
    line->socket = socket;
  }
  if (!line->dirty) {
    line->dirty = true;
    dirty_.push_back(line);
  }
  if (heard_.empty() || heard_.back() != line) heard_.push_back(line);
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
  size_t waiting = 0;
  for (auto& [name, line] : lines_) {
    if (line->gone || line->session != session || line->association->dialer()) continue;
    if (line->dialer_nonce == hello.nonce) {
      // The answer got lost. One who repeats a HELLO of somebody else gains nothing by hearing it again.
      // The dialer counts on what it is answered now, so its time begins anew: it asks again just when that would be over.
      if (!line->confirmed) AwaitConfirmation(line.get());
      SendUdp(socket, &from, line->welcome, sizeof line->welcome);
      return;
    }
    if (!line->confirmed) waiting += 1;
  }
  if (waiting >= kMostPendingOfOne || pending_ >= most_handshakes_) return;
  Welcome welcome;
  welcome.suite = session->Choose(settings_.suite, ReadOffer(hello, session->key, initiator));
  welcome.dialer = hello.association;
  welcome.acceptor = FreshName();
  RAND_bytes(welcome.nonce.data(), static_cast<int>(welcome.nonce.size()));
  Secrets secrets;
  DeriveSecrets(session->key, session->id, initiator, hello.nonce, welcome.nonce, &secrets);
  Line* line = Add(session, from, socket, welcome.acceptor);
  line->dialer_nonce = hello.nonce;
  // Its first real round trip tells better; a long guess only means patience.
  line->association = std::make_unique<Association>(false, secrets.to_dialer, secrets.to_acceptor, hello.association, *now_us_,
                                                    200'000, SettingsFor(welcome.suite, session->peer));
  EncodeWelcome(welcome, bytes, secrets, line->welcome);
  pending_ += 1;
  AwaitConfirmation(line);
  SendUdp(socket, &from, line->welcome, sizeof line->welcome);
}

void Endpoint::AwaitConfirmation(Line* line) {
  line->timer.Set(timers_, *now_us_ + handshake_us_, [this, line] {
    if (!line->confirmed) End(line, nullptr);
  });
}

// As long as the HELLO that answers it.
void Endpoint::Knock(const sockaddr_storage& to, socklen_t length, uint64_t token) {
  uint8_t knock[kHelloLength] = {static_cast<uint8_t>(Type::kKnock)};
  Store64(knock + 4, token);
  sendto(SocketFor(to), knock, sizeof knock, 0, reinterpret_cast<const sockaddr*>(&to), length);
}

void Endpoint::OnKnock(const uint8_t* bytes, size_t length, UdpPath from, int socket) {
  for (const auto& [id, dial] : dials_) {
    if (length != kHelloLength || !dial->asking || dial->token != Load64(bytes + 4)) continue;
    dial->sent_at = *now_us_;
    SendUdp(socket, &from, dial->hello, sizeof dial->hello);
    return;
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
  dial->asking = false;
  dial->timer.Cancel();
  Line* line = Add(dial->session, from, socket, dial->name);
  line->confirmed = true;
  line->association = std::make_unique<Association>(true, secrets.to_acceptor, secrets.to_dialer, welcome.acceptor, *now_us_,
                                                    *now_us_ - dial->sent_at, SettingsFor(welcome.suite, dial->peer));
  Line* before = dial->up;
  dial->up = line;
  // The first datagram under the keys proves this side to the other.
  line->association->Ping();
  line->association->SetProbing(dial->probed);
  Touch(line);
  if (before != nullptr) {
    before->retiring = true;
    EndWhenEmpty(before);
  }
  owner_->OnLineUp(dial->peer);
}

Settings Endpoint::SettingsFor(Suite suite, const std::string& peer) {
  Settings settings = settings_;
  settings.suite = suite;
  settings.ledger = owner_->LedgerOf(peer);
  std::weak_ptr<Holdings>& known = holdings_[peer];
  settings.holdings = known.lock();
  if (settings.holdings == nullptr) known = settings.holdings = std::make_shared<Holdings>();
  return settings;
}

uint32_t Endpoint::FreshName() {
  for (;;) {
    uint32_t name = 0;
    RAND_bytes(reinterpret_cast<uint8_t*>(&name), sizeof name);
    if (name == 0 || lines_.count(name) > 0) continue;
    const bool dialed = std::any_of(dials_.begin(), dials_.end(), [name](const auto& one) { return one.second->name == name; });
    if (!dialed) return name;
  }
}

Line* Endpoint::Add(std::shared_ptr<Session> session, const UdpPath& path, int socket, uint32_t name) {
  auto line = std::make_unique<Line>();
  Line* raw = line.get();
  raw->name = name;
  raw->session = std::move(session);
  raw->path.Follow(path, socket);
  raw->socket = socket;
  lines_.emplace(name, std::move(line));
  return raw;
}

void Endpoint::Want(const std::string& peer, const sockaddr_storage& to, socklen_t length, std::shared_ptr<Session> session,
                    bool probed, path::Kcp* state) {
  std::unique_ptr<Dial>& dial = dials_[peer];
  const bool known = dial != nullptr;
  if (!known) {
    dial = std::make_unique<Dial>();
    dial->peer = peer;
    dial->state = state;
  }
  const bool moved = dial->to_length != length || memcmp(&dial->to, &to, length) != 0;
  memcpy(&dial->to, &to, length);
  dial->to_length = length;
  dial->probed = probed;
  if (Line* line = UpTo(peer)) {
    line->association->SetProbing(probed);
    Touch(line);
  }
  if (known && !moved) return;
  if (session != nullptr) dial->session = std::move(session);
  Begin(dial.get());
}

void Endpoint::Renew(const std::string& peer, std::shared_ptr<Session> session) {
  const auto found = dials_.find(peer);
  if (found == dials_.end() || found->second->session == session) return;
  found->second->session = std::move(session);
  Begin(found->second.get());
}

void Endpoint::Hurry(const std::string& peer, bool at_once) {
  const auto found = dials_.find(peer);
  if (found == dials_.end() || (!at_once && *now_us_ - found->second->sent_at < path::kHurriedUs)) return;
  Dial* dial = found->second.get();
  if (dial->asking) return SayHello(dial);
  // A NAT may have forgotten the line, and its own retransmissions have backed off.
  if (dial->up != nullptr && path::Kcp::Doubts(dial->up->association->UnansweredFor(*now_us_))) Begin(dial);
}

void Endpoint::Unwant(const std::string& peer) {
  const auto found = dials_.find(peer);
  if (found == dials_.end()) return;
  Line* line = found->second->up;
  found->second->state->Restart();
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
    const auto dial = dials_.find(session->peer);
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
  const auto dial = dials_.find(peer);
  if (dial != dials_.end()) Forget(dial->second.get());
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
  if (SocketFor(dial->to) < 0) return dial->state->OnFailingFor(Association::kNever);
  if (dial->session == nullptr) return;
  dial->name = FreshName();
  RAND_bytes(dial->nonce.data(), static_cast<int>(dial->nonce.size()));
  RAND_bytes(reinterpret_cast<uint8_t*>(&dial->token), sizeof dial->token);
  Hello hello;
  hello.association = dial->name;
  hello.session = dial->session->id;
  hello.nonce = dial->nonce;
  WriteOffer(dial->session->Offer(settings_.suite), dial->session->key, dial->session->initiator, &hello);
  dial->nonce = hello.nonce;
  EncodeHello(hello, dial->session->key, dial->session->initiator, dial->hello);
  dial->asking = true;
  dial->attempts = 0;
  dial->began_at = *now_us_;
  SayHello(dial);
}

void Endpoint::SayHello(Dial* dial) {
  if (dial->up == nullptr) dial->state->OnFailingFor(*now_us_ - dial->began_at);
  dial->attempts += 1;
  dial->sent_at = *now_us_;
  sendto(SocketFor(dial->to), dial->hello, sizeof dial->hello, 0, reinterpret_cast<const sockaddr*>(&dial->to), dial->to_length);
  owner_->AskForKnock(dial->peer, dial->token);
  dial->timer.Set(timers_, *now_us_ + path::Kcp::HelloWait(dial->attempts), [this, dial] { SayHello(dial); });
}

Line* Endpoint::UpTo(const std::string& peer) {
  const auto found = dials_.find(peer);
  if (found == dials_.end() || found->second->up == nullptr) return nullptr;
  Line* line = found->second->up;
  return line->gone || line->association->dead() || line->association->ended() ? nullptr : line;
}

void Endpoint::Touch(Line* line) {
  if (line->dirty || line->gone) return;
  line->dirty = true;
  dirty_.push_back(line);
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
  if (!association.dead()) owner_->OnStreams(line);
  if (association.ended() && !line->retiring) Succeed(line);
  const auto dial = line->retiring ? dials_.find(line->session->peer) : dials_.end();
  const Line* successor = dial == dials_.end() ? nullptr : dial->second->up;
  // The peer answers on the successor long after it fell silent here, so it no longer has this one.
  if (successor != nullptr && association.dialer() &&
      path::Kcp::Doubts(association.UnansweredFor(successor->association->confirmed_at()))) {
    End(line, "the peer has started again");
    return;
  }
  if (association.dead()) {
    End(line, association.reason());
    return;
  }
  if (line->gone) return;
  streams_ += association.streams() - line->streams;
  line->streams = association.streams();
  EndWhenEmpty(line);
  if (line->gone || !line->confirmed) return;
  const int64_t next = association.NextAt(*now_us_);
  if (next != Association::kNever) {
    line->timer.Set(timers_, std::max(next, *now_us_ + 1), [this, line] { Touch(line); });
  }
}

void Endpoint::EndWhenEmpty(Line* line) {
  if (!line->retiring || line->gone || line->association->streams() > 0) return;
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
  for (auto& [id, dial] : dials_) {
    if (dial->up != line) continue;
    dial->up = nullptr;
    if (line->association->unusable()) {
      // Handshakes would get through, and nothing after them.
      dial->state->OnFailingFor(Association::kNever);
      if (!dial->asking) dial->timer.Set(timers_, *now_us_ + path::Kcp::kUnusableUs, [this, one = dial.get()] { Begin(one); });
      continue;
    }
    dial->state->Restart();
    if (!dial->asking) Begin(dial.get());
  }
}

}  // namespace arctic::kcp
