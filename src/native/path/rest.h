// The relay's share of a metered line at rest: 2.5 MB a day for both ends of all its paths. It has no socket and no clock, and
// all threads share it. Times are in microseconds.
//
// The paths of a line take turns, one a minute. In its turn a path pings its links. Dials are paid from the remainder of the
// budget, so neither a dead line nor one that forgets each link can cost more.
#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdint>

#include "../base/latest.h"

namespace arctic::path {

class Rest {
 public:
  // Bytes of IPv6 packets in both directions. A handshake includes the link's orderly end, and a lost link its retransmissions.
  static constexpr int64_t kPing = 272, kSyns = 240, kHandshake = 1100, kLostLink = 700, kCall = 330;
  static constexpr int64_t kHellos = 240, kAssociation = 1000;
  // The warm link, the exit's call link, the entry's direct dial to an exit that calls back, KCP, and the probe of port.h.
  enum Dial { kLink, kCallLink, kDirect, kHello, kOtherPort };

  // `turn_us` is the minute, or 0 for a path that never rests. `place` counts the host's other standby paths before this one.
  void Configure(int64_t turn_us, uint32_t sharers, uint32_t place) {
    turn_us_ = turn_us;
    sharers_ = std::clamp<uint32_t>(sharers, 1, kMaxSharers);
    place_ = place;
  }
  // The path is needed now, and has no budget for a moment.
  void Wake(int64_t now) { woken_.Note(now); }
  bool rests(int64_t now) const { return turn_us_ != 0 && now - woken_ >= kAwakeUs; }

  // Between two turns of this path; 0 if it never rests.
  int64_t period() const { return turn_us_ * sharers_; }
  // The other end is overdue after this silence. Among many paths it cannot afford a new link after each renewal of the session.
  int64_t Patience() const { return period() * std::min<int64_t>(sharers_ + 1, 5) + turn_us_ / 4; }
  // A turn of this path has begun since then.
  bool HasTurn(int64_t now, int64_t since) const {
    const int64_t every = std::max<int64_t>(period(), 1), offset = turn_us_ * place_;
    return (now + offset) / every > (since + offset) / every;
  }

  // `failing`: that dial is known to fail, so it also waits for its turn.
  bool Allows(Dial dial, int64_t now, bool failing) const {
    if (!rests(now)) return true;
    const int64_t tried_at = tried_at_[dial];
    if (failing && tried_at != 0 && !HasTurn(now, tried_at + (kTurns[dial] - 1) * period())) return false;
    // The other dials leave half of the burst to the links, which a takeover needs.
    return paid_until_ - now < Price(dial == kLink || dial == kCallLink ? kBurst : kBurst / 2);
  }
  void OnDial(Dial dial, int64_t now) { tried_at_[dial] = now; }
  // Dials that have failed may succeed now.
  void Retry() {
    for (std::atomic<int64_t>& at : tried_at_) at = 0;
  }
  void Charge(int64_t now, int64_t bytes) {
    if (!rests(now)) return;
    int64_t before = paid_until_;
    while (!paid_until_.compare_exchange_weak(before, std::max(before, now) + Price(bytes))) {
    }
  }

 private:
  // For one end of one path: 2 ends * 840 bytes * 1,440 turns are 2.42 MB a day. Probes of the size take the rest.
  static constexpr int64_t kBytesPerTurn = 840;
  // Enough to replace everything after a new session.
  static constexpr int64_t kBurst = 8000;
  static constexpr int64_t kTurns[] = {1, 1, 10, 4, 10};
  static constexpr int64_t kAwakeUs = 2'000'000;
  static constexpr uint32_t kMaxSharers = 100'000;

  int64_t Price(int64_t bytes) const { return period() * bytes / kBytesPerTurn; }

  std::atomic<int64_t> turn_us_{0}, sharers_{1}, place_{0}, paid_until_{0};
  std::array<std::atomic<int64_t>, 5> tried_at_{};
  Latest woken_;
};

}  // namespace arctic::path
