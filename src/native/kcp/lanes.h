// The associations of one bundle, one for each path, and the rules by which they divide its data. Times are in microseconds.
//
// The lane with the least delay leads and may send anything. The others only help while it is held back, and only with data that
// would wait for it longer than their own detour takes. A lane that gets no answer carries nothing while another does.
#pragma once

#include <algorithm>
#include <cstdint>
#include <limits>
#include <utility>
#include <vector>

namespace arctic::kcp {

constexpr int64_t kNever = std::numeric_limits<int64_t>::max();

// An association, as its bundle sees it.
struct Lane {
  virtual ~Lane() = default;
  // Offers the other lanes the oldest unacknowledged datagram that left after that time. False if there is none.
  virtual bool HandOverOne(int64_t sent_after) = 0;

  // The limits on this time allow for a round trip of a second. The rest of a longer one does not count.
  int64_t UnansweredFor(int64_t now_us) const {
    if (unanswered_since == kNever) return 0;
    return std::max<int64_t>(now_us - unanswered_since - std::max<int64_t>(srtt - 1'000'000, 0), 0) + 1;
  }
  // The time for a small message. A lost datagram costs a few round trips.
  double Cost() const { return static_cast<double>(srtt) * (1 + 20 * loss) + (limited ? 6000 / rate : 0); }

  void* owner = nullptr;
  bool standby = false;
  // Of a standby at rest: the time between its PINGs. Otherwise 0.
  int64_t rest_us = 0;
  // Its timeout has passed without an acknowledgement.
  bool doubted = false;
  // The line's limit is known. It has carried enough for `rate` to be more than a guess.
  bool limited = false, tried = false;
  // It could have sent more.
  bool dry = true;
  // It has to send a datagram that the peer acknowledges.
  bool want_ping = false;
  int64_t srtt = 0;
  // Bytes a microsecond, and the share of datagrams that the line loses at any load.
  double rate = 0, loss = 0;
  size_t most_segment = 0;
  // Since then something has waited for an acknowledgement and none has come. The peer's own data is none: a path may lead one
  // way only.
  int64_t unanswered_since = kNever;
  // When the peer last acknowledged anything new, sent anything, and sent data.
  int64_t confirmed_at = 0, heard_at = 0, pushed_at = -kNever;
};

class Lanes {
 public:
  void Add(Lane* lane) {
    all_.push_back(lane);
    if (all_.size() == 1) lead_ = lane;
  }
  void Remove(Lane* lane) {
    all_.erase(std::find(all_.begin(), all_.end(), lane));
    if (lead_ == lane) lead_ = all_.empty() ? nullptr : all_.front();
  }
  const std::vector<Lane*>& all() const { return all_; }
  bool several() const { return all_.size() > 1; }
  // Null without lanes.
  Lane* lead() const { return lead_; }

  // Call before each round of sending.
  void Review(int64_t now_us) {
    if (!several()) return;
    bool followed = false, lasting = true;
    answering_ = false;
    for (const Lane* lane : all_) {
      if (lane->standby) {
        followed = followed || lane->pushed_at > now_us - kFollowUs;
      } else {
        answering_ = answering_ || !lane->doubted;
        // The peer's data may have displaced its acknowledgements just before a gap.
        const int64_t grace = now_us - lane->heard_at < kGapUs ? kGapUs / 2 : 0;
        lasting = lasting && lane->UnansweredFor(now_us) >= kGapUs + grace + lane->srtt;
      }
    }
    const bool stood_in = std::exchange(standing_in_, !answering_ && (lasting || followed));
    for (Lane* lane : all_) {
      answering_ = answering_ || (standing_in_ && !lane->doubted);
      // A NAT has forgotten a lane that has rested, and only a datagram from behind it opens the way again.
      if (standing_in_ && !stood_in && lane->standby) lane->want_ping = true;
    }
    for (Lane* lane : all_) {
      if (Carries(*lane) && (!Carries(*lead_) || lane->Cost() < kTakeOver * lead_->Cost())) lead_ = lane;
    }
  }
  bool Carries(const Lane& lane) const {
    return !several() || ((!lane.standby || standing_in_) && (!lane.doubted || !answering_));
  }
  bool Helps(const Lane& lane) const { return Carries(lane) && !lead_->dry; }
  // It may add little, and a few datagrams then make its queue long.
  bool Thin(const Lane& lane) const { return !lane.tried || lane.rate < lead_->rate / 8; }
  // The bytes that the lead sends during this lane's detour.
  size_t LeastBacklog(const Lane& lane) const {
    return static_cast<size_t>(lead_->rate * static_cast<double>(std::max<int64_t>(lane.srtt - lead_->srtt, 0)) / 2);
  }
  // The lead has nothing to send, and repeats a datagram that a slower lane would confirm later. So the end of a transfer, or a
  // full window, never waits for the slower lane.
  bool Relieve(int64_t now_us) {
    return std::any_of(all_.begin(), all_.end(), [&](Lane* lane) {
      return lane != lead_ && lane->HandOverOne(Thin(*lane) ? 0 : now_us + lead_->srtt + kLeastGainUs - lane->srtt);
    });
  }
  // Windows go where the peer was heard last, because a host that only receives doubts no lane.
  bool Tells(const Lane& lane) const { return !several() || &lane == Most(&Lane::heard_at); }

  // The rest needs at least one lane.
  int64_t confirmed_at() const { return Most(&Lane::confirmed_at)->confirmed_at; }
  int64_t heard_at() const { return Most(&Lane::heard_at)->heard_at; }
  int64_t LongestRoundTrip() const {
    int64_t longest = lead_->srtt;
    for (const Lane* lane : all_) longest = std::max(longest, Carries(*lane) ? lane->srtt : 0);
    return longest;
  }
  int64_t UnansweredFor(int64_t now_us, bool avoids_standby = false) const {
    int64_t least = kNever;
    for (const Lane* lane : all_) least = std::min(least, lane->standby && avoids_standby ? kNever : lane->UnansweredFor(now_us));
    return least;
  }
  // Pings the carrying lanes that have had no acknowledgement for so long. False if there is none. Beside a resting standby it
  // also asks when the peer's data stops, because the peer may be unable to open that lane.
  bool AskQuiet(int64_t now_us, int64_t quiet_us) {
    const bool rests = std::any_of(all_.begin(), all_.end(), [](const Lane* lane) { return lane->rest_us != 0; });
    bool asked = false;
    for (Lane* lane : all_) {
      const bool stopped = rests && lane->pushed_at > lane->confirmed_at && now_us - lane->heard_at >= kGapUs / 2;
      if (Carries(*lane) && lane->unanswered_since == kNever && (stopped || now_us - lane->confirmed_at >= quiet_us))
        asked = lane->want_ping = true;
    }
    return asked;
  }

 private:
  // A gap of a satellite or mobile line is shorter, and must not cost metered bytes.
  static constexpr int64_t kGapUs = 500'000;
  // The peer has waited for that gap already if it sends data on a standby.
  static constexpr int64_t kFollowUs = 1'000'000;
  static constexpr double kTakeOver = 0.9;
  static constexpr int64_t kLeastGainUs = 20'000;

  const Lane* Most(int64_t Lane::*time) const {
    return *std::max_element(all_.begin(), all_.end(),
                             [time](const Lane* one, const Lane* other) { return one->*time < other->*time; });
  }

  std::vector<Lane*> all_;
  Lane* lead_ = nullptr;
  // Some lane that may carry is not doubted. The standbys may carry.
  bool answering_ = true, standing_in_ = false;
};

}  // namespace arctic::kcp
