// The state of a path over TCP and over KCP, and every verdict on silence: when to ask, to give up a link, to dial, to move a
// flow and to give one up. It has no socket and no clock. All threads of the relay share it. Times are in microseconds.
//
//   probing --a dial succeeds--> up --silence--> suspect --dials keep failing--> down
//      |                         ^-----------an answer-----------------------------'^
//      '------------------------------dials keep failing----------------------------'
#pragma once

#include <algorithm>
#include <initializer_list>
#include <mutex>
#include <utility>

#include "../base/latest.h"
#include "size.h"

namespace arctic::path {

constexpr int64_t kSecond = 1000 * 1000;
// The period at which the relay asks for verdicts.
constexpr int64_t kBeatUs = kSecond / 4;
// With two round trips, the time without any answer that means an outage. TCP gets over a shorter one within 3 s by itself.
constexpr int64_t kOutageUs = 5 * kBeatUs;
// The same while another path to the peer is up. The gaps of a satellite or mobile line are shorter.
constexpr int64_t kRivalledOutageUs = 2 * kBeatUs;
// The same for one link while others work.
constexpr int64_t kAloneUs = 2 * kSecond;
// Dials fail for so long before the path is down. A connection waits as long, so an agent that restarts is not passed by.
constexpr int64_t kDownUs = 5 * kSecond;
// Operators see a path as down once nothing has come for so long after a failure. The gaps of a mobile line are shorter.
constexpr int64_t kConfirmedUs = 4 * kSecond;
// The peer's agent gets this time to answer a PING that its kernel has acknowledged. A proxy on the way acknowledges too.
constexpr int64_t kMuteUs = kSecond;
// A flow that never moves on any link is reset at last.
constexpr uint8_t kMostStrikes = 5;
// Each of the first strikes doubles the patience. Further ones count only while the flow makes no progress.
constexpr uint8_t kDoublingStrikes = 3;
// A link that lasts this long clears its flow's strikes.
constexpr int64_t kProvenUs = 60 * kSecond;
// A flow that has carried nothing for so long is at rest.
constexpr int64_t kRestUs = 10 * kSecond;
// While flows wait for a link, a dial begins so often in spite of the backoff.
constexpr int64_t kHurriedUs = kSecond * 9 / 10;

// The time that a link's handshake gets. It takes two round trips, and a full buffer makes each last seconds.
inline int64_t HandshakeLimit(int64_t usual_us, int64_t rtt_us) { return std::clamp(4 * rtt_us, usual_us, 4 * usual_us); }

enum class Phase : uint8_t { kProbing, kUp, kSuspect, kDown };

// `PathCause` of src/engines/contract.ts.
enum class Cause : uint8_t { kSilent, kNoRoute, kFiltered, kStalled, kRefused, kForeign, kSize };

// A transport as operators see it. `failing_since` is 0 unless the phase is suspect or down.
struct Finding {
  Phase phase = Phase::kProbing;
  int64_t failing_since = 0;
  Cause cause = Cause::kSilent;
  // When the last failed try began, or 0.
  int64_t tried_at = 0;
};

// The better of two paths' phases is that of their peer.
inline Phase Better(Phase one, Phase other) {
  for (const Phase phase : {Phase::kUp, Phase::kSuspect, Phase::kProbing}) {
    if (one == phase || other == phase) return phase;
  }
  return Phase::kDown;
}

// The phase of one transport. Tcp and Kcp decide what counts as an answer and as silence.
class Transport {
 public:
  explicit Transport(int64_t down_us) : down_us_(down_us) {}

  Phase phase() const { return phase_; }

  void OnAnswer() {
    phase_ = Phase::kUp;
    fault_since_ = 0;
  }
  void OnSilence() {
    Phase up = Phase::kUp;
    phase_.compare_exchange_strong(up, Phase::kSuspect);
  }
  void OnFailingFor(int64_t us) {
    if (us < down_us_) return OnSilence();
    phase_ = Phase::kDown;
  }
  // No link is left, and the dials begin anew.
  void Restart() { phase_ = Phase::kProbing; }
  // Nothing that is known of the path holds any longer.
  void Forget() {
    Restart();
    fault_since_ = 0;
  }

  // A try that began at `tried_at` has failed. The first of them began at `since`.
  void OnFault(int64_t since, int64_t tried_at, Cause cause) {
    int64_t none = 0;
    fault_since_.compare_exchange_strong(none, since);
    tried_at_ = std::max<int64_t>(tried_at_, tried_at);
    cause_ = cause;
  }
  // `proven_at`: the peer's last authenticated word. A try before `renewed_at` says nothing about the present.
  Finding Find(int64_t now, int64_t proven_at, int64_t renewed_at) const {
    const Phase phase = phase_;
    const int64_t since = fault_since_;
    if (phase == Phase::kUp) return {phase};
    if (since == 0 || tried_at_ < renewed_at) return {};
    const bool confirmed = phase == Phase::kDown || now - std::max(since, proven_at) >= kConfirmedUs;
    return {confirmed ? Phase::kDown : Phase::kSuspect, since, cause_, tried_at_};
  }

 private:
  const int64_t down_us_;
  std::atomic<int64_t> fault_since_{0}, tried_at_{0};
  std::atomic<Cause> cause_{Cause::kSilent};
  std::atomic<Phase> phase_{Phase::kProbing};
};

// All flows of an entry share one association, so its state is that of the transport.
class Kcp : public Transport {
 public:
  // A path that does not even carry the datagrams that IPv6 promises is down, and gets no dial for so long.
  static constexpr int64_t kUnusableUs = 600 * kSecond;

  Kcp() : Transport(3 * kSecond) {}

  // New flows avoid an association that has had no acknowledgement for so long: some repetitions on any path that people still
  // use.
  static bool Doubts(int64_t unanswered_us) { return unanswered_us > 2 * kSecond; }
  // Open flows leave it once another way works. A mobile line pauses for seconds and then delivers its queue, which a resumed
  // flow would send a second time.
  static bool Leaves(int64_t unanswered_us, bool other_way) {
    return other_way ? Doubts(unanswered_us) : unanswered_us > kDownUs;
  }
  void OnUnansweredFor(int64_t us) { Doubts(us) ? OnSilence() : OnAnswer(); }
  // The wait after so many HELLOs. After a minute the line probably passes no UDP at all.
  static int64_t HelloWait(int attempts) {
    return attempts < 8 ? kSecond / 5 << attempts / 2 : (attempts < 20 ? 5 : 25) * kSecond;
  }
};

// A link on which the peer's kernel owes an acknowledgement, or its agent an answer.
struct Silence {
  enum class Load {
    kNone,
    // A RESUME or the end of a flow waits for its answer.
    kAnswer,
    kResumable,
    // These two flows would end with the link. The first has had no answer to its OPEN.
    kOpening,
    kFragile,
  };
  Load load = Load::kNone;
  bool dialer = false;
  // It has been silent since another link died.
  bool doubted = false;
  // Only one probe of a zero window is unanswered. Those are far apart, so that proves little.
  bool one_probe = false;
  int64_t since = 0, rtt_us = 0;
  // When the kernel last sent the data.
  int64_t sent_at = 0;
  uint8_t strikes = 0;
};

// kOutage closes all links that can be replaced. kDoubt closes the idle ones. kStrike closes this one, and asks the others.
enum class Verdict { kWait, kOutage, kDoubt, kClose, kStrike, kTimeOut };

class Tcp : private Transport {
 public:
  Tcp() : Transport(kDownUs) {}

  Phase phase() const { return size.shut() ? Phase::kDown : Transport::phase(); }
  // Links can be made, whatever they carry.
  bool reached() const { return Transport::phase() == Phase::kUp; }
  // The last authenticated frame.
  int64_t proven_at() const { return proven_; }
  Finding Find(int64_t now, int64_t renewed_at) const { return Transport::Find(now, proven_, renewed_at); }
  using Transport::Forget;
  // Nothing has come since the last outage was found.
  bool cut() const { return cut_at_ > heard_; }
  // When a link was last made, and when its dial began.
  int64_t made_at() const { return made_at_; }
  int64_t dialed_at() const { return dialed_at_; }

  // An established link has brought bytes. On a thin line a whole frame takes seconds.
  void OnHeard(int64_t now) {
    if (Silent(now)) heard_since_.Note(now);
    heard_.Note(now);
  }
  // A frame has been authenticated. Nothing else shows that the peer lives: anybody on the way can accept a connection.
  void OnProven(int64_t now) { proven_.Note(now); }
  void OnDatagram(int64_t at) { datagram_.Note(at); }
  // Either end has made a link, whose connection began at `begun_at`.
  void OnLinked(int64_t now, int64_t begun_at) {
    OnHeard(now);
    OnProven(now);
    linked_at_ = std::max<int64_t>(linked_at_, begun_at);
  }
  // `direct`: this host has dialed the link, at the carrier port.
  void OnMade(int64_t now, int64_t begun_at, bool direct) {
    port_open_ = direct;
    made_at_ = now;
    dialed_at_ = begun_at;
    OnReached();
  }
  // Also for a dial that either host had no room for: load must never send traffic past the exit, unencrypted.
  void OnReached() {
    const std::lock_guard lock(mutex_);
    OnAnswer();
    failing_since_ = 0;
  }
  // No link could be made. On a line that is only slow, handshakes time out too.
  void OnFailed(int64_t now, int64_t begun_at, Cause cause) {
    if (Slow(now) && survived_us_ >= kDownUs / 2) return;
    const std::lock_guard lock(mutex_);
    OnFault(begun_at, begun_at, cause);
    if (failing_since_ == 0) failing_since_ = now;
    fault_at_ = now;
    OnFailingFor(now - failing_since_);
  }
  // New flows have waited since then, while another path has idle links. A lost dial or call would fail only when their time is
  // up, too. This is no fault yet, and the next link ends it.
  void OnStarved(int64_t now, int64_t since, int64_t rtt_us) {
    const std::lock_guard lock(mutex_);
    if (now - std::max<int64_t>(since, made_at_) >= kAloneUs + 3 * rtt_us) OnSilence();
  }
  // Idle links stand. They count once one has answered, and no dial has failed for long.
  void OnIdleLinks(int64_t now) {
    if (!reached() && proven_ > fault_at_ && now - fault_at_ >= kForgottenUs) OnReached();
  }

  // An exit whose idle links end unprompted, and whose port then refuses a dial, is gone. A firewall or a NAT resets a link only
  // in answer to a packet, and any host on the way may refuse. So only a link that was dialed to the same address counts.
  void OnEnded(int64_t now) {
    if (now - Alive() < kLatelyUs) ended_at_ = now;
  }
  // Somebody accepts a connection. Between two agents the exit's listener does, so its end may still follow.
  void OnConnected(int64_t now) {
    if (HasEnded(now)) ended_at_ = now;
  }
  // `stops`: the peer has said farewell. Its port stays open only if a successor takes its flows over.
  void OnRefused(int64_t now, bool stops) {
    if ((port_open_.exchange(false) && stops) || HasEnded(now)) gone_at_ = sure_at_ = now;
  }
  // A dialer says BYE before it closes an idle link, so a bare FIN is its kernel's or a proxy's. A peer that lives dials again.
  void OnClosedWithoutBye(int64_t now, bool stops) {
    if (!stops && now - Alive() >= kLatelyUs) return;
    sure_at_ = now + kAloneUs;
    gone_at_ = now;
  }
  // The path leads elsewhere now, so the signs of its old links and its new dials do not add up.
  void OnMoved() {
    ended_at_ = 0;
    port_open_ = false;
  }
  // When this path showed that the peer's agent has ended, and its flows with it; or 0. It holds unless any path outlives it.
  int64_t GoneAt(int64_t now) const { return now >= sure_at_ ? gone_at_.load() : 0; }
  // Data that was on its way still arrives.
  bool Outlives(int64_t at) const { return Alive() > at + kSecond || linked_at_ >= at; }

  // A link has answered after so long a silence. If others worked all the while, the line is slow, and such a silence is no
  // death.
  void OnRecovered(int64_t now, int64_t silent_us) {
    if (Silent(now) || now - silent_us - kBeatUs < heard_since_ || (Slow(now) && silent_us < survived_us_)) return;
    survived_us_ = silent_us;
    survived_at_ = now;
  }
  int64_t OutageUs() const { return rivalled ? kRivalledOutageUs : kOutageUs; }
  bool Silent(int64_t now) const { return now - heard_ >= OutageUs(); }

  // `longest_us` is the limit for any link.
  Verdict Judge(const Silence& link, int64_t now, int64_t longest_us) {
    using Load = Silence::Load;
    const int64_t late = now - link.since - 2 * link.rtt_us;
    // The kernel's next retransmission takes more than twice as long as the last.
    if (Slow(now) && late < 3 * survived_us_) return Verdict::kWait;
    if (now - link.since >= longest_us) return Verdict::kTimeOut;
    if (link.one_probe || late < OutageUs()) return Verdict::kWait;
    if (link.load == Load::kOpening) {
      if (late < kAloneUs) return Verdict::kWait;
      // The flow is lost only if a newer link works, and one more retransmission stays unanswered.
      const bool repeated = made_at_ > link.since && link.sent_at > std::max<int64_t>(made_at_, link.since + kAloneUs);
      if (repeated && now - link.sent_at > kBeatUs + 2 * link.rtt_us) return Verdict::kClose;
      return doubted_.Due(now, 2 * kBeatUs) ? Verdict::kDoubt : Verdict::kWait;
    }
    if (link.load == Load::kNone && (!link.dialer || now - watched >= kWatchedUs)) return Verdict::kWait;
    if (link.dialer && Silent(now)) return doubted_.Due(now, kBeatUs) ? Cut(now, link.since) : Verdict::kWait;
    if (link.load == Load::kFragile) return Verdict::kWait;
    if (link.load == Load::kNone) return link.doubted || late >= 2 * kAloneUs ? Verdict::kClose : Verdict::kWait;
    if (link.load == Load::kAnswer) return Verdict::kClose;
    return late >= kAloneUs << std::min(link.strikes, kDoublingStrikes) ? Verdict::kStrike : Verdict::kWait;
  }
  // After kStrike: a NAT that has forgotten one link has probably forgotten all that were silent since.
  bool AsksOthers(int64_t now) { return doubted_.Due(now, kWatchedUs); }

  // An entry with flows asks a peer that has been silent for so long. Eight warm links need the slower PINGs anyway.
  int64_t QuietFor(int64_t now) const { return now - moved >= kRestUs ? kLatelyUs / 2 : rivalled ? kBeatUs : kSecond; }
  bool AsksExit(int64_t now, int64_t rtt_us) {
    return !cut() && now - watched <= 2 * kBeatUs && now - heard_ >= QuietFor(now) && pinged_.Due(now, kBeatUs / 2 + rtt_us);
  }
  // The kernel has delivered an OPEN or RESUME, so it would not notice that the link has died with the answer. Each PING doubles
  // the wait, because the destination may only be slow.
  static bool AsksAgain(int64_t now, int64_t asked_at, int64_t pinged_at, int64_t rtt_us) {
    return now - std::max(asked_at, pinged_at) >= std::max(kOutageUs + 2 * rtt_us, pinged_at - asked_at);
  }
  // An exit asks a little later. Its entry may be content with other signs of life, such as links in the other direction.
  bool AsksEntry(int64_t now, int64_t rtt_us) {
    return now - served <= 2 * kBeatUs && now - opener_heard >= QuietFor(now) + kExitWaitsUs &&
           asked_.Due(now, kOutageUs + rtt_us);
  }
  // An entry with flows has not been heard over that transport, although both ends have asked.
  bool Overdue(int64_t now, int64_t heard_at, int64_t rtt_us) const {
    return now - heard_at >= QuietFor(now) + kExitWaitsUs + kOutageUs + 2 * rtt_us;
  }
  // While flows need a link, the entry dials about once a second in spite of its backoff.
  bool Hurried(int64_t now) const { return now - awaited <= 2 * kBeatUs; }
  bool DialDue(int64_t now) { return now - made_at_ >= kHurriedUs && probed_.Due(now, kHurriedUs); }

  // Whether this path has worked for a while since then. `first` keeps the first sign between the calls, and begins as 0.
  bool WorksSince(int64_t since, int64_t* first) const {
    if (*first <= since && Alive() > since) *first = Alive();
    return *first > since && Alive() - *first >= kDownUs;
  }

  Size size;
  // Another path to the peer is up, so this one is given up sooner.
  std::atomic<bool> rivalled{false};
  // When a flow last moved, needed the peer watched, and needed a new link.
  Latest moved, watched, awaited;
  // When the peer, as an entry, was last heard over TCP, and when on a link that it has dialed.
  Latest opener_heard, dialed_in;
  // When the peer's flows here last needed a TCP link that works.
  Latest served;
  // At an exit: since when a question or data has had no answer, while the entry was silent on all links.
  Latest unanswered;

 private:
  static constexpr int64_t kLatelyUs = 10 * kSecond;
  // Longer than it takes to fail again: a handshake's limit and the longest backoff.
  static constexpr int64_t kForgottenUs = 10 * kSecond;
  static constexpr int64_t kWatchedUs = 5 * kSecond;
  static constexpr int64_t kExitWaitsUs = 3 * kBeatUs;

  // The finding holds for as long as a link may wait by it, and only while the line delivers.
  bool Slow(int64_t now) const {
    return heard_since_ < survived_at_ && !Silent(now) && now - survived_at_ < kLatelyUs + 3 * survived_us_;
  }
  int64_t Alive() const { return std::max<int64_t>(proven_, datagram_); }
  bool HasEnded(int64_t now) const { return ended_at_ != 0 && now - ended_at_ < kLatelyUs / 2 && !Outlives(ended_at_); }
  Verdict Cut(int64_t now, int64_t since) {
    OnFault(since, now, Cause::kSilent);
    cut_at_ = fault_at_ = now;
    OnSilence();
    return Verdict::kOutage;
  }

  std::mutex mutex_;
  int64_t failing_since_ = 0;
  // The last link was direct, and no dial has been refused since.
  std::atomic<bool> port_open_{false};
  Latest heard_, heard_since_, proven_, datagram_, doubted_, pinged_, asked_, probed_;
  std::atomic<int64_t> made_at_{0}, dialed_at_{0}, fault_at_{0}, cut_at_{0}, ended_at_{0}, gone_at_{0}, sure_at_{0},
      linked_at_{0}, survived_us_{0}, survived_at_{0};
};

// The resumable flows to one peer. With more than one round of dials serves, those at rest are left alone, as direct ones would
// be.
struct Crowd {
  static constexpr size_t kLeast = 65;
  // A thin line would drop a larger burst.
  static constexpr size_t kMostProbes = 256;
  size_t flows = 0;

  // The link of a flow that has been quiet for so long outlasts an outage.
  bool Spares(int64_t quiet_us) const { return flows >= kLeast && quiet_us >= kSecond; }
  // After a new session each link is probed once. `probes` have left in this round.
  bool Probes(size_t probes) const { return flows >= kLeast && probes < kMostProbes; }
  // Keepalives are so many times further apart, so that all of them cost no more than those of a few flows.
  int64_t Spread() const { return flows < kLeast ? 1 : 2 * Crowd{flows / 2}.Spread(); }
};

// When one flow moves to its service's transport. An idle flow stays, unless the loss of a link has put it on TCP.
class Placement {
 public:
  struct Stay {
    bool on_kcp = false;
    // Its service has the other transport, that one works, and the flow can be resumed.
    bool may_move = false;
    bool resumed = false;
    // The time on its link, and since it last had data to carry.
    int64_t lasted_us = 0, quiet_us = 0;
  };

  bool Moves(const Stay& stay) {
    if (stay.on_kcp && stay.lasted_us >= kProvenUs) returns_ = 0;
    if (!stay.may_move) return false;
    const bool active = stay.quiet_us < kSecond;
    if (stay.on_kcp) return active && stay.lasted_us >= kLeastStayUs;
    if ((!active && !stay.resumed) || stay.lasted_us < kLeastStayUs << returns_) return false;
    if (returns_ < kMostDoublings) returns_ += 1;
    return true;
  }

 private:
  // Each return to KCP doubles the next stay on TCP.
  static constexpr int64_t kLeastStayUs = kSecond / 2;
  static constexpr uint8_t kMostDoublings = 9;
  uint8_t returns_ = 0;
};

}  // namespace arctic::path
