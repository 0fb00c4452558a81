// What TypeScript tells the relay: plain records, which read_command.h fills.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "../../line/claims.h"
#include "../../path/number.h"
#include "../wire/link_keys.h"
#include "access.h"
#include "limits.h"
#include "rules.h"

namespace arctic::relay {

struct Network {
  Address address;
  uint8_t length = 0;

  bool Has(const Address& one) const {
    uint8_t network[16];
    RuleClass::WriteNetwork(one, length, network);
    return one.width == address.width && memcmp(network, address.bytes, one.width) == 0;
  }
};

// The exit sees these clients with `address`.
struct Masquerade {
  Network clients;
  Address address;
};

struct Service {
  std::string id, peer;
  // Only on a direct path: the connection whose counters and reports include this service.
  std::string counts_for;
  uint32_t mark = 0;
  bool transparent = false;
  // Carried over KCP while the peer can be reached so.
  bool kcp = false;
  // The path is measured though nothing may go over KCP now.
  bool probed = false;
  // It goes over TCP because UDP may be throttled.
  bool avoids_udp = false;
  // Its payload never takes a standby path.
  bool avoids_standby = false;
  // Entry only: its tunnel leads to the same exit, and shows the same addresses.
  bool has_tunnel = false;
  // Exit only: this host's forward chain decides on its connections.
  bool filtered = false;
  // This host's forward chain hands TCP to a program, which sees only the connections that take the tunnel.
  bool inspected = false;
  line::Class traffic_class = line::Class::kNormal;
  // 0 is unlimited.
  uint64_t bits_per_second = 0;
  // Entry only: further exits of the service, to which links are kept warm.
  std::vector<std::string> standby;
  // Exit only: a transparent dial takes only an address of these. The services of one hub share the list.
  std::shared_ptr<const std::vector<Network>> sources;
  // Entry only.
  std::vector<Masquerade> masquerades;

  const std::string& account() const { return counts_for.empty() ? id : counts_for; }
  bool HasExit(const std::string& one) const { return one == peer || std::count(standby.begin(), standby.end(), one) > 0; }
  // The client's address as the exit sees it. A client of another site keeps its own.
  Address ShownSource(const Open& open) const {
    const auto found = std::find_if(masquerades.begin(), masquerades.end(), [&open](const Masquerade& one) { return one.clients.Has(open.source); });
    return found == masquerades.end() || open.way.hubs > 0 ? open.source : found->address;
  }
  // An exit dials only if this and its RuleBook allow it. Nothing that a peer sends widens either.
  bool Allows(const std::string& from_peer, const Open& open) const {
    if (from_peer != peer || open.service != id || open.destination_port == 0) return false;
    if (open.source.width != open.destination.width) return false;
    if (!transparent) return true;
    // Nobody's client has such an address; a server of the exit itself would take it for the exit.
    return SpecialPrefix(open.source) < 0 && sources &&
           std::any_of(sources->begin(), sources->end(), [&open](const Network& one) { return one.Has(open.source); });
  }
};

// An `EnginePath`.
struct PathSetting {
  path::Number number = 0;
  uint32_t mark = 0;
  std::optional<Address> address;
  bool standby = false;
  uint32_t sharers = 1;
};

struct PeerAddress {
  std::string id;
  Address address;
  uint16_t port = 0;
  // Empty for path 0 alone.
  std::vector<PathSetting> paths = {};
  // 0 if the peer takes no links there.
  uint16_t api_port = 0;
};

struct Configure {
  std::vector<Service> entries, exits;
  std::vector<PeerAddress> peers;
};
struct SetSession {
  SessionId id{};
  Key key{};
  std::string peer;
  bool initiator = false;
  // Dial under this one from now on.
  bool current = false;
};
struct NoSession {
  SessionId id{};
};
// `removed`: with it goes whatever else there is under sessions with the peer, also those that were renewed long ago and whose
// flows go on.
struct Retire {
  SessionId id{};
  std::string peer;
  bool removed = false;
};
struct Listen {
  int fd = -1;
  bool captured = false;
  uint16_t port = 0;
};
// The relay opens its UDP sockets itself.
struct ListenDatagrams {
  uint16_t port = 0;
};
// A socket of SynQueue::Bind.
struct ListenSyns {
  int fd = -1;
  uint16_t queue = 0;
};
// Answers the event `own`; see OwnHost.
struct OwnVerdict {
  std::string question;
  int error = 0;
  // The mark of this host's service that carries the flow on, or 0.
  uint32_t onward = 0;
};
struct StopAccepting {};
struct ResetAll {};
// Resets the flows of a service that match `chosen`, or all of them if it is empty. Spares a flow that is younger than `spared_ms`
// and matches `allowed`.
struct ResetFlows {
  std::string service;
  Rules chosen;
  uint32_t spared_ms = 0;
  Rules allowed;
};
// Of the path to a peer; unknown: each link goes by the round trip of its handshake.
enum class PathKind : uint8_t { kUnknown, kShort, kLong };
struct SetPath {
  path::Id path;
  PathKind kind = PathKind::kUnknown;
};
// Asks for a link for the tunnel; the event `tunnel-link` brings it. It is ignored unless this host's dials on the path work.
struct DialTunnel {
  path::Id path;
};
// Asks for a view of the flows; the event `flows` with this token brings it.
struct SampleFlows {
  uint32_t token = 0;
  // Empty: of all services.
  std::string service;
};

using Command = std::variant<Limits, Configure, SetSession, NoSession, Retire, Listen, StopAccepting, ResetAll, ListenDatagrams,
                             SampleFlows, SetPath, ListenSyns, OwnVerdict, SetRules, SetAccess, ResetFlows, DialTunnel>;

}  // namespace arctic::relay
