// The relay's counters. All threads write them, and TypeScript reads them as JSON.
#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "../../base/usage.h"
#include "../../line/ledger.h"
#include "../../path/port.h"
#include "../../path/rest.h"
#include "../../path/state.h"
#include "json.h"

namespace arctic::relay {

// Upper bounds of the buckets of open latency, in microseconds; one more bucket is beyond. OPEN_BOUNDS in contract.ts.
constexpr uint64_t kOpenBounds[] = {500,    1000,   2500,   5000,   10000,   25000,  50000,
                                    100000, 250000, 500000, 1000000, 2500000, 5000000};
constexpr size_t kOpenBuckets = sizeof kOpenBounds / sizeof kOpenBounds[0] + 1;

// Counters of one service on one side.
struct ServiceCounters {
  // Of the service in an Account.
  uint32_t number = 0;
  std::atomic<uint64_t> connections{0}, active{0}, bytes_in{0}, bytes_out{0}, refused{0}, failed{0}, reused{0}, timed_out{0},
      limiter_waits{0}, limiter_wait_us{0}, open_us{0};
  // Dials that timed out since a destination last answered.
  std::atomic<uint64_t> unanswered{0};
  // Hashes of destinations that should be reachable, and the dials to them that failed since a destination last answered.
  std::atomic<uint32_t> expected[128]{};
  std::atomic<uint64_t> lost{0};
  // Flows without a link now, flows that have got another, and flows that were reset instead.
  std::atomic<uint64_t> suspended{0}, resumed{0}, not_resumed{0};
  // Flows that were reset for lack of a link, and the time of the last event about one.
  std::atomic<uint64_t> broken{0};
  std::atomic<int64_t> told_broken{0};
  // Entry: the exit's last word was that it is crowded, which holds until this time. Otherwise 0.
  std::atomic<int64_t> crowded_until{0};
  // The time of the last event about a SYN that has taken the tunnel for that reason.
  std::atomic<int64_t> told_crowded{0};
  // Entry: a firewall behind the exit has decided on a connection.
  std::atomic<bool> filtered{false};
  // Another host has connected through the service.
  std::atomic<bool> has_client{false};
  std::atomic<uint64_t> opened[kOpenBuckets]{};
};

// The notes of Spreader on a path.
struct PathLoad {
  std::atomic<int64_t> busy{0}, placed{0};
  std::atomic<double> delay_us{0}, rate{0};
  std::atomic<bool> full{false};
  // First thread: the path's bytes at the last look.
  uint64_t sent = 0, received = 0;
};

// All KCP lines on a path, whichever end has dialed them.
struct DatagramCounters {
  std::atomic<uint64_t> sent{0}, received{0}, rtt_us{0};
  std::atomic<bool> carries{false};
  // That of the best line; probing without one.
  path::Transport state{path::kDownUs};
  Latest proven;
};

// The bytes are those of this side's sending, retransmitted ones counted again; sampled, seconds behind.
struct PathCounters {
  // Of the peer in an Account.
  uint32_t number = 0;
  std::atomic<uint64_t> idle{0}, leased{0}, dialed{0}, accepted{0}, reused{0}, failed{0}, rtt_us{0}, sent{0}, retransmitted{0},
      least_rtt_us{0};
  // Of the failed links, those for which either host had no room.
  std::atomic<uint64_t> turned_away{0};
  // 1 while this entry calls for its links instead of dialing them.
  std::atomic<uint64_t> called{0};
  path::Tcp tcp;
  path::Kcp kcp;
  // At an exit: whether the entry's links arrive, or this host's callbacks do.
  path::Transport served{path::kDownUs};
  path::Rest rest;
  path::PortChoice port;
  // The peer's last new session, or its return from an outage of all paths. Earlier failures say nothing about the present.
  Latest renewed;
  // The last beat at which new flows could take this path.
  Latest in_use;
  // These count only beside other paths.
  std::atomic<uint64_t> received{0};
  std::atomic<bool> carries{false};
  // The peer's address as text, from the newest link or line. Counters guards it.
  std::string remote;
  PathLoad load;
  DatagramCounters datagrams;
  // Watchdog: when an idle link last had its turn, and when one was lost.
  Latest polled, lost;
  // When a flow of the peer last used or awaited a link, on any path.
  Latest needed;
  // When a bulk flow last ended, and when the peer last got a report of the line.
  Latest bulk_ended, reported;
  // Training: the links that came up for it, and those that got it since that time.
  std::atomic<uint64_t> trainable{0}, trained{0};
  Latest trained_since;
};

// One peer over KCP; see src/engines/kcp/stats.ts.
struct LineCounters {
  std::atomic<uint64_t> rtt_us{0}, loss_ppm{0}, samples{0}, streams{0}, bandwidth{0}, parity{0}, sent{0},
      sent_bytes{0}, received{0}, received_bytes{0}, missing{0}, recovered{0}, repeated{0}, repeated_bytes{0}, remote_port{0};
};

// The memory of replays, and how often a flow has dropped data that it might need.
struct RetainedCounters {
  std::atomic<uint64_t> bytes{0}, budget{0}, overflows{0};
};

// Each has a cache line of its own, because its thread writes it in every round.
struct alignas(64) ThreadCounters {
  // Time spent outside the wait for events, and the flows that the thread carries now.
  std::atomic<uint64_t> busy_us{0}, flows{0};
  Usage usage;
};

const char* NameOf(path::Phase phase);

struct ToldStats;

class Counters {
 public:
  Counters(size_t count, std::shared_ptr<line::Atlas> lines) : atlas(std::move(lines)), threads(count) {}

  std::shared_ptr<ServiceCounters> Service(const std::string& id, const char* side);
  void ForgetService(const std::string& id, const char* side);
  // These three take the name of a path.
  std::shared_ptr<PathCounters> Peer(const std::string& id);
  std::shared_ptr<LineCounters> Line(const std::string& peer);
  void ForgetLine(const std::string& peer);
  void SetRemote(PathCounters* path, std::string address);
  void SetCongestionControl(const std::string& name);
  // `RelayReading` of src/engines/tproxy/native-stats.ts: the services and paths that differ from `told`, which it updates.
  Json Stats(int64_t now_us, ToldStats* told) const;
  // The payload since the last call, as JSON.
  std::string TakeUsage();

  std::atomic<uint64_t> stray_connections{0}, refused_carriers{0}, refused_flows{0};
  // Flows and KCP conversations. Stopping loses nothing when both are 0.
  std::atomic<uint64_t> flows{0}, streams{0};
  RetainedCounters retained;
  const std::shared_ptr<line::Atlas> atlas;
  std::vector<ThreadCounters> threads;

 private:
  uint32_t NumberOf(const std::string& id);

  mutable std::mutex mutex_;
  // By number. They are kept, because the last bytes of a service are taken after its removal.
  std::vector<std::string> ids_;
  // By id, then by side.
  std::map<std::string, std::map<std::string, std::shared_ptr<ServiceCounters>>> services_;
  std::map<std::string, std::shared_ptr<PathCounters>> peers_;
  std::map<std::string, std::shared_ptr<LineCounters>> lines_;
  std::string congestion_control_ = "unknown";
};

}  // namespace arctic::relay
