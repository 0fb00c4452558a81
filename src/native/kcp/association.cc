// What arrives on an association. What leaves is in sending.cc.
#include "association.h"

#include <algorithm>
#include <utility>

namespace arctic::kcp {
namespace {

// An acknowledgement waits a sixteenth of the round trip, and so long that it takes at most a sixteenth of the way back, which may
// be far slower than the way here. These are the bounds of that time.
constexpr int64_t kAckDelayUs = 2000, kMostAckDelayUs = 10'000;
constexpr double kAckBytes = kUdpOverhead + kHeader + kSegmentHeader + Ack::kFixed + 8 + kTag;
constexpr int64_t kMostAckGapUs = 100'000;
// With the base round trip and two packets, the longest wait for the next answer to a backlog.
constexpr int64_t kBacklogTimeoutUs = 200'000;
constexpr uint64_t kAckEvery = 20;

}  // namespace

Association::Association(bool dialer, const Key& seal, const Key& open, uint32_t peer_name, int64_t now_us, int64_t rtt_us,
                         const Settings& settings)
    : dialer_(dialer),
      peer_name_(peer_name),
      settings_(settings),
      bundle_(settings.bundle != nullptr ? settings.bundle
                                         : std::make_shared<Bundle>(dialer, settings.most_streams, settings.holdings, settings.ledger)),
      sealer_(seal, settings.suite),
      opener_(open, settings.suite),
      share_(settings.ledger == nullptr ? std::make_shared<line::Ledger>() : settings.ledger),
      allowance_(share_.Ask(now_us, 0)),
      rtt_variance_(std::max<int64_t>(rtt_us, 50) / 2),
      // A segment has to fit every lane that may repeat it.
      path_(settings.bundle == nullptr),
      keyed_at_(now_us),
      moved_at_(now_us) {
  srtt = std::max<int64_t>(rtt_us, 50);
  most_segment = kBaseSegment;
  confirmed_at = heard_at = now_us;
  // A repeated HELLO must not get the data of a bundle, so its acceptor waits for the dialer's first datagram.
  if (dialer || settings.bundle == nullptr) Join();
}

void Association::Join() {
  joined_ = true;
  stamps_ = bundle_->FirstStamp();
  bundle_->lanes.Add(this);
}

void Association::Fail(const char* why) {
  if (dead_ != nullptr) return;
  dead_ = why;
  if (!std::exchange(joined_, false)) return;
  if (settings_.bundle != nullptr) HandOverUntil(kNever);
  bundle_->lanes.Remove(this);
}

bool Association::Receive(uint8_t* bytes, size_t length, int64_t now_us, int64_t waited_us) {
  DatagramHeader header;
  if (dead() || !DecodeHeader(bytes, length, &header)) return false;
  const size_t text = length - kHeader - kTag;
  if (!opener_.Open(header, bytes, text, now_us)) return false;
  if (!joined_) Join();
  NoteLossHere();
  const bool local = allowance_.base_rtt_us > 0 && allowance_.base_rtt_us < line::kLocalUs;
  // A busy host is no queue on the line. On a local path it is the only queue there is.
  heard_at = now_us - (local ? std::min<int64_t>(waited_us, 0) : waited_us);
  totals_.received += 1;
  totals_.received_bytes += length;
  const uint8_t* at = bytes + kHeader;
  if (header.type == Type::kControl) {
    if (!Segments(at, text, now_us)) Fail("a datagram that the format does not allow");
    return true;
  }
  NoteArrival(header.counter, length, now_us);
  const bool fresh = receipts_.Mark(header.counter);
  if (header.type == Type::kData) {
    if (fresh && !Segments(at, text, now_us)) Fail("a datagram that the format does not allow");
    groups_.OnData(header.counter - header.index, header.index, at, text, &recovered_);
  } else {
    groups_.OnParity(header.counter - header.data - header.index, header.data, header.index, at, text, &recovered_);
  }
  for (const Groups::Recovered& one : recovered_) {
    if (!receipts_.Mark(one.counter)) continue;
    totals_.recovered += 1;
    if (!Segments(one.text.data(), one.text.size(), now_us)) Fail("a datagram that the format does not allow");
  }
  recovered_.clear();
  return true;
}

void Association::NoteArrival(uint64_t counter, size_t length, int64_t now_us) {
  received_bytes_here_ += length;
  received_here_ += 1;
  if (counter > receipts_.largest()) largest_at_ = heard_at;
  unacknowledged_ += 1;
  // The first after a pause is answered at once: somebody may wait for just that.
  const bool paused = now_us - acked_at_ > srtt;
  const auto affordable = static_cast<int64_t>(16 * kAckBytes / allowance_.rate);
  const int64_t delay = std::clamp(std::max(allowance_.base_rtt_us / 16, affordable), kAckDelayUs, kMostAckDelayUs);
  // A short message is probably answered soon, and the answer takes the ACK along.
  const bool is_message = length > kHeader + kSegmentHeader + kTag && length < kShortDatagram;
  const int64_t wait = is_message ? kMostAckDelayUs : paused ? 0 : delay;
  ack_at_ = std::min(ack_at_, unacknowledged_ >= kAckEvery ? now_us : now_us + wait);
}

void Association::NoteLossHere() {
  constexpr uint64_t kBlock = 128;
  const uint64_t expected = opener_.expected() - expected_before_;
  if (expected < kBlock) return;
  // This one is counted below.
  const uint64_t received = totals_.received + 1 - received_before_;
  const double seen = received >= expected ? 0 : 1 - static_cast<double>(received) / static_cast<double>(expected);
  loss_here_ += (seen - loss_here_) * (seen > loss_here_ ? 0.25 : 0.1);
  expected_before_ = opener_.expected();
  received_before_ = totals_.received + 1;
}

bool Association::Segments(const uint8_t* text, size_t length, int64_t now_us) {
  SegmentReader reader(text, length);
  SegmentHeader segment;
  const uint8_t* payload = nullptr;
  while (reader.Next(&segment, &payload)) {
    switch (segment.command) {
      case Command::kAck: {
        Ack ack;
        if (!DecodeAck(payload, segment.length, &ack)) return false;
        OnAck(ack, segment, now_us);
        break;
      }
      case Command::kBriefAck: {
        const Ack ack = DecodeBriefAck(&segment, counter_, reported_bytes_);
        OnAck(ack, segment, now_us);
        break;
      }
      case Command::kPing:
        break;
      case Command::kClose:
        unanswered_since = kNever;
        if (bundle_->lanes.several()) {
          Fail(kClosedByPeer);
        } else if (joined_ && !ended()) {
          bundle_->End();
        }
        return true;
      case Command::kPush:
        pushed_at = moved_at_ = now_us;
        [[fallthrough]];
      default:
        if (!bundle_->OnSegment(segment, payload, heard_at)) return false;
    }
  }
  return reader.ok();
}

void Association::OnAck(const Ack& ack, const SegmentHeader& segment, int64_t now_us) {
  // Of something that was never sent: nonsense, but harmless.
  if (ack.largest >= counter_) return;
  uint64_t newest = 0;
  for (size_t word = 0; word < ack.words; word += 1) {
    for (uint64_t bits = ack.bits[word]; bits != 0; bits &= bits - 1) {
      const uint64_t back = 64 * word + static_cast<uint64_t>(__builtin_ctzll(bits));
      if (back >= ack.largest) break;
      Sent* sent = SentOf(ack.largest - back);
      if (sent == nullptr || sent->acked) continue;
      sent->acked = true;
      path_.OnAcked(ack.largest - back, sent->bytes, sent->at);
      most_segment = MostText() - kSegmentHeader;
      if (sent->lost) {
        // It was only late: wait longer from now on.
        reordering_ = std::min<uint64_t>(reordering_ + 4, 256);
      } else {
        in_flight_ -= sent->bytes;
      }
      newest = std::max(newest, ack.largest - back);
      for (uint64_t ref = sent->refs; ref < sent->refs + sent->ref_count; ref += 1) bundle_->OnAcked(refs_[ref - refs_base_]);
    }
  }
  largest_acked_ = std::max(largest_acked_, ack.largest);
  if (newest != 0) {
    line::Feedback feedback = CountArrivals(ack);
    const Sent& sent = *SentOf(newest);
    // A message that has left at once has not waited for the line.
    feedback.backlogged = std::exchange(acked_backlog_at_, sent.backlog_at) == sent.backlog_at && sent.at > sent.backlog_at;
    // Only the largest has come without waiting for others; the delay is its own.
    if (newest == ack.largest) {
      feedback.rtt_us = std::max<int64_t>(heard_at - sent.at - segment.time, 50);
      if (segment.window == kHasClock) feedback.one_way_us = segment.una - static_cast<uint32_t>(sent.at);
      NoteRoundTrip(std::max<int64_t>(now_us - sent.at - std::min<int64_t>(segment.time, kMostAckDelayUs), 50));
    }
    // The time for which the peer holds an ACK varies, and the line's rate would seem to swing with it. The search keeps that
    // time, so that it underrates the short trains that a policer's bucket passes.
    const bool is_exact = feedback.rtt_us > 0 && allowance_.binding;
    share_.Report(is_exact ? std::min(heard_at, sent.at + feedback.rtt_us) : heard_at, feedback);
    const int64_t gap = feedback.backlogged && allowance_.binding ? std::min(now_us - confirmed_at, kMostAckGapUs) : 0;
    ack_gap_ = std::max(gap, ack_gap_ - ack_gap_ / 16);
    backoff_ = 0;
    doubted = false;
    confirmed_at = now_us;
    unanswered_since = in_flight_ > 0 ? now_us : kNever;
    // The answers to a backlog follow each other closely, however long a queue has made the round trip.
    const int64_t next = allowance_.base_rtt_us + kBacklogTimeoutUs + static_cast<int64_t>(2 * line::kPacket / allowance_.rate);
    timeout_at_ = in_flight_ > 0 ? now_us + std::min(Timeout(), feedback.backlogged ? next : kNever) : kNever;
  }
  FindLost(now_us);
  ReleaseOld();
}

// The peer's totals count only as far as they can be true. A late datagram makes up for one that was reported missing.
line::Feedback Association::CountArrivals(const Ack& ack) {
  line::Feedback feedback;
  if (ack.largest <= reported_ || ack.received < reported_received_ || ack.received_bytes < reported_bytes_) return feedback;
  const uint64_t received = std::min(ack.received, ack.largest), arrived = received - std::min(received, reported_received_);
  const uint64_t missing = std::max(ack.largest - received, totals_.missing);
  feedback.packets = ack.largest - std::exchange(reported_, ack.largest);
  feedback.lost = missing - std::exchange(totals_.missing, missing);
  feedback.delivered = std::min(ack.received_bytes - reported_bytes_, arrived * kMostDatagram) + arrived * kUdpOverhead;
  reported_received_ = received;
  reported_bytes_ = ack.received_bytes;
  return feedback;
}

void Association::NoteRoundTrip(int64_t rtt_us) {
  if (!std::exchange(measured_, true)) {
    srtt = rtt_us;
    rtt_variance_ = rtt_us / 2;
  }
  rtt_variance_ += (std::abs(srtt - rtt_us) - rtt_variance_) / 4;
  srtt += (rtt_us - srtt) / 8;
}

void Association::FindLost(int64_t now_us) {
  loss_at_ = kNever;
  const int64_t patience = srtt + srtt / 4 + 10000;
  while (unresolved_ < sent_base_) unresolved_ += 1;
  bool leading = true;
  for (uint64_t counter = unresolved_; counter < largest_acked_; counter += 1) {
    Sent* sent = SentOf(counter);
    if (sent == nullptr) break;
    if (!sent->acked && !sent->lost) {
      // What parity may still bring is not lost.
      const bool overtaken = sent->group_end < largest_acked_ && largest_acked_ - sent->group_end >= reordering_;
      const int64_t due = sent->at + patience;
      if (overtaken || due <= now_us) {
        Lose(counter, sent, now_us);
      } else {
        loss_at_ = std::min(loss_at_, due);
        leading = false;
      }
    }
    if (leading) unresolved_ = counter + 1;
  }
}

void Association::Lose(uint64_t counter, Sent* sent, int64_t now_us) {
  sent->lost = true;
  in_flight_ -= sent->bytes;
  path_.OnLost(counter, sent->bytes, sent->at, now_us);
  HandOver(counter, sent);
}

// Its segments are sent again, on any lane.
void Association::HandOver(uint64_t counter, Sent* sent) {
  if (std::exchange(sent->handed_over, true)) return;
  for (uint64_t ref = sent->refs; ref < sent->refs + sent->ref_count; ref += 1) bundle_->OnLost(refs_[ref - refs_base_], stamps_ + counter);
}

void Association::HandOverUntil(int64_t sent_until) {
  for (overdue_ = std::max(overdue_, sent_base_); overdue_ < counter_ && SentOf(overdue_)->at <= sent_until; overdue_ += 1) {
    if (Sent* sent = SentOf(overdue_); !sent->acked) HandOver(overdue_, sent);
  }
}

bool Association::HandOverOne(int64_t sent_after) {
  for (relieved_ = std::max(relieved_, sent_base_); relieved_ < counter_; relieved_ += 1) {
    Sent* sent = SentOf(relieved_);
    if (sent->at <= sent_after || sent->acked || sent->handed_over) continue;
    HandOver(relieved_, sent);
    return true;
  }
  return false;
}

void Association::ReleaseOld() {
  while (!sent_.empty() && sent_base_ + kKept < counter_ && (sent_.front().acked || sent_.front().lost)) {
    const Sent& sent = sent_.front();
    for (uint16_t count = 0; count < sent.ref_count; count += 1) {
      refs_.pop_front();
      refs_base_ += 1;
    }
    sent_.pop_front();
    sent_base_ += 1;
  }
}

}  // namespace arctic::kcp
