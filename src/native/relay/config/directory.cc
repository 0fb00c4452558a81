#include "directory.h"

#include "../wire/sockets.h"

namespace arctic::relay {
namespace {

// The bits of a mark that name the service. The firewall and other programs use the rest.
constexpr uint32_t kServiceBits = 0xff003fff;

template <typename Map, typename Name>
typename Map::mapped_type Lookup(const Map& map, const Name& name) {
  const auto found = map.find(name);
  return found == map.end() ? nullptr : found->second;
}

// Flows end when their service drops their peer, or stops being transparent: replies to its open connections have the client's
// address, and the firewall no longer delivers those to the relay.
bool Continues(const Service& before, const Service& next) {
  return next.HasExit(before.peer) && (next.transparent || !before.transparent);
}

// True if the change affects flows.
bool Update(Directory::Services* states, const ServiceTable& table) {
  bool affects = false;
  for (auto one = states->begin(); one != states->end();) {
    ServiceState& state = *one->second;
    const auto next = table.find(one->first);
    state.removed = next == table.end() || next->second.counters != state.counters;
    affects = affects || state.removed || next->second.config->peer != state.config->peer || next->second.bucket != state.bucket;
    one = state.removed ? states->erase(one) : std::next(one);
  }
  for (const auto& [id, next] : table) {
    std::shared_ptr<ServiceState>& state = (*states)[id];
    if (state == nullptr) state = std::make_shared<ServiceState>();
    *state = next;
  }
  return affects;
}

}  // namespace

std::string Hex(const SessionId& id) {
  static constexpr char kDigits[] = "0123456789abcdef";
  std::string text;
  for (const uint8_t byte : id) {
    text += kDigits[byte >> 4];
    text += kDigits[byte & 15];
  }
  return text;
}

ServiceTable NextServices(ServiceTable before, std::vector<Service> services, Side side, Counters* counters, int64_t now_us) {
  const char* name = side == Side::kEntry ? "entry" : "exit";
  ServiceTable next;
  for (Service& service : services) {
    ServiceState& state = next[service.id];
    if (auto kept = before.extract(service.id); kept && Continues(*kept.mapped().config, service)) {
      state = std::move(kept.mapped());
    } else {
      counters->ForgetService(service.id, name);
      state.counters = counters->Service(service.id, name);
    }
    if (state.config == nullptr || state.config->bits_per_second != service.bits_per_second) {
      // A change of the rate grants no new burst.
      const bool full = state.bucket == nullptr;
      state.bucket = service.bits_per_second == 0 ? nullptr : std::make_shared<TokenBucket>(service.bits_per_second, full, now_us);
    }
    state.config = std::make_shared<const Service>(std::move(service));
  }
  for (const auto& [id, state] : before) counters->ForgetService(id, name);
  return next;
}

Directory::Changes Directory::Apply(const Configuration& config) {
  Changes changes;
  changes.affect_flows = Update(&exits_, config.exits);
  changes.affect_flows |= Update(&entries_, config.entries);
  for (auto& [id, peer] : peers_) peer->configured = peer->wanted = peer->warm = peer->served = false;
  for (const PeerAddress& given : config.peers) {
    Peer* peer = PeerOf(given.id);
    if (peer->path.port != 0 && KeyOf(peer->path.address, peer->path.port) != KeyOf(given.address, given.port)) changes.moved.push_back(peer);
    peer->configured = true;
    peer->path.address = given.address;
    peer->path.port = given.port;
  }
  by_mark_.clear();
  const auto warm = [](Peer* peer) {
    peer->wanted = true;
    peer->warm = peer->configured;
  };
  for (const auto& [id, state] : entries_) {
    by_mark_[state->config->mark & kServiceBits] = state;
    warm(PeerOf(state->config->peer));
    for (const std::string& standby : state->config->standby) warm(PeerOf(standby));
  }
  for (const auto& [id, state] : exits_) {
    Peer* peer = PeerOf(state->config->peer);
    peer->served = peer->configured;
  }
  return changes;
}

std::shared_ptr<ServiceState> Directory::Find(Side side, const std::string& id) const {
  return Lookup(side == Side::kEntry ? entries_ : exits_, id);
}

std::shared_ptr<ServiceState> Directory::FindByMark(uint32_t mark) const {
  return mark == 0 ? nullptr : Lookup(by_mark_, mark & kServiceBits);
}

Peer* Directory::PeerOf(const std::string& id) {
  std::unique_ptr<Peer>& peer = peers_[id];
  if (peer == nullptr) {
    peer = std::make_unique<Peer>();
    peer->id = id;
    peer->roster = &rosters_.Of(id);
    Path& path = peer->path;
    path.pool = &pools_.Of(id);
    path.counters = counters_.Peer(id);
    path.ledger = counters_.atlas->Of(id);
    path.tcp = &path.counters->tcp;
    path.kcp = &path.counters->kcp;
  }
  return peer.get();
}

std::shared_ptr<Session> Directory::AddSession(const SetSession& given) {
  std::shared_ptr<Session>& session = sessions_[given.id];
  if (session == nullptr) {
    session = std::make_shared<Session>();
    session->id = given.id;
    session->key = given.key;
    session->peer = given.peer;
    session->initiator = given.initiator;
    session->resumes = given.resumes;
    session->chacha = given.chacha;
    PeerOf(given.peer)->roster->AddSession(given.id);
  }
  if (given.current) PeerOf(given.peer)->current = session;
  return session;
}

std::shared_ptr<Session> Directory::FindSession(const SessionId& id) const { return Lookup(sessions_, id); }

std::shared_ptr<Session> Directory::RetireSession(const SessionId& id) {
  const std::shared_ptr<Session> session = FindSession(id);
  if (session == nullptr) return nullptr;
  sessions_.erase(id);
  session->retired = true;
  const auto peer = peers_.find(session->peer);
  if (peer != peers_.end() && peer->second->current == session) peer->second->current = nullptr;
  return session;
}

}  // namespace arctic::relay
