// The size of the packets of a path's TCP links, found by probes (RFC 4821, with three sizes). A hop that drops long packets
// without ICMP passes handshakes and PINGs, so only a full segment and its echo prove a size. It has no socket and no clock.
//
// A probe is a connection of its own, because TCP takes its segment size from the SYN. A round begins with the route's size. It
// adds the next smaller probe while none is answered, and the largest answered one wins.
#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdint>
#include <optional>

namespace arctic::path {

// Any thread may call Doubt, OnLongPath and the const methods. The rest belongs to one thread. Times are in microseconds.
class Size {
 public:
  // An index of kPackets.
  using Step = uint8_t;
  // The longest IP packet: the route's own, the least of IPv6, and the least of IPv4. A finer search would gain under 1 %.
  static constexpr std::array<uint16_t, 3> kPackets = {0, 1280, 576};

  // For new links.
  Step step() const { return step_; }
  // As the last complete round has found it; 0 for the route's size.
  uint16_t narrowed_to() const { return shut() ? 0 : kPackets[settled_]; }
  // Handshakes pass, and not even the least size does.
  bool shut() const { return failures_ >= 2; }
  int64_t failing_since() const { return failing_since_; }

  // A link of that size makes no progress.
  void Doubt(Step of) {
    if (of >= step_) doubted_ = true;
  }
  // A link was made. A path beyond the local network is measured before its first transfer.
  void OnLongPath() {
    if (!known_.exchange(true)) doubted_ = true;
  }
  // The path leads elsewhere now.
  void Forget() {
    known_ = false;
    raises_ = 0;
  }

  struct Orders {
    std::optional<Step> dial;
    // Close all probes.
    bool ends = false;
  };
  // Call with each beat while the path can be dialed, and while a round runs. A narrowed path is tried again after `raise_us`.
  Orders Tick(int64_t now, int64_t rtt_us, int64_t raise_us) {
    if (dialed_ == 0) return IsDue(now, raise_us) ? Begin(now) : Orders{};
    const Step answered = FirstAnswered();
    // A lost packet is repeated sooner than this.
    if (answered < dialed_ && (answered <= step_ || now - probes_[answered - 1].sent_at >= kLostUs + 4 * rtt_us))
      step_ = answered;
    const int64_t sent_at = probes_[dialed_ - 1].sent_at, waited = sent_at == 0 ? 0 : now - sent_at;
    if (answered == 0 || waited >= kRoundUs + 4 * rtt_us) return Settle(now, answered);
    if (lost_) {
      known_ = false;
      return End(now);
    }
    if (answered == dialed_ && dialed_ < kPackets.size() && waited >= kNextUs + 3 * rtt_us) return {dialed_++};
    return {};
  }
  bool running() const { return dialed_ > 0; }
  // The probe's handshake has passed, and its full segment has left.
  void OnSent(Step step, int64_t now) { probes_[step].sent_at = now; }
  void OnAnswered(Step step) { probes_[step].answered = true; }
  // Its connection has failed, which says nothing about the size.
  void OnLost() { lost_ = true; }

 private:
  static constexpr int64_t kNextUs = 500'000, kLostUs = 1'250'000, kRoundUs = 5'000'000;
  // The pause between two rounds doubles while doubts keep coming, as on a line that loses much.
  static constexpr int64_t kMinPauseUs = 500'000, kMaxPauseUs = 16'000'000;
  static constexpr int kMaxRaiseDoublings = 4;

  struct Probe {
    int64_t sent_at = 0;
    bool answered = false;
  };

  bool IsDue(int64_t now, int64_t raise_us) const {
    if (doubted_) return now - ended_at_ >= pause_us_;
    return (step_ > 0 || shut()) && now - ended_at_ >= (shut() ? raise_us / 4 : raise_us << raises_);
  }
  Step FirstAnswered() const {
    Step step = 0;
    while (step < dialed_ && !probes_[step].answered) step += 1;
    return step;
  }
  Orders Begin(int64_t now) {
    pause_us_ = now - ended_at_ < 2 * kMaxPauseUs ? std::min(2 * pause_us_, kMaxPauseUs) : kMinPauseUs;
    raises_ = doubted_.exchange(false) ? 0 : std::min(raises_ + 1, kMaxRaiseDoublings);
    probes_ = {};
    lost_ = false;
    return {dialed_++};
  }
  Orders Settle(int64_t now, Step answered) {
    if (answered < dialed_) {
      failures_ = 0;
      settled_ = step_.load();
      // The doubts of this round were about a size that is no longer used.
      if (step_ > 0) doubted_ = false;
    } else if (!shut()) {
      // An outage may have begun behind the last handshake, so a second round has to agree.
      if (failures_ == 0) failing_since_ = probes_[0].sent_at;
      doubted_ = ++failures_ < 2;
    }
    return End(now);
  }
  Orders End(int64_t now) {
    dialed_ = 0;
    ended_at_ = now;
    return {std::nullopt, true};
  }

  std::atomic<Step> step_{0}, settled_{0};
  std::atomic<int> failures_{0};
  std::atomic<int64_t> failing_since_{0};
  std::atomic<bool> doubted_{false}, known_{false};
  std::array<Probe, kPackets.size()> probes_;
  Step dialed_ = 0;
  bool lost_ = false;
  int raises_ = 0;
  int64_t ended_at_ = 0, pause_us_ = kMinPauseUs;
};

}  // namespace arctic::path
