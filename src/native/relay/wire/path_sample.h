// The kernel's view of the path that a socket sends on, and the two ways to influence it.
#pragma once

#include <cstdint>
#include <string>

#include "../../line/feedback.h"

namespace arctic::relay {

// Below this round trip a window fills within a few milliseconds, whatever the estimate was.
constexpr uint32_t kLongPathUs = line::kLocalUs;

// From TCP_INFO and TCP_CC_INFO (linux/tcp.h, linux/inet_diag.h).
struct PathSample {
  // The least one is 0 before the first.
  uint32_t rtt_us = 0, min_rtt_us = 0, cwnd = 0, mss = 0, unacked = 0, not_sent = 0;
  // Segments the receiver has, in order or not.
  uint32_t delivered = 0;
  // Segments with data that have arrived here, in order or not, their size, and the round trip that they show.
  uint32_t arrived = 0, arrived_mss = 0, arrived_rtt_us = 0;
  // Milliseconds since the peer has acknowledged anything, and since data were last sent or sent again; and what has been asked
  // since without an answer, of a shut window or of a silent connection.
  uint32_t heard_ms = 0, sent_ms = 0, probes = 0;
  uint64_t rwnd_limited_us = 0, bytes_sent = 0, bytes_retransmitted = 0, retransmissions = 0;
  // Retransmission timeouts since the last progress; 0 while the window is shut.
  uint8_t timeouts = 0;
  // The other end's kernel has acknowledged all that has left. Unlike `unacked`, it outlasts a reset.
  bool acknowledged = false;
  // No loss is being repaired.
  bool open = false;
  // The peer has sent FIN, and no RST.
  bool finished = false;
  // Its congestion control.
  char congestion[16] = "";
  bool bbr = false;
  // BBR is still looking for the bandwidth (STARTUP).
  bool startup = false;
  // BBR's estimate, bytes a second.
  uint64_t bandwidth = 0;

  // Something has not got to the peer yet.
  bool UnderWay() const { return unacked > 0 || not_sent > 0 || probes > 0; }
  // The peer ought to have answered.
  bool Owed() const { return probes > 0 || (unacked > 0 && heard_ms > sent_ms); }
  // Bytes the path holds at the estimated bandwidth.
  uint64_t BandwidthDelay() const { return bandwidth * min_rtt_us / 1000000; }
};

// False when the kernel does not say.
bool SamplePath(int fd, PathSample* sample);

// Packets of the socket wait in this host, as in the queue of an interface.
bool HasQueued(int fd);

// BBR looks for the bandwidth anew, from the congestion window it has; nothing in flight is lost. A change of congestion
// control and back is the only way to ask for that.
void RestartBbr(int fd);

// SO_MAX_PACING_RATE in bytes a second; 0 is without a limit.
void SetMostPacing(int fd, uint64_t bytes_per_second);

}  // namespace arctic::relay
