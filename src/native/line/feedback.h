// The words between the model of a line and its senders. Times are microseconds of the monotonic clock, and rates are bytes a
// microsecond. Bytes count as they are on the wire, with their IP headers.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

namespace arctic::line {

constexpr double kPacket = 1500;
// No line counts as slower than 32 kbit/s.
constexpr double kLeastRate = 0.004;
// Packets before the loss of a line counts as known.
constexpr uint64_t kLossSamples = 256;
// Below this round trip a path is local: TCP links and the tunnel neither report on it nor are held back.
constexpr int64_t kLocalUs = 2000;

// The news that one sender has had from the peer since its last feedback.
struct Feedback {
  uint64_t delivered = 0;
  // Packets whose fate is known now, and those of them that did not arrive.
  uint64_t packets = 0, lost = 0;
  // Of the newest packet, without the peer's delay in answering. 0 if nothing was measured.
  int64_t rtt_us = 0;
  // The peer's clock at that packet's arrival minus ours at its departure, modulo 2^32. It tells the two directions' queues
  // apart.
  std::optional<uint32_t> one_way_us;
  // For a sender whose round trips are averages or far apart: the time until they show a change, and the least single one.
  int64_t lag_us = 0, least_rtt_us = 0;
  // The sender had more to send for the whole time in which these packets left.
  bool backlogged = false;
  // The sender is not held back and sees no backlog. It has one only if a queue stands.
  bool presumed = false;
  // It has a congestion control of its own, and its round trips are averages. The model only trims such a sender.
  bool self_regulated = false;
};

struct Allowance {
  double rate = 0;
  // Most bytes on the way, for a sender that can count them.
  uint64_t window = 0;
  // The rate or the window changes at this time even without feedback.
  int64_t until = 0;
  // The model has found the line's limit. Until then a sender with its own congestion control need not obey.
  bool binding = false;
  // No queue stands.
  bool has_room = true;
  // The round trip without queues, and the share of packets that the line loses at any load. 0 and empty while unknown.
  int64_t base_rtt_us = 0;
  std::optional<double> own_loss = std::nullopt;
  // A sender that obeys the window may send at this multiple of the rate.
  double pace = 1;
};

// One direction of a line, for people and for the peer (src/engines/line/contract.ts).
struct View {
  enum Flag : uint8_t { kLimitFound = 1, kFull = 2, kShared = 4, kLossKnown = 8, kCpuBound = 16, kApart = 32 };

  uint64_t bytes_per_second = 0;
  uint32_t base_rtt_us = 0, queue_us = 0, own_loss_ppm = 0, congestion_loss_ppm = 0;
  uint8_t flags = 0;
  // Of the last feedback; 0 before the first.
  int64_t at = 0;
};

}  // namespace arctic::line
