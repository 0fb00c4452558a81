#include "model.h"

namespace arctic::line {
namespace {

// Our own queue: short enough for a call, and longer than the jitter of most lines.
constexpr int64_t kTargetUs = 16'000;
// Before anything is known: 64 packets at 100 Mbit/s.
constexpr double kFirstRate = 12.5, kFirstWindow = 64 * kPacket;
constexpr double kLeastWindow = 6 * kPacket;
// A full packet that takes so much longer than a short one shows a line of 300 kbit/s or less. Less may be jitter.
constexpr int64_t kSlowPacketUs = 40'000;
constexpr double kSlowestPacketUs = 100'000;
// A shorter delay at a loss may be jitter, on a line with a policer and no buffer.
constexpr double kLeastBufferUs = 6000;
// The findings about a buffer fade in this time, because the line may change and a loss may have had another cause.
constexpr double kBufferHoldsUs = 60e6;
// The queue that the window keeps on a line that jumps.
constexpr int64_t kJumpyQueueUs = 45'000;
// There the sender may exceed the expected rate by this factor. At 1 it fills a line that has sped up too late.
constexpr double kJumpyPace = 1.25;
// A mobile line can hold back acknowledgements for a second. After a long queue, silence more likely means that the data waits.
constexpr int64_t kMaxSilenceUs = 1'300'000, kMaxQueueBeforeSilenceUs = 200'000, kSilenceStepUs = 20'000;
// The window follows a growing queue on the way back by a tenth of the time that passes.
constexpr int64_t kBackSlope = 10;
// Reports in a row that show a queue before it counts. One late packet may have waited in a busy host (steady-flow.test.ts).
constexpr int kFullReports = 4;

double Real(int64_t value) { return static_cast<double>(value); }

}  // namespace

void Model::Report(int64_t now_us, const Feedback& feedback) {
  if (feedback.rtt_us > 0) delay_.Note(now_us, feedback);
  if (!delay_.known()) return;
  const bool has_full_packet =
      feedback.rtt_us > 0 && !feedback.self_regulated && static_cast<double>(feedback.delivered) > 0.8 * kPacket;
  if (has_full_packet && (full_packet_rtt_ == 0 || feedback.rtt_us < full_packet_rtt_)) full_packet_rtt_ = feedback.rtt_us;
  const int64_t sent_at = now_us - (feedback.rtt_us > 0 ? feedback.rtt_us : delay_.rtt()), passed = now_us - reported_at_;
  meter_.Note(now_us - delay_.back(), sent_at, feedback.delivered, 2 * delay_.rtt() + 100'000);
  if (feedback.backlogged) {
    ceiling_.Age(std::min(passed, delay_.rtt() + 2 * PacketTime()));
    lag_us_ = feedback.lag_us;
    trims_ = feedback.self_regulated;
    if (!trims_ && std::exchange(cut_while_trimming_, false)) {
      ceiling_ = {};
      rate_ = full_rate_ = std::max(rate_, trim_.peak());
    }
  }
  reported_at_ = now_us;
  lasting_back_ = std::min(delay_.back(), lasting_back_ + std::min<int64_t>(passed, 100'000) / kBackSlope);
  FollowBuffer(std::min(passed, delay_.rtt()));

  // The sender has waited for its window or its host, or the line was silent, as when a satellite hands over.
  const bool silence = Real(passed - 2 * lag_us_) > 25'000 + 4 * kPacket / std::max(rate_, kLeastRate);
  const bool gross = feedback.lost >= 8 && feedback.lost * 3 >= feedback.packets;
  // The trains of the search lose their tails in a short buffer, which looks the same.
  const bool outage = gross && silence && !searching();
  const bool before_cut = sent_at < ceiling_.alarm().at + lag_us_ + delay_.base() / 4;
  if (silence || (!loss_.suspects() && !before_cut)) lossy_since_ = meter_.now();
  if (!feedback.backlogged) busy_since_ = meter_.now();

  rivals_.Shorten(delay_.queue());
  FollowRate(sent_at, silence && passed > delay_.queue());
  if (feedback.backlogged && (!feedback.presumed || full_reports_ == kFullReports)) full_at_ = now_us;
  if (feedback.backlogged && !searching()) usual_.Note(rate_, passed);
  if (feedback.backlogged && !searching() && feedback.rtt_us > 0 && !rivals_.Recovers(sent_at, delay_.rtt())) {
    reserve_.Note({feedback.rtt_us, PacketTime(), passed, rate_, delay_.queue() < OwnAim() / 8});
  }
  if (!outage) {
    loss_.Tally(feedback);
    if (before_cut && feedback.lost > 0) MeasureLimit();
    if (!before_cut) FollowLoss(now_us, feedback);
  }
  const bool may_pause = feedback.backlogged && !searching() && !trims_;
  const int64_t longer = rivals_.Note({now_us, sent_at, delay_.queue(), OwnTarget(), OwnAim(), PacketTime(),
                                       delay_.rtt() + 2 * lag_us_, lag_us_, rate_, trim_.peak(), QueueStands(), may_pause});
  if (longer > 0) delay_.Lengthen(longer);
  if (const auto found = trim_.Note(now_us, feedback, now_us - sent_at - delay_.base(), Target())) {
    loss_.Adopt(found->own_loss);
    if (found->longer_us > 0) delay_.Lengthen(found->longer_us);
    ceiling_ = {};
  }
}

void Model::FollowBuffer(int64_t passed_us) {
  const double queue = Real(delay_.queue()), fade = std::exp(-Real(passed_us) / kBufferHoldsUs);
  depth_ = std::max(depth_ * fade, queue);
  buffer_ = buffer_ < kLeastBufferUs || buffer_ > 2 * Real(UsualTarget()) ? 0 : std::max(buffer_ / fade, queue);
}

int64_t Model::PacketTime() const { return rate_ > 0 ? static_cast<int64_t>(std::min(kPacket / rate_, kSlowestPacketUs)) : 0; }

// The usual first window lasts 12 s at 64 kbit/s. A line that slow gets the data of a round trip and a second.
double Model::FirstWindow() const {
  const int64_t packet_us = full_packet_rtt_ == 0 ? 0 : full_packet_rtt_ - delay_.base();
  if (packet_us < kSlowPacketUs) return kFirstWindow;
  return std::clamp(kPacket * Real(delay_.base() + 1'000'000) / Real(packet_us), kLeastWindow, kFirstWindow);
}

// A slow sender keeps a few packets more, which also moves several senders towards equal shares.
int64_t Model::UsualTarget() const { return std::max(kTargetUs, delay_.base() / 8) + 3 * PacketTime(); }

// A short buffer stays half empty. A target under two packets would count their own time on the line as a queue.
int64_t Model::OwnTarget() const {
  if (buffer_ < kLeastBufferUs || trims_) return UsualTarget();
  return std::min(std::max(static_cast<int64_t>(buffer_ / 2), 2000 + 2 * PacketTime()), UsualTarget());
}

// The target is the queue that counts as normal. On a steady line the sender aims lower.
int64_t Model::OwnAim() const {
  if (trims_ || searching()) return OwnTarget();
  // The base is the round trip of a short packet, so a full one seems to wait for its own time on the line.
  const int64_t rest = std::max<int64_t>(rivals_.rest() - PacketTime(), 0);
  return std::min(OwnTarget(), reserve_.Needed(rest, usual_.swing() * Real(delay_.base())) + 3 * PacketTime());
}

bool Model::QueueStands() const {
  const int64_t own = OwnAim();
  return delay_.queue() > std::min(rivals_.foreign(), own) + own * 2 / 3;
}

void Model::FollowRate(int64_t sent_at, bool may_have_idled) {
  if (!QueueStands() || rivals_.Pauses(sent_at) || may_have_idled) full_reports_ = 0;
  if (full_reports_ == 0) full_since_ = meter_.now();
  full_reports_ = std::min(full_reports_ + 1, kFullReports);
  best_round_ = std::max(best_round_, meter_.Bytes(delay_.base()));
  const int64_t span = std::clamp<int64_t>(delay_.rtt() / 2, 60'000, 250'000) + lag_us_;
  const double full = meter_.Arriving(span, searching() ? 10'000 + lag_us_ : span / 2, std::max(busy_since_, full_since_));
  if (full > 0 && full_reports_ == kFullReports) {
    rate_ = full_rate_ = std::max(full, kLeastRate);
  } else {
    rate_ = std::max(rate_, meter_.Proven(searching() ? 4000 + lag_us_ : span));
  }
}

void Model::FollowLoss(int64_t now_us, const Feedback& feedback) {
  // The kernel counts a loss when it retransmits, which is up to a round trip after the arrivals around it.
  const double lump = feedback.self_regulated ? rate_ * Real(delay_.rtt()) / kPacket : 0;
  const bool alarm = loss_.Note(feedback, LoadOf(feedback), lump);
  const bool explained = ceiling_.IsExplainedBy(loss_.own());
  const bool outgrown = ceiling_.stands() && (rate_ > 2 * ceiling_.limit() || ceiling_.Rate() > 4 * rate_);
  if (explained || outgrown) {
    ceiling_ = {};
  } else if (alarm && delay_.queue() < (rivals_.foreign() + UsualTarget()) * 9 / 8) {
    // A longer queue lowers the rate anyway. That of a short buffer cannot grow enough to do so.
    Cut(now_us);
  }
  if (alarm) buffer_ = depth_;
}

Loss::Load Model::LoadOf(const Feedback& feedback) const {
  const double in_round = static_cast<double>(meter_.Bytes(delay_.rtt())) + static_cast<double>(feedback.lost) * kPacket;
  if (!feedback.backlogged && in_round < kLeastWindow && feedback.packets < 8) return Loss::Load::kLight;
  if (delay_.queue_at_loss() > OwnTarget() * 3 / 2) return Loss::Load::kHeavy;
  if (searching() && !loss_.settled()) return Loss::Load::kFirst;
  if (!trims_ && ceiling_.Yielded()) return Loss::Load::kYielded;
  if (!trims_ && ceiling_.measured() && ceiling_.Reduced(delay_.rtt())) return Loss::Load::kReduced;
  return Loss::Load::kUnknown;
}

void Model::Cut(int64_t now_us) {
  const double steered = std::min(ceiling_.Rate(), rate_ > 0 ? Gain() * rate_ : kFirstRate);
  const double sent = std::max(steered, trims_ ? trim_.Least() : 0);
  ceiling_.Cut({now_us, delay_.base(), delay_.rtt(), sent, loss_.alarming(), loss_.own()});
  cut_while_trimming_ = trims_;
  rate_ = full_rate_ = ceiling_.limit();
  MeasureLimit();
}

// From its first loss on, a policer's bucket is empty and a buffer is full: the arrivals since show the line's rate.
void Model::MeasureLimit() {
  const double arriving = meter_.Arriving(2 * delay_.rtt(), 4000 + lag_us_, std::max(lossy_since_, busy_since_));
  if (arriving == 0 || !ceiling_.stands()) return;
  ceiling_.Measure(arriving);
  rate_ = full_rate_ = ceiling_.limit();
}

double Model::Gain() const {
  if (searching()) return 2;
  // The queue approaches its target within two round trips, which is as fast as feedback allows without a swing.
  const double gain = 1 + Real(Aim() - delay_.queue()) / Real(2 * (delay_.rtt() + lag_us_));
  // A line that has carried more than its known rate may carry much more.
  const double known = trims_ && rate_ < trim_.peak() ? trim_.peak() : full_rate_;
  const double search = QueueStands() ? 0 : std::clamp(rate_ / known - 1, 0.0, 1.0);
  // So may one whose queue is empty well under its recent rate.
  const bool recovers = rate_ < 0.8 * trim_.peak() && delay_.queue() < OwnAim() / 2;
  return std::clamp(gain + std::max(search, recovers ? 0.4 : 0), 0.5, 2.0);
}

Allowance Model::Allow(int64_t now_us) const {
  Allowance allowance{kFirstRate, static_cast<uint64_t>(FirstWindow()), rivals_.NextChange(now_us), !searching(), !QueueStands()};
  if (trims_ && trim_.tries()) allowance.has_room = true;
  if (delay_.known()) allowance.base_rtt_us = delay_.base();
  if (loss_.known()) allowance.own_loss = loss_.own();
  if (rate_ == 0) return allowance;
  // Making up for an estimate that is too high would cause just that loss, so the packets after a cut do without.
  const double sent_per_arrived = 1 / (1 - std::min(loss_.own(), ceiling_.Reduced(0) ? Ceiling::kCut / 2 : 1));
  if (searching()) {
    // Each round trip's packets leave as a train, whose arrival shows the line's rate before they can fill its queue.
    allowance.rate = std::max(Gain() * rate_ * sent_per_arrived, best_round_ < allowance.window / 2 ? kFirstRate : 0);
    // The search ends only after ten packets have met a queue, which takes seconds on a slow line.
    if (FirstWindow() == kFirstWindow || !QueueStands()) allowance.window = std::max(allowance.window, 4 * best_round_);
    return allowance;
  }
  // A short queue shows that a dip of the line is over.
  const double expected = delay_.queue() < Aim() ? usual_.After(rate_) : rate_;
  double rate = std::min(std::max(Gain() * expected, rivals_.Floor(now_us)), ceiling_.Rate());
  if (trims_) rate = std::max(rate, trim_.peak() > 0 ? trim_.Least() : 2 * rate_);
  // The window holds the queue when the line slows down, and lasts over the peer's delay in answering.
  // When both directions slow down at once, each end would otherwise widen its window by the queue that the other one builds.
  const int64_t back = delay_.queue() > Target() ? std::min(delay_.back(), lasting_back_ + Target()) : delay_.back();
  const int64_t holds = delay_.base() + back + Target() * 3 / 2 + 10'000;
  const double steady = std::max(rate, usual_.After(rate_)) * Real(holds);
  // On a line that jumps, a report of a long queue is too old to set the rate, so the window steers.
  const double sustained = delay_.queue() < Aim() ? std::max(rate, expected) : std::min(rate_, usual_.mean());
  const int64_t silence =
      delay_.queue() < kMaxQueueBeforeSilenceUs ? std::clamp<int64_t>(now_us - reported_at_, 0, kMaxSilenceUs) : 0;
  const double jumpy = sustained * Real(delay_.base() + back + kJumpyQueueUs) + usual_.After(rate_) * Real(silence);
  // Other users would take the line from so narrow a window.
  const double window = (steady + (rivals_.Floor(now_us) > 0 ? 0 : usual_.Jumps()) * (jumpy - steady)) * sent_per_arrived;
  allowance.window = static_cast<uint64_t>(std::max(window, kLeastWindow));
  if (usual_.Jumps() > 0 && now_us - reported_at_ < kMaxSilenceUs)
    allowance.until = std::min(allowance.until, now_us + kSilenceStepUs);
  if (!rivals_.Pauses(now_us))
    allowance.pace = std::max(std::min(kJumpyPace * usual_.Jumps() * usual_.After(rate_), ceiling_.Rate()) / rate, 1.0);
  allowance.rate = (rivals_.Pauses(now_us) ? rivals_.paused_rate() : rate) * sent_per_arrived;
  return allowance;
}

View Model::Show(int64_t now_us) const {
  View view;
  if (!delay_.known()) return view;
  const double rate = searching() ? std::min(rate_, static_cast<double>(best_round_) / Real(delay_.base())) : rate_;
  const auto narrow = [](int64_t us) { return static_cast<uint32_t>(std::min<int64_t>(us, UINT32_MAX)); };
  view.bytes_per_second = static_cast<uint64_t>(rate * 1e6);
  view.base_rtt_us = narrow(delay_.base());
  view.queue_us = narrow(delay_.queue());
  view.own_loss_ppm = static_cast<uint32_t>(loss_.own() * 1e6);
  view.congestion_loss_ppm = static_cast<uint32_t>(loss_.caused() * 1e6);
  if (!searching()) view.flags |= View::kLimitFound;
  if (full_at_ > 0 && now_us - full_at_ < 1'000'000) view.flags |= View::kFull;
  if (rivals_.Floor(now_us) > 0) view.flags |= View::kShared;
  if (loss_.known()) view.flags |= View::kLossKnown;
  view.at = reported_at_;
  return view;
}

}  // namespace arctic::line
