// A link: an encrypted connection to a peer, which carries one flow at a time. It belongs to one thread at a time, keys and all.
#pragma once

#include <optional>
#include <unordered_set>

#include "../../kcp/endpoint.h"
#include "../config/directory.h"
#include "buffer_pool.h"
#include "thread.h"

namespace arctic::relay {

struct Flow;

// The work of any frame, in bytes of payload that take as long (0.5 us of AES-256-GCM at 2.2 GB/s).
constexpr size_t kFrameWork = 1024;
// After a reset or refusal, the peer may send this much, for this long, before its link is closed.
constexpr uint64_t kMostDiscarded = 32 * 1024 * 1024;
constexpr int64_t kDiscardUs = 2000 * 1000;

// The notes of Congestion on a link.
struct LinkCongestion {
  // Bytes sent since the estimate was checked, by this flow, and by the longest flow since BBR started over.
  uint64_t taught = 0, in_flow = 0, longest = 0;
  int64_t sent_at = 0;
  // Bytes a second of the fastest flow so far, either direction; 1 when only trained.
  uint64_t worth = 0;
  // Already added to the peer's counters.
  uint64_t counted_sent = 0, counted_retransmitted = 0;
  uint32_t least_rtt_us = 0;
};

// The notes of Pacing on a link.
struct LinkShare {
  // It sends bulk data on a long path, and is sampled.
  bool bulk = false;
  // Of its last flow, whose data may still wait in the socket.
  line::Client client = 0;
  // The kernel's totals at the last sample.
  int64_t looked_at = 0;
  uint64_t rwnd_limited_us = 0, retransmissions = 0;
  uint32_t delivered = 0, least_rtt_us = 0;
  uint64_t cap = 0;
  // When BBR's estimate last was near the link's share.
  int64_t kept_up_at = 0;
};

// The limit of the unsent bytes of a slow or new link.
constexpr uint32_t kMinUnsent = 32 * 1024;

// The notes of Memory on a link.
struct LinkBuffer {
  uint32_t size = 0;
  // Bytes read since the last look, and the kernel's count of segments then.
  uint64_t read = 0;
  uint32_t segments = 0;
  int64_t looked_at = 0;
  // The limit of its unsent bytes, the bytes that it has taken since that was set, and when that was.
  uint32_t unsent = kMinUnsent;
  uint64_t sent = 0;
  int64_t rated_at = 0;
};

// The notes of Liveness and Watchdog on a link.
struct LinkWatch {
  // Has sent since its path was last counted, or had something under way then.
  bool sending = false;
  // When it first sent after it last heard; 0 once that is known to have arrived.
  int64_t unanswered_at = 0;
  // When it first sent a PING after it last heard, and when it was first seen to repeat one segment in vain; or 0.
  int64_t asked_at = 0, stuck_at = 0;
  // Why its dial has failed.
  path::Cause cause = path::Cause::kSilent;
  // Its silence at the last beat.
  int64_t overdue_us = 0;
  // When Watchdog first saw it stalled behind the peer's end.
  int64_t hangup_at = 0;
  // Silent since another link to its peer died.
  bool suspect = false;
  // When Watchdog last saw an answer to a keepalive.
  int64_t checked_at = 0;
  // When it last sent a heartbeat, which only the peer's kernel answers.
  int64_t heartbeat_at = 0;
};

// The options of its socket as they were last set.
struct LinkOptions {
  uint8_t dscp = 0;
  // The size of its segments, if this host has made the connection.
  path::Size::Step step = 0;
  // It has the congestion control of a short path, as every socket at first.
  bool short_path = true;
  // The kernel would close it with FIN, not RST.
  bool gentle = false;
  // Seconds of silence before the kernel's keepalives begin.
  int keep_idle = 0;
};

struct Link : Pollable {
  enum class Stage { kConnect, kHello, kAwaitSession, kWelcome, kConfirm, kEstablished };
  enum class Role {
    // The entry's end of a carrier, which opens the flows. It has dialed, or the exit has answered its call.
    kDialed,
    kCalledFor,
    // The exit's end of those two.
    kAccepted,
    kTurned,
    // The exit's and the entry's end of a call link, which never carries a flow.
    kCaller,
    kCallee,
    // These become kTurned and kDialed when their handshake ends.
    kTurning,
    kProbe,
    // It only tries a size of segments. The acceptor takes it for a carrier.
    kSizer,
    // The same for the other port of the peer.
    kPortProbe,
    // It goes to the tunnel when its handshake ends.
    kTunnel,
  };
  Link() : Pollable(Kind::kLink) {}

  Role role = Role::kAccepted;
  // The port of the host that has accepted the connection.
  path::Port port = path::Port::kCarrier;
  // It counts among the peer's links at this exit.
  bool admitted = false;
  Stage stage = Stage::kHello;
  Peer* peer = nullptr;
  // Over KCP: the one on which its conversation began.
  Path* path = nullptr;
  // The path as HELLO names it.
  path::Number named = 0;
  std::shared_ptr<Session> session;
  SessionId wanted_session;
  Nonce dialer_nonce;
  Suite offered = Suite::kAes256Gcm;
  Key transcript;
  std::unique_ptr<Direction> seal, open;
  int64_t keyed_at = 0;
  // Number of the flow on the link or, when idle, of the last one.
  uint32_t number = 0;
  Flow* flow = nullptr;
  // The flow before, until the peer has acknowledged its end.
  Flow* tail = nullptr;
  // Leaves before the next frame that is not DATA, or with the next beat.
  std::optional<Ack> owed;
  // When that ACK was first owed, and when the last one left.
  int64_t owed_at = 0, acknowledged_at = 0;
  // A RESUME whose flow is on another thread. Until that is here nothing more is read.
  std::unique_ptr<Resume> resume;
  // An OPEN that nothing allows here yet. Until it is decided nothing more is read.
  std::unique_ptr<Open> early;
  // The trial SYN of the present OPEN (ends/trials.h). The serial number is 0 until the first one is sent.
  struct Trial {
    uint32_t serial = 0;
    int64_t begun_at = 0, repeat_at = 0;
  } trial;
  // The exit has refused the flow and waits for the entry to end it.
  bool refusing = false;
  uint64_t discarded = 0;
  // It gets no further flow. The end of such a dial is no failure.
  bool retiring = false;
  LinkBuffer buffer;
  LinkOptions options;
  LinkWatch watch;
  // A frame waits in `in` because the local side is blocked.
  bool stalled = false;
  int64_t heard_at = 0, idle_since = 0, pinged_at = 0;
  LinkCongestion congestion;
  LinkShare share;
  // Recent work in bytes, which Balancer lets decay.
  uint64_t work = 0;
  // Bytes of PAD in the round of training under way, 0 when none is; and when the training began.
  uint32_t training = 0;
  int64_t training_at = 0;
  // Address it came from; in the count of handshakes by source until it is established.
  std::string source;
  // When its dial began, and when it got its last OPEN or RESUME to send.
  int64_t begun_at = 0, asked_at = 0;
  // Received and not yet taken: in[begin, end). Only there while needed.
  BufferPool::Buffer in;
  size_t begin = 0, end = 0;
  // Bytes of one DATA frame at most; congestion.cc keeps it in whole segments of the link's own.
  size_t record = WholeSegments(kOrdinarySegment);
  // Sealed and not yet sent: out from sent on.
  std::vector<uint8_t> out;
  size_t sent = 0;
  // Handshake, then discarding after a refusal.
  Timer timer;
  // Instead of a connection: a conversation of a KCP bundle, for one flow, its frames without tags.
  kcp::Stream* stream = nullptr;
  kcp::Bundle* bundle = nullptr;
  kcp::Endpoint* endpoint = nullptr;
  // Bytes of a DATA frame still to come, and the beginning of another frame.
  uint32_t data_left = 0;
  std::vector<uint8_t> head;

  // It can use all paths.
  bool bundled() const { return bundle != nullptr && bundle->name != 0; }
  bool carrier() const { return role <= Role::kTurned; }
  // It has the dialer's part in the format.
  bool dialer() const { return role != Role::kAccepted && role != Role::kTurned && role != Role::kCallee; }
  bool pooled() const { return dialer() && carrier() && bundle == nullptr; }
  // A carrier whose TCP connection this host has made.
  bool sized_here() const { return (role == Role::kDialed || role == Role::kTurned) && bundle == nullptr; }
  // When the peer was last heard on a link that it has dialed at this port.
  Latest& dialed_in() const { return port == path::Port::kApi ? path->counters->port.dialed_in : path->tcp->dialed_in; }
  bool undecided() const { return early != nullptr || resume != nullptr; }
  bool in_use() const { return flow != nullptr || undecided() || refusing; }
  bool established() const { return stage == Stage::kEstablished; }
};

using LinkSet = std::unordered_set<Link*>;

}  // namespace arctic::relay
