// A path: the way from one uplink of this host to one of a peer, with everything that is known of it. A link belongs to a path.
// Sessions and flows belong to the peer, so a flow can outlive its link and its path. Hosts without uplinks have only path 0.
#pragma once

#include "../../path/choice.h"
#include "pool_ledger.h"

namespace arctic::relay {

struct Peer;

struct Path {
  // Each thread has its own copy of these.
  Peer* peer = nullptr;
  path::Id id;
  // Otherwise it only takes the links that the peer dials.
  bool configured = false;
  // It counts as configured only because the peer holds a call link on it (Peer::Offers).
  bool stray = false;
  bool standby = false;
  // Of a standby: the paths on its metered line, and this host's standby paths before it.
  uint32_t sharers = 1, place = 0;
  // First thread: this exit calls the peer back, and so keeps one idle link of its own (caller.h).
  bool witnessed = false;
  // Absent if only the peer can dial.
  std::optional<Address> address;
  uint16_t port = 0;
  // 0 for the relay's own.
  uint32_t mark = 0;
  PathKind kind = PathKind::kUnknown;
  // All threads share the rest: the count of links, the model of the line, and the state of each transport.
  PoolLedger* pool = nullptr;
  std::shared_ptr<PathCounters> counters;
  std::shared_ptr<line::Ledger> ledger;
  path::Tcp* tcp = nullptr;
  path::Kcp* kcp = nullptr;
  path::Rest* rest = nullptr;
  // When it was configured, or last failed while the peer's paths changed.
  int64_t configured_at = 0;

  // The peer has had no flow for a while, so the pool is small and only keeps its links open.
  bool IsIdle(int64_t now_us, const Limits& limits) const {
    return now_us - std::max<int64_t>(counters->needed, configured_at) >= int64_t{limits.idle_after} * 1000;
  }
  // Such callbacks are better than links to the exit's API port, because they also open the path for KCP.
  bool IsCalledAtCarrierPort() const {
    const Calls::Holder holder = pool->calls.holder();
    return holder.number != 0 && holder.port == path::Port::kCarrier;
  }
  path::Rank Rank(int64_t now_us, bool avoids_standby = false) const {
    if (!configured || (standby && avoids_standby)) return path::Rank::kUnused;
    return path::RankOf(tcp->phase(), standby, now_us - configured_at < path::kSecond);
  }
};

// Between PINGs on the link that an exit holds to an entry that cannot dial it.
inline int64_t CallEvery(const Path& path) { return (path.standby ? 25 : 5) * path::kSecond; }

}  // namespace arctic::relay
