#include "gauge.h"

#include <algorithm>

namespace arctic::tunnel {
namespace {

// Between probes: beside bulk traffic, and beside any other. The latter find a local path, and the round trip of an empty line.
constexpr int64_t kProbeUs = 15'000, kSampleUs = 10'000'000;
// Bulk traffic is looked for this often, and has ended after the second time.
constexpr int64_t kNoticeUs = 100'000, kBulkHoldsUs = 500'000;
// A busy host delays most samples, so a single short one counts for long.
constexpr int64_t kLocalHoldsUs = 120'000'000;
// Without a receipt for this long and two round trips, nothing is held back.
constexpr int64_t kPatienceUs = 1'000'000;
// Bytes a microsecond: 500 Mbit/s, above which a queue in Arctic costs more than it gains; and 64 kbit/s.
constexpr double kFastRate = 62.5, kLeastPace = 0.008;
// A full window only slows the flows down, because the receipts may be lost rather than the packets.
constexpr double kFullWindowGain = 0.25;
// For each probe, which halves the usual rate in a second. A rate below the second figure's part of it is a dip.
constexpr double kUsualFade = 0.99, kDip = 0.75;
// A queue is long above this time, an eighth of the round trip and three packets: well above the model's target.
constexpr int64_t kLongQueueUs = 25'000;
// A long queue of our own shrinks by a tenth within this time and two round trips.
constexpr int64_t kCheckUs = 100'000;
// Beside others who fill the queue, the time until the next try. It doubles, since each try delays the flows.
constexpr int64_t kLeastContestUs = 4'000'000, kMostContestUs = 32'000'000;
constexpr size_t kMostUnanswered = 512;
// Datagrams that may pass a probe on the way or at the peer.
constexpr uint64_t kMostReordered = 64;

uint64_t WireBytes(Count from, Count to, size_t headers) {
  return to.bytes - from.bytes + (to.datagrams - from.datagrams) * headers;
}

}  // namespace

void Gauge::Notice(int64_t now, Traffic traffic) {
  if (traffic == Traffic::kNone) return;
  if (now >= HeedsAt(Traffic::kSparse)) sample_wanted_ = true;
  if (traffic != Traffic::kBulk || now < local_until_) return;
  if (now >= bulk_until_) {
    heard_at_ = now;
    settled_bytes_.reset();
  }
  bulk_until_ = now + kBulkHoldsUs;
}

int64_t Gauge::HeedsAt(Traffic traffic) const {
  const int64_t sample_at = std::max<int64_t>(sampled_at_ + kSampleUs, 0);
  if (traffic != Traffic::kBulk) return sample_at;
  return std::min(sample_at, std::max(local_until_, bulk_until_ - kBulkHoldsUs + kNoticeUs));
}

int64_t Gauge::ProbeAt(int64_t now) const {
  if (sample_wanted_) return now;
  return now < bulk_until_ || loss_wanted_ ? std::max(newest_.at + kProbeUs, now) : kNever;
}

uint64_t Gauge::NoticeLoads(int64_t now, uint64_t loads) {
  const uint64_t due = newest_.count.loads + plan_.Spacing();
  loss_wanted_ = loads > due && now >= local_until_;
  return now < local_until_ ? UINT64_MAX : loss_wanted_ ? loads + plan_.Spacing() : due;
}

std::optional<Pace> Gauge::Allow(int64_t now, Count sent, size_t headers, double weight) {
  const bool measures = now < bulk_until_ && now - heard_at_ < kPatienceUs + 2 * rtt_ && now >= contested_until_;
  const line::Allowance allowance = share_.Ask(now, measures ? weight : 0);
  changes_at_ = kNever;
  holds_ = measures && allowance.binding && allowance.rate < kFastRate;
  if (!holds_) {
    usual_ = 0;
    return std::nullopt;
  }
  if (allowance.until > now) changes_at_ = allowance.until;
  usual_ = std::max(usual_, std::min(allowance.rate, line_rate_));
  const double usual = std::max({usual_, allowance.rate, kLeastPace});
  if (!settled_bytes_) settled_bytes_ = sent.bytes;
  // A receipt is up to two probes behind, if one is lost.
  const double window = static_cast<double>(allowance.window) + usual * 2 * kProbeUs;
  const double gain = static_cast<double>(sent.bytes - *settled_bytes_) > window ? kFullWindowGain : 1;
  const auto rtt_ns = static_cast<uint64_t>(allowance.base_rtt_us) * 1000;
  const double rate = std::max(allowance.rate * gain, kLeastPace);
  return Pace{rate * 1e6, usual * 1e6, rtt_ns, headers + kOverhead + kRecordHeader, long_queue_ > 0 || rate < kDip * usual_};
}

uint64_t Gauge::Probe(int64_t now, Count sent, size_t headers, std::optional<bool> slack) {
  const auto bytes = static_cast<double>(sent.bytes - newest_.count.bytes);
  if (holds_ && bytes > usual_ * static_cast<double>(now - newest_.at) + 4 * line::kPacket) flooded_at_ = now;
  // A bulk flow that is not held back has its backlog at the bottleneck, if anywhere.
  const bool flowing = bytes >= 2 * line::kPacket;
  // The model pauses only backlogged senders, and would misread a pause that is not obeyed.
  const bool backlogged =
      now < bulk_until_ && now >= contested_until_ && now - newest_.at < kNoticeUs && (slack ? !*slack : flowing);
  const bool is_bulk = now < bulk_until_;
  newest_ = {newest_.ticket + 1, now, sent, headers, backlogged, !slack, is_bulk, !is_bulk && !sample_wanted_};
  if (!newest_.is_for_loss) sampled_at_ = now;
  if (unanswered_.size() == kMostUnanswered) unanswered_.pop_front();
  unanswered_.push_back(newest_);
  sample_wanted_ = loss_wanted_ = false;
  usual_ *= kUsualFade;
  return newest_.ticket;
}

void Gauge::OnReceipt(int64_t now, const Receipt& receipt, LossTotals* totals) {
  if (unanswered_.empty() || receipt.ticket < unanswered_.front().ticket || receipt.ticket > newest_.ticket) return;
  line::Feedback feedback;
  feedback.backlogged = true;
  Sent probe;
  while (probe.ticket != receipt.ticket) {
    probe = unanswered_.front();
    unanswered_.pop_front();
    feedback.backlogged = feedback.backlogged && probe.backlogged;
    feedback.presumed = feedback.presumed || probe.presumed;
  }
  feedback.rtt_us = std::max<int64_t>(now - probe.at - receipt.held_us, 1);
  feedback.one_way_us = receipt.arrived_us - static_cast<uint32_t>(probe.at);
  CountArrivals(probe, receipt.received, &feedback);
  if (receipt.report && totals != nullptr) {
    const LossSample seen = balance_.Note(static_cast<uint32_t>(probe.count.loads), *receipt.report, totals);
    const auto bytes = static_cast<double>(WireBytes(answered_.count, probe.count, probe.headers));
    plan_.Note(now, feedback, share_.Show(now), seen, bytes / static_cast<double>(probe.at - answered_.at + 1));
  }
  answered_ = probe;
  received_ = receipt.received;
  heard_at_ = now;
  rtt_ = std::min(feedback.rtt_us, kPatienceUs);
  settled_bytes_ = probe.count.bytes;
  if (feedback.rtt_us < line::kLocalUs) {
    local_until_ = now + kLocalHoldsUs;
    bulk_until_ = 0;
  }
  if (now < local_until_ || probe.is_for_loss) return;
  // Without the time for which the peer has held the receipt. The bytes until the next one would seem to have taken less.
  share_.Report(std::min(now, probe.at + feedback.rtt_us), feedback);
  FollowQueue(now);
}

// If the queue stays long although the flows are held back, other users fill it. Holding back then gains a call nothing, and
// would cost the flows their share.
void Gauge::FollowQueue(int64_t now) {
  const line::View view = share_.Show(now);
  line_rate_ = static_cast<double>(view.bytes_per_second) / 1e6;
  const int64_t queue = view.queue_us;
  const auto packets = static_cast<int64_t>(3 * line::kPacket / std::max(line_rate_, kLeastPace));
  const bool is_long = queue > kLongQueueUs + view.base_rtt_us / 8 + packets;
  if (queue < kLongQueueUs / 2) contested_until_ = std::min(contested_until_, now);
  if (!is_long || !holds_) {
    long_queue_ = 0;
    return;
  }
  // New flows are not bulk yet, so a queue that they have just filled says nothing about others.
  const bool checks = long_queue_ > 0 && answered_.at > flooded_at_;
  if (checks && now < check_at_) return;
  if (checks && queue > long_queue_ * 9 / 10) {
    const bool again = now - contested_until_ < kLeastContestUs;
    contest_us_ = again ? std::clamp(2 * contest_us_, kLeastContestUs, kMostContestUs) : kLeastContestUs;
    contested_until_ = now + contest_us_;
  }
  long_queue_ = queue;
  check_at_ = now + kCheckUs + 2 * rtt_;
}

void Gauge::CountArrivals(const Sent& probe, Count received, line::Feedback* feedback) {
  // Counts over a long time are no rate, and those of a peer that has restarted begin anew.
  const bool is_rate = probe.is_bulk && probe.at - answered_.at <= kBulkHoldsUs;
  if (!is_rate || received.datagrams <= received_.datagrams || received.bytes < received_.bytes) {
    feedback->backlogged = false;
    surplus_ = 0;
    return;
  }
  feedback->packets = probe.count.datagrams - answered_.count.datagrams;
  const uint64_t arrived = std::min(received.datagrams - received_.datagrams, feedback->packets + kMostReordered) + surplus_;
  feedback->lost = feedback->packets - std::min(arrived, feedback->packets);
  surplus_ = std::min(arrived + feedback->lost - feedback->packets, kMostReordered);
  const uint64_t most =
      WireBytes(answered_.count, probe.count, probe.headers) + kMostReordered * static_cast<uint64_t>(line::kPacket);
  feedback->delivered = std::min(WireBytes(received_, received, probe.headers), most);
}

}  // namespace arctic::tunnel
