// The threads' configuration: an immutable table made from an encoded snapshot. Successive tables share the objects that have
// state (keys with their counters and windows, endpoints, shapers, totals), so a change of the table resets nothing.
#pragma once

#include <netinet/in.h>

#include <array>
#include <atomic>
#include <cstdint>
#include <ctime>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <tuple>
#include <unordered_map>
#include <utility>
#include <vector>

#include "../base/reader.h"
#include "../crypto/aead.h"
#include "../crypto/replay_window.h"
#include "askers.h"
#include "path.h"
#include "policy.h"
#include "repair_decoder.h"
#include "shaper.h"
#include "spread.h"
#include "strays.h"
#include "swarms.h"

namespace arctic::tunnel {

// Past this counter a key sends nothing more. TypeScript renews keys long before. A header with a group has room for no more.
constexpr uint64_t kLastCounter = (uint64_t{1} << 40) - 1;

// Its descriptor is a duplicate, so the opener may close its own.
struct TunDevice : Socket {
  using Socket::Socket;
};

// The key of one direction. Each AEAD has its own key derived from it, and all share the counters.
struct SendKey {
  SendKey(Aead aead, uint32_t index, const uint8_t key[kKeyLength], const uint8_t aegis_key[kKeyLength])
      : aead(aead), index(index), cipher(aead, key, true), aegis(Aead::kAegis128L, aegis_key, true) {}
  // The first of `count` counters of a path, or 0 when the key is used up.
  uint64_t Reserve(PathNumber path, uint64_t count);
  // Datagrams on all paths.
  uint64_t sent() const;

  // Every peer opens this AEAD; AEGIS is for a peer that announces it.
  const Aead aead;
  const uint32_t index;
  // Only the peer's egress thread seals.
  Cipher cipher, aegis;

 private:
  // The last counter of each path, by IndexOf.
  std::array<std::atomic<uint64_t>, kMostPaths> counters_{};
};

// The state of one path's counters under one key.
struct Inbound {
  ReplayWindow window;
  RepairDecoder decoder;
  // The gaps up to this counter have been reported.
  uint64_t reported = 0;
};

// Use it under its peer's `receiving`.
class ReceiveKey {
 public:
  // Keys in the order of Aead.
  ReceiveKey(uint32_t index, const uint8_t keys[kAeads][kKeyLength]);
  ~ReceiveKey();
  ReceiveKey(const ReceiveKey&) = delete;
  ReceiveKey& operator=(const ReceiveKey&) = delete;

  // The sender chooses the AEAD; its context is made at first use. Null when this host cannot.
  Cipher* Of(Aead aead);

  bool MayAccept(const DatagramHeader& header) const {
    const auto& inbound = inbound_[IndexOf(header.path)];
    return inbound ? inbound->window.MayAccept(header.counter) : header.counter != 0;
  }
  // For an authenticated datagram, since the first one of a path takes memory.
  Inbound& InboundOf(const DatagramHeader& header) {
    auto& inbound = inbound_[IndexOf(header.path)];
    if (inbound) return *inbound;
    inbound = std::make_unique<Inbound>();
    // Earlier datagrams may have come before the key.
    inbound->reported = header.counter;
    return *inbound;
  }

  const uint32_t index;
  std::atomic<uint64_t> received{0};

 private:
  uint8_t keys_[kAeads][kKeyLength];
  std::unique_ptr<Cipher> ciphers_[kAeads];
  std::unique_ptr<Inbound> inbound_[kMostPaths];
};

// Of all paths together. Each path counts its own datagrams.
struct Totals {
  // Parity counts with its IP headers.
  std::atomic<uint64_t> sent_bytes{0}, parity_bytes{0};
  // Read from the TUN device and not sent: no key or endpoint, the socket refused, the queue of a limit or of the line was too
  // long.
  std::atomic<uint64_t> dropped_unready{0}, dropped_socket{0}, dropped_limit{0}, dropped_line{0};
  // The egress and the ingress thread each write their own cache line.
  alignas(64) std::atomic<uint64_t> received_packets{0};
  std::atomic<uint64_t> received_bytes{0};
  alignas(64) std::atomic<int64_t> lost{0};
  std::atomic<uint64_t> replayed{0}, forged{0}, malformed{0}, refused{0}, congested{0}, undelivered{0};
  LossTotals loads_out, loads_in;
};

// A datagram without records that waits for its peer's egress thread.
struct Signal {
  PathNumber path = 0;
  // kProbe or kAnswer, alone or with kReceipt.
  uint8_t flag = 0;
  // Of the whole datagram. One that is too short for the ticket is sent empty.
  uint16_t size = 0;
  uint64_t ticket = 0;
  // Instead of the endpoint that the path follows.
  std::optional<Ends> to{};
  // For a receipt: the counts and the time at the probe's arrival. For its probe: the sent counts.
  Count count{};
  int64_t arrived_at = 0;
  std::optional<LossReport> report{};
};

class Peer {
 public:
  Peer(uint32_t id, size_t home) : id(id), home(home) {}
  const uint32_t id;
  // The number of its threads.
  const size_t home;
  // Guards `strays`, `arrivals`, the receiving keys and the paths' answers. The kernel cannot steer every datagram to `home`, as
  // when two peers have the same index.
  std::mutex receiving;
  Totals totals;
  Swarms swarms;
  Strays strays;
  // As its newest datagram says.
  std::atomic<bool> opens_aegis{false};
  // The loads of each of its paths, by IndexOf.
  struct Arrivals {
    LossReport report;
    LossBalance balance;
  };
  std::array<Arrivals, kMostPaths> arrivals{};
  // For readings.h.
  std::vector<uint64_t> last_read;

  // `paths`: how many the peer has.
  void Queue(const Signal& signal, size_t paths) {
    std::lock_guard<std::mutex> guard(mutex_);
    if (signals_.size() < kMostSignals * paths) signals_.push_back(signal);
  }
  std::vector<Signal> TakeSignals() {
    std::lock_guard<std::mutex> guard(mutex_);
    return std::exchange(signals_, {});
  }

 private:
  // For each path, two rounds of probes and their answers. A peer that floods us with probes gets no more memory than this.
  static constexpr size_t kMostSignals = 64;

  std::mutex mutex_;
  std::vector<Signal> signals_;
};

struct PathEntry {
  std::shared_ptr<Path> path;
  // A path that the snapshot no longer lists keeps its counts and its index.
  bool listed = false;
  bool takes_bulk = false;
  // It may lead over a metered uplink.
  bool standby = false;
  // Bytes a microsecond, by a train of probes; 0 if unknown.
  double scouted = 0;

  auto fields() const { return std::tie(path, listed, takes_bulk, standby, scouted); }
  bool operator==(const PathEntry& other) const { return fields() == other.fields(); }
};

// A service's bandwidth limit. The main thread sets the rate, and the rest belongs to the peer's egress thread.
struct Limit {
  std::atomic<uint64_t> bits_per_second{1};
  // Bytes of parity that the shaper has yet to count.
  uint64_t uncharged = 0;
  Shaper shaper{Shaper::Holds::kAll};
};
// By service.
using Limits = std::unordered_map<uint32_t, std::shared_ptr<Limit>>;

struct PeerEntry {
  std::shared_ptr<Peer> peer;
  std::shared_ptr<Askers> askers;
  // Null: keys are kept, nothing is carried.
  std::shared_ptr<TunDevice> tun;
  std::shared_ptr<const Policy> policy;
  std::shared_ptr<SendKey> send;
  size_t most_text = 0;
  bool udp_frames = false;
  Limits limits;
  // Path 0 is the first.
  std::vector<PathEntry> paths;
  // The index of the path for all flows that are not bulk.
  uint8_t calls = 0;
  // Null while the peer has only path 0.
  std::shared_ptr<Spread> spread;

  auto fields() const { return std::tie(peer, tun, policy, send, most_text, udp_frames, limits, paths, calls, spread); }
  bool operator==(const PeerEntry& other) const { return fields() == other.fields(); }

  // Null unless the path is listed.
  Path* Find(PathNumber number) const {
    for (const PathEntry& one : paths)
      if (one.path->number == number && one.listed) return one.path.get();
    return nullptr;
  }

  // The service for which a packet counts, given the one that the policy has found.
  Use Counted(Use use, bool outbound, const Packet& packet, const uint8_t* bytes, size_t length) const {
    if (use.answer || !policy->two_way()) return use;
    if (!askers->IsAnswer(packet, bytes, length, static_cast<uint32_t>(time(nullptr)))) return use;
    const Use answer = policy->Answer(outbound, packet, bytes, length);
    return answer.service == kNoService ? use : answer;
  }
};

// `Treatment` of src/engines/contract.ts.
struct Treatment {
  line::Class traffic_class = line::Class::kNormal;
  bool avoids_standby = false;

  bool operator==(const Treatment& other) const { return traffic_class == other.traffic_class && avoids_standby == other.avoids_standby; }
};

struct Table {
  struct Receiving {
    std::shared_ptr<ReceiveKey> key;
    uint32_t entry;
  };
  std::vector<PeerEntry> peers;
  // Several keys may have one index by chance; each is tried.
  std::unordered_multimap<uint32_t, Receiving> receiving;
  // By service. Most services have none.
  std::unordered_map<uint32_t, Treatment> treatments;
};

// Makes tables. One thread's.
//
// Snapshot (integers little-endian): u32 peers; each
//   u32 id, i32 TUN descriptor or -1, u32 token of the device, u32 policy, u16 largest datagram, u16 the device takes UDP frames
//   (0, 1), u8 path 0 has an endpoint (0, 1), u8 further paths, endpoint of path 0
//   with further paths: u8 number of the path for calls; each
//     u8 number, u8 flags (1 takes bulk flows, 2 standby), u32 mark, u32 scouted bytes a second, endpoint (port 0 for none)
//   u8 has a sending key; then u32 key id, u32 index, u8 AEAD, 32 bytes, 32 bytes AEGIS
//   u32 receiving keys; each u32 key id, u32 index, 32 bytes AES, 32 bytes ChaCha, 32 bytes AEGIS
//   u32 limits; each u32 service, u64 bits per second
// Up to the end, treatments; each u32 service, u8 class, u8 avoids standbys (0, 1)
// An endpoint is u16 port, 16 bytes address (IPv4 mapped), u32 scope, u32 token. It and the mark take effect with a new token.
class TableBuilder {
 public:
  // Gives a new path its socket.
  using Opener = std::function<std::shared_ptr<Socket>()>;

  explicit TableBuilder(
      size_t threads = 1, std::shared_ptr<line::Atlas> atlas = std::make_shared<line::Atlas>(),
      Opener open = [] { return std::make_shared<Socket>(-1); })
      : threads_(threads), atlas_(std::move(atlas)), open_(std::move(open)) {}

  // 0 or -errno: -EINVAL for bytes that are no snapshot or change a key that is in use; then nothing has changed.
  int Build(const uint8_t* bytes, size_t length, std::shared_ptr<const Table>* table);
  // False when the bytes are not a policy.
  bool SetPolicy(uint32_t id, const uint8_t* bytes, size_t length);
  void DropPolicy(uint32_t id) { policies_.erase(id); }
  // The atlas's name of a peer that a later snapshot brings. A peer without a name shares its line with no other sender.
  void Name(uint32_t id, std::string name) { names_[id] = std::move(name); }
  Askers& askers() { return *askers_; }

  struct Known {
    std::shared_ptr<Peer> peer;
    std::shared_ptr<TunDevice> tun;
    uint32_t tun_token = 0;
    std::string name;
    std::vector<PathEntry> paths;
    // By the index in `paths`.
    std::array<std::optional<uint32_t>, kMostPaths> endpoint_tokens;
    std::shared_ptr<Spread> spread;
    std::unordered_map<uint32_t, std::shared_ptr<SendKey>> sending;
    std::unordered_map<uint32_t, std::shared_ptr<ReceiveKey>> receiving;
    Limits limits;
  };
  const std::unordered_map<uint32_t, Known>& known() const { return known_; }

 private:
  struct Endpoint {
    std::shared_ptr<Path> path;
    sockaddr_in6 address;
    uint32_t mark;
  };

  // Lists a path, which it makes if it is new, and answers its index.
  size_t List(PathNumber number, Known* known) const;
  // False when the bytes are wrong. `endpoints`: those that have changed.
  bool ReadPaths(Reader& in, Known* known, PeerEntry* entry, std::vector<Endpoint>* endpoints) const;

  size_t threads_;
  std::shared_ptr<line::Atlas> atlas_;
  Opener open_;
  std::shared_ptr<Askers> askers_ = std::make_shared<Askers>();
  std::unordered_map<uint32_t, std::string> names_;
  std::unordered_map<uint32_t, Known> known_;
  std::unordered_map<uint32_t, std::shared_ptr<const Policy>> policies_;
};

}  // namespace arctic::tunnel
