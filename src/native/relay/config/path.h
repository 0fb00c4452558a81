// A path: the way from this host's uplink to one address of a peer, with everything that is known of it. A link belongs to a
// path. Sessions and flows belong to the peer, so a flow can outlive its link and its address. Each peer has one path.
#pragma once

#include "pool_ledger.h"

namespace arctic::relay {

struct Path {
  // Each thread has its own copy of these.
  Address address;
  uint16_t port = 0;
  PathKind kind = PathKind::kUnknown;
  // All threads share the rest: the count of links, the model of the line, and the state of each transport.
  PoolLedger* pool = nullptr;
  std::shared_ptr<PathCounters> counters;
  std::shared_ptr<line::Ledger> ledger;
  path::Tcp* tcp = nullptr;
  path::Kcp* kcp = nullptr;
};

}  // namespace arctic::relay
