// How long a datagram the path carries, found by sending them (RFC 8899, Datagram Packetization Layer PMTU Discovery), with
// two sizes: one that IPv6 promises everywhere, and the full one. A path that drops long datagrams without a word, because it
// filters fragments or "packet too big", lets handshakes and pings through and nothing else.
#pragma once

#include <algorithm>
#include <cstdint>

#include "datagram.h"

namespace arctic::kcp {

class PathSize {
 public:
  // Without `probes` it stays at the smaller size.
  explicit PathSize(bool probes) : probe_at_(probes ? 0 : INT64_MAX) {}

  // Most bytes of a datagram now. It never shrinks: what was cut for it has to go on fitting.
  size_t most() const { return proven_ ? kMostDatagram : kBaseDatagram; }

  // A datagram of full size that carries nothing is to be sent, to see whether it arrives.
  bool ProbeDue(int64_t now_us) const { return !proven_ && probe_ == 0 && now_us >= probe_at_; }
  int64_t NextAt(int64_t never) const { return proven_ || probe_ != 0 ? never : probe_at_; }
  void OnProbe(uint64_t counter) { probe_ = counter; }

  void OnAcked(uint64_t counter, size_t bytes, int64_t sent_at) {
    if (counter == probe_) {
      proven_ = true;
      probe_ = 0;
    }
    if (Long(bytes)) {
      strikes_ = 0;
    } else {
      short_sent_at_ = std::max(short_sent_at_, sent_at);
    }
  }

  void OnLost(uint64_t counter, size_t bytes, int64_t sent_at, int64_t now_us) {
    if (counter == probe_) {
      probe_ = 0;
      attempts_ = (attempts_ + 1) % kMostAttempts;
      probe_at_ = now_us + (attempts_ == 0 ? kRaiseUs : kAgainUs);
      return;
    }
    // Once for each time that something short which left no earlier has arrived, or a blackout would be as many as it swallowed.
    if (!Long(bytes) || sent_at <= struck_at_ || short_sent_at_ < sent_at) return;
    if (strikes_ == 0) first_strike_at_ = now_us;
    strikes_ += 1;
    struck_at_ = now_us;
  }

  // Nothing long arrives any more, and what is short does.
  bool shut(int64_t now_us) const { return strikes_ >= kMostStrikes && now_us - first_strike_at_ >= kStruckUs; }

 private:
  // RFC 8899 5.1: MAX_PROBES is 3 there; more, for these paths lose much, and not in a row, for a flow that begins may fill a
  // queue. PMTU_RAISE_TIMER.
  static constexpr int kMostAttempts = 5;
  static constexpr int64_t kAgainUs = 1'000'000, kRaiseUs = 600'000'000;
  // With 40 % loss one in 250 flows that never have more than a single datagram on the way comes to so many by chance.
  static constexpr int kMostStrikes = 6;
  static constexpr int64_t kStruckUs = 4'000'000;
  static constexpr size_t kShort = 600;

  static bool Long(size_t bytes) { return bytes > kShort; }

  bool proven_ = false;
  // The counter of the one on the way; 0 when there is none.
  uint64_t probe_ = 0;
  int64_t probe_at_;
  int attempts_ = 0;
  // When the newest of the short ones that have arrived left.
  int64_t short_sent_at_ = -1;
  int strikes_ = 0;
  int64_t struck_at_ = -1, first_strike_at_ = 0;
};

}  // namespace arctic::kcp
