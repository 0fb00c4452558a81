// A flow: a local TCP connection that is joined with a link.
#pragma once

#include "link.h"
#include "replay.h"

namespace arctic::relay {

// The entry or the exit, as its flows report to it.
class FlowOwner {
 public:
  // The exit has connected to the destination.
  virtual void OnOpened(Flow*) {}
  // The local connection is about to close; `error` is 0 for an orderly end.
  virtual void OnClosing(Flow*, int /*error*/) {}
  // The flow needs another link.
  virtual void OnSuspended(Flow*) {}
  virtual void OnEnded(Flow* flow) = 0;
  // The TCP link of a flow that has ended can carry another.
  virtual void OnReleased(Link*) {}
};

// The notes of Limiter on a flow.
struct Ration {
  // Bytes that were taken from this bucket and not read yet.
  std::shared_ptr<TokenBucket> bucket;
  size_t bytes = 0;
  // Its place in the line, if it had to wait. `since` is 0 once its turn has come.
  std::optional<TokenBucket::Ticket> ticket;
  int64_t since = 0;
  // Its recent bytes count against it until this time.
  int64_t busy_until = 0;
  Timer timer;
  uint64_t waits = 0, wait_us = 0;
};

// The notes of Memory on a flow's own socket.
struct FlowBuffer {
  // Its receive buffer: not read yet, kept at its first size, or sized by the kernel.
  enum { kNew, kLocked, kTuned } input = kNew;
  // Bytes that its link has taken since it was last full.
  uint64_t unhindered = 0;
  // The limit of its unsent bytes; 0 is the kernel's.
  uint32_t unsent = 0;
};

// The state of a flow with an id, which can outlive its link.
struct Continuity {
  Peer* peer = nullptr;
  Replay replay;
  // Offsets: ours as the peer has acknowledged it, and the peer's as we last reported it without delay.
  uint64_t acknowledged = 0, reported = 0;
  // Its last read was large, so the next one goes straight into a piece of the replay.
  bool in_bulk = false;
  // The ACK's flag, as last received and sent.
  bool peer_is_fragile = false, told_fragile = false;
  // The end of its link is the end of the flow.
  bool given_up = false;
  // The number of its last RESUME, and how many have succeeded.
  uint32_t attempt = 0, count = 0;
  // Its links that died while the line worked (liveness.cc), and its repeated OPENs.
  uint8_t strikes = 0, reopens = 0;
  path::Placement placement;
  // Spreader: its bytes at the last review, and the path for its next link.
  uint64_t reviewed_bytes = 0;
  std::optional<path::Number> moves_to;
  // The path on which its last link fell silent.
  std::optional<path::Number> failed_on;
  // When it last began to work on a link. `suspended_at` is 0 while it does.
  int64_t joined_at = 0, suspended_at = 0;
  // While it waits: the first sign of life of the exit that has replaced its own.
  int64_t rival_heard_at = 0;
  SessionId opened_under{};
  // The link whose tail it is.
  Link* rests_on = nullptr;

  bool whole() const { return replay.start() <= acknowledged; }
  void NoteAcknowledged(uint64_t offset) {
    if (offset > acknowledged) strikes = std::min(strikes, path::kDoublingStrikes);
    acknowledged = offset;
  }
};

enum class Ended { kNo, kFinished, kReset };

// The flow's connection to its client or server.
enum class Local {
  // Entry: dialed for a SYN, and without a socket until the client completes its handshake.
  kHeld,
  // Exit: its SYN has no answer yet.
  kConnecting,
  // Exit of a hub: connected to the junction, which has yet to report the outcome.
  kJoining,
  kOpen,
  kClosed,
};

// The entry knows this by the exit's word. kAbandoned: the entry has reset the flow before that came.
enum class Destination { kAwaited, kAbandoned, kConnected };

// The PING that has gone behind all that the flow has said.
enum class Receipt { kNone, kAsked, kAnswered };

struct Flow : Pollable {
  Flow() : Pollable(Kind::kFlow) {}

  Side side = Side::kEntry;
  FlowOwner* owner = nullptr;
  std::shared_ptr<ServiceState> service;
  Link* link = nullptr;
  Open open;
  Local local = Local::kOpen;
  Destination destination = Destination::kAwaited;
  // Exit of a hub: the port of its connection to the junction, until the outcome has come.
  uint16_t junction = 0;
  // Those of its OPENED.
  uint8_t notes = 0;
  // Entry: it waits for a link on this path.
  Path* waits_for = nullptr;
  // It has been idle, and lets other flows have the first links.
  bool patient = false;
  // It has lost one link already.
  bool retried = false;
  Ration ration;
  FlowBuffer buffer;
  // Our direction and the peer's.
  Ended sent = Ended::kNo, received = Ended::kNo;
  // Decrypted and not yet taken by the local socket.
  std::vector<uint8_t> parked;
  size_t parked_at = 0;
  uint64_t discarded = 0;
  // When it was accepted or its OPEN came, and what it has carried since.
  int64_t begun_at = 0, moved_at = 0;
  uint64_t bytes_in = 0, bytes_out = 0;
  // Our offset on the present link. It is behind said() while a resumed flow catches up.
  uint64_t told = 0;
  Continuity resume;
  // Written, and not acknowledged by the local side when that was last looked at.
  int untaken = 0;
  // The last time that the local side owed no acknowledgement; 0 while it has acknowledged everything.
  int64_t alive_at = 0;
  Receipt receipt = Receipt::kNone;
  uint64_t asked_behind = 0;
  // Microseconds from then to the connection at the exit, 0 before.
  uint64_t open_us = 0;
  bool reused = false, kept_alive = false;
  // Something urgent has come: recv stops short of it, so that less than was asked for does not mean that there is no more.
  bool urgent = false;
  // At an exit, the key of its connection in Dials.
  std::string ends;
  // The exit's connection has TCP_NODELAY.
  bool no_delay = false;
  // It delays its acknowledgements until its first data has left.
  bool ack_held = false;
  // Waiting for a link or for the client's handshake, connecting, or discarding after our reset.
  Timer timer;

  line::Client client() const { return line::ClientOf(open.source.bytes, open.source.width, service->config->traffic_class); }
  bool avoids_standby() const { return service->config->avoids_standby; }
  bool held() const { return local == Local::kHeld; }
  bool connecting() const { return local == Local::kConnecting; }
  bool connected() const { return destination == Destination::kConnected; }
  bool waiting() const { return waits_for != nullptr; }
  bool resumable() const { return open.id != 0 && !resume.given_up && sent != Ended::kReset && received != Ended::kReset; }
  // It has no link, or its RESUME has no answer yet.
  bool suspended() const { return resume.suspended_at != 0; }
  bool may_reopen() const { return resume.reopens < 4; }
  uint64_t said() const { return bytes_in + (sent == Ended::kFinished ? 1 : 0); }
  uint64_t heard() const { return bytes_out + (received == Ended::kFinished ? 1 : 0); }
  // The present link has not had all of our direction yet.
  bool behind() const { return sent != Ended::kReset && (suspended() || told < said()); }
  // Whether a frame of this type has to wait for the local connection.
  bool Delays(FrameType type) const {
    if (type == FrameType::kReset) return held() && connected();
    return (type == FrameType::kData || type == FrameType::kFinish) && (held() || connecting() || !parked.empty());
  }
};

using FlowSet = std::unordered_set<Flow*>;

}  // namespace arctic::relay
