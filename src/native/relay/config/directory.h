// The configuration in force: services, peers and sessions. Each thread has its own directory, and reads it without a lock.
#pragma once

#include <map>
#include <memory>
#include <unordered_map>

#include "../../crypto/session.h"
#include "homes.h"
#include "locked.h"
#include "path.h"
#include "roster.h"
#include "token_bucket.h"

namespace arctic::relay {

// One side of a service. All threads share the three objects.
struct ServiceState {
  std::shared_ptr<const Service> config;
  std::shared_ptr<ServiceCounters> counters;
  // Limits the bytes that this side reads from its local connections. Null without a limit; another rate is another bucket.
  std::shared_ptr<TokenBucket> bucket;
  // The service is no longer configured, and its flows end.
  bool removed = false;
};
using ServiceTable = std::unordered_map<std::string, ServiceState>;

// The table that follows `before`. A service keeps its counters and its bucket for as long as its flows can continue.
ServiceTable NextServices(ServiceTable before, std::vector<Service> services, Side side, Counters* counters, int64_t now_us);

// A Configure command as the threads get it.
struct Configuration {
  ServiceTable entries, exits;
  std::vector<PeerAddress> peers;
};

struct Peer {
  std::string id;
  bool configured = false;
  // It is an exit of a service that enters here; `warm` if it has an address, too.
  bool wanted = false, warm = false;
  // It is the entry of a service that exits here.
  bool served = false;
  // 0 if it takes no links there.
  uint16_t api_port = 0;
  // Links are dialed under this session.
  std::shared_ptr<Session> current;
  // When its newest session became known.
  int64_t agreed_at = 0;
  // All threads share it.
  Roster* roster = nullptr;
  // The thread of its KCP.
  size_t home = 0;
  // Made on first use, and kept. Path 0 is always there.
  std::map<path::Number, Path> paths;
  // In the order of their numbers, the declared ones before the strays.
  std::vector<Path*> configured_paths;
  // First thread, and for KCP its home: the phases that TypeScript knows, and the direction of its busy flows.
  path::Phase told_tcp = path::Phase::kProbing, told_kcp = path::Phase::kProbing;
  bool sends_most = false;
  // First thread: when an active path last worked, and whether all paths were down at the last look.
  int64_t worked_at = 0;
  bool cut_off = false;

  Path* PathOf(path::Number number) { return &paths.at(number); }
  // Its agent has said farewell, which ends all its sessions.
  bool Stops() const { return current == nullptr; }
  // The two ends learn of uplinks at different times, and a full disk keeps one behind for long. An exit behind NAT can only be
  // reached on the paths that it has, so its call link makes a path usable that is not declared here.
  bool Offers(const Path& path) const { return configured && !Stops() && path.pool->calls.holder().number != 0; }
  size_t WarmLinks(const Path& path, const Limits& limits, int64_t now_us) const {
    if (!warm || !path.configured) return path.witnessed ? 1 : 0;
    return std::min(limits.warm, path.standby ? 1 : path.IsIdle(now_us, limits) ? limits.idle_warm : limits.warm);
  }
  path::Rank BestRank(int64_t now_us, bool avoids_standby = false) const;
  bool HasOnlyStandby(int64_t now_us) const { return BestRank(now_us) == path::Rank::kStandby; }
  // Over TCP and KCP: that of its best path.
  path::Phase TcpPhase() const;
  path::Phase KcpPhase() const;
  // One path shows that its agent has ended, none has heard it since, and no other is up.
  bool GoneSince(int64_t since, int64_t now_us) const;
  // The path works for each of this host's roles towards the peer.
  bool Works(const Path& path) const;
  bool HasOtherUp(const Path* path) const;
};

class Directory {
 public:
  using Services = std::unordered_map<std::string, std::shared_ptr<ServiceState>>;
  struct Changes {
    // A service was removed, or has another exit, rate, class or rule for standbys.
    bool affect_flows = false;
    // Paths with a new address or mark, and those that have come or gone beside others.
    std::vector<Path*> moved;
    // Paths that have come, and those that were failing when others came or went. Their uplinks may be others now.
    std::vector<Path*> untried;
  };

  Directory(Counters& counters, ByPeer<Roster>& rosters, ByPeer<PoolLedger>& pools, Homes& homes)
      : counters_(counters), rosters_(rosters), pools_(pools), homes_(homes) {}

  Changes Apply(const Configuration& config, int64_t now_us);
  // A call link has come or gone on a path that is not declared, so the configuration has to be applied again.
  bool HasOtherStrays() const;
  // Some peer has had another path than 0.
  bool has_uplinks() const { return has_uplinks_; }
  // Lookups answer null for an unknown name.
  std::shared_ptr<ServiceState> Find(Side side, const std::string& id) const;
  std::shared_ptr<ServiceState> FindByMark(uint32_t mark) const;
  // Whether the tunnel can carry the TCP of a service that enters here.
  bool MaySpill(const ServiceState& service);
  const Services& entries() const { return entries_; }

  // Made on first use, and kept.
  Peer* PeerOf(const std::string& id);
  Path* PathOf(const path::Id& id) { return PathOf(PeerOf(id.peer), id.number); }
  Path* PathOf(Peer* peer, path::Number number);
  const std::map<std::string, std::unique_ptr<Peer>>& peers() const { return peers_; }

  std::shared_ptr<Session> AddSession(const SetSession& given);
  std::shared_ptr<Session> FindSession(const SessionId& id) const;
  std::shared_ptr<Session> RetireSession(const SessionId& id);

 private:
  void Configure(Peer* peer, const PeerAddress& given, int64_t now_us, Changes* changes);

  Counters& counters_;
  ByPeer<Roster>& rosters_;
  ByPeer<PoolLedger>& pools_;
  Homes& homes_;
  bool has_uplinks_ = false;
  Services entries_, exits_;
  std::unordered_map<uint32_t, std::shared_ptr<ServiceState>> by_mark_;
  std::map<std::string, std::unique_ptr<Peer>> peers_;
  std::map<SessionId, std::shared_ptr<Session>> sessions_;
};

std::string Hex(const SessionId& id);

}  // namespace arctic::relay
