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

bool Differ(const Service& one, const Service& other) {
  return one.peer != other.peer || one.traffic_class != other.traffic_class || one.avoids_standby != other.avoids_standby;
}

// True if the change affects flows.
bool Update(Directory::Services* states, const ServiceTable& table) {
  bool affects = false;
  for (auto one = states->begin(); one != states->end();) {
    ServiceState& state = *one->second;
    const auto next = table.find(one->first);
    state.removed = next == table.end() || next->second.counters != state.counters;
    affects = affects || state.removed || Differ(*next->second.config, *state.config) || next->second.bucket != state.bucket;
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
      state.counters = counters->Service(service.account(), name);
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

path::Rank Peer::BestRank(int64_t now_us, bool avoids_standby) const {
  path::Rank best = path::Rank::kUnused;
  for (const Path* path : configured_paths) best = std::min(best, path->Rank(now_us, avoids_standby));
  return best;
}

path::Phase Peer::TcpPhase() const {
  path::Phase best = configured_paths.empty() ? paths.at(0).tcp->phase() : path::Phase::kDown;
  for (const Path* path : configured_paths) best = Better(best, path->tcp->phase());
  return best;
}

path::Phase Peer::KcpPhase() const {
  path::Phase best = configured_paths.empty() ? paths.at(0).kcp->phase() : path::Phase::kDown;
  for (const Path* path : configured_paths) best = Better(best, path->kcp->phase());
  return best;
}

bool Peer::GoneSince(int64_t since, int64_t now_us) const {
  int64_t gone_at = 0;
  for (const auto& [number, path] : paths) gone_at = std::max(gone_at, path.tcp->GoneAt(now_us));
  if (gone_at == 0 || gone_at < since) return false;
  // A new session right after the sign is a successor's, so its links do not speak for the old flows.
  if (agreed_at >= gone_at && agreed_at - gone_at < path::kDownUs) return true;
  return std::none_of(paths.begin(), paths.end(), [&](const auto& one) {
    const path::Tcp& state = *one.second.tcp;
    return state.Outlives(gone_at) ||
           (one.second.configured && state.phase() == path::Phase::kUp && state.GoneAt(now_us) < since);
  });
}

bool Peer::Works(const Path& path) const {
  return (!warm || path.tcp->phase() == path::Phase::kUp) && (!served || path.counters->served.phase() == path::Phase::kUp);
}

bool Peer::HasOtherUp(const Path* path) const {
  return std::any_of(configured_paths.begin(), configured_paths.end(),
                     [path](const Path* one) { return one != path && one->tcp->phase() == path::Phase::kUp; });
}

bool Directory::HasOtherStrays() const {
  for (const auto& [id, peer] : peers_) {
    for (const auto& [number, path] : peer->paths) {
      if (path.configured == path.stray && path.stray != peer->Offers(path)) return true;
    }
  }
  return false;
}

void Directory::Configure(Peer* peer, const PeerAddress& given, int64_t now_us, Changes* changes) {
  std::vector<Path*>* moved = &changes->moved;
  const std::vector<Path*> before = std::exchange(peer->configured_paths, {});
  const auto where = [](const Path* path) { return std::pair(path->address ? KeyOf(*path->address, path->port) : "", path->mark); };
  const PathSetting only{0, 0, given.address, false};
  std::vector<PathSetting> settings = given.paths.empty() ? std::vector{only} : given.paths;
  for (const PathSetting& setting : settings) PathOf(peer, setting.number)->configured = true;
  for (auto& [number, path] : peer->paths) {
    path.stray = !path.configured && peer->Offers(path);
    if (!path.stray) continue;
    // Only the first uplink of a host is sure not to be metered.
    const bool standby = path.port != 0 ? path.standby : number >> 4 > 1 || (number & 15) > 1;
    settings.push_back(number == 0 ? only : PathSetting{number, 0, std::nullopt, standby, path.sharers});
  }
  for (const PathSetting& setting : settings) {
    Path* path = PathOf(peer, setting.number);
    const auto was = where(path);
    const bool known = path->port != 0;
    path->address = setting.address;
    path->port = given.port;
    path->mark = setting.mark;
    path->standby = setting.standby;
    path->configured = true;
    path->sharers = setting.sharers;
    if (known && was != where(path)) moved->push_back(path);
    peer->configured_paths.push_back(path);
  }
  for (Path* path : peer->configured_paths) {
    const bool kept = std::count(before.begin(), before.end(), path) > 0;
    if (before == peer->configured_paths || (kept && path->tcp->reached())) continue;
    path->configured_at = now_us;
    if (!given.paths.empty()) changes->untried.push_back(path);
  }
  for (Path* path : before) {
    if (!path->configured) moved->push_back(path);
  }
  if (!given.paths.empty() || settings.size() != 1) has_uplinks_ = true;
}

Directory::Changes Directory::Apply(const Configuration& config, int64_t now_us) {
  Changes changes;
  changes.affect_flows = Update(&exits_, config.exits);
  changes.affect_flows |= Update(&entries_, config.entries);
  for (auto& [id, peer] : peers_) {
    peer->configured = peer->wanted = peer->warm = peer->served = false;
    for (auto& [number, path] : peer->paths) path.configured = path.stray = false;
  }
  uint32_t standbys = 0;
  for (const PeerAddress& given : config.peers) {
    Peer* peer = PeerOf(given.id);
    peer->configured = true;
    peer->api_port = given.api_port;
    Configure(peer, given, now_us, &changes);
    for (Path* path : peer->configured_paths) path->place = path->standby ? standbys++ : 0;
  }
  for (auto& [id, peer] : peers_) {
    if (!peer->configured) peer->configured_paths.clear();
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

bool Directory::MaySpill(const ServiceState& service) {
  return service.config->has_tunnel && PeerOf(service.config->peer)->current != nullptr;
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
    peer->home = homes_.Of(id);
    PathOf(peer.get(), 0);
  }
  return peer.get();
}

Path* Directory::PathOf(Peer* peer, path::Number number) {
  Path& path = peer->paths[number];
  if (path.peer != nullptr) return &path;
  const std::string name = path::NameOf(peer->id, number);
  path.peer = peer;
  path.id = {peer->id, number};
  path.pool = &pools_.Of(name);
  path.counters = counters_.Peer(name);
  path.ledger = counters_.atlas->Of(name);
  path.tcp = &path.counters->tcp;
  path.kcp = &path.counters->kcp;
  path.rest = &path.counters->rest;
  return &path;
}

std::shared_ptr<Session> Directory::AddSession(const SetSession& given) {
  std::shared_ptr<Session>& session = sessions_[given.id];
  if (session == nullptr) {
    session = std::make_shared<Session>();
    session->id = given.id;
    session->key = given.key;
    session->peer = given.peer;
    session->initiator = given.initiator;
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
