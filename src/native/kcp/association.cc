// Conversations and what arrives. What leaves is in sending.cc.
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
constexpr uint64_t kAckEvery = 20;

}  // namespace

Association::Association(bool dialer, const Key& seal, const Key& open, uint32_t peer_name, int64_t now_us, int64_t rtt_us,
                         const Settings& settings)
    : dialer_(dialer),
      peer_name_(peer_name),
      settings_(settings),
      pool_(settings.holdings == nullptr ? std::make_shared<Holdings>() : settings.holdings),
      sealer_(seal, settings.suite),
      opener_(open, settings.suite),
      share_(settings.ledger == nullptr ? std::make_shared<line::Ledger>() : settings.ledger),
      allowance_(share_.Ask(now_us, 0)),
      srtt_(std::max<int64_t>(rtt_us, 50)),
      rtt_variance_(srtt_ / 2),
      confirmed_at_(now_us),
      keyed_at_(now_us),
      heard_at_(now_us),
      moved_at_(now_us) {}

Association::~Association() {
  if (!dialer_) pool_.holdings().conversations -= streams_.size();
}

// A new conversation may receive at the rate that the peer knows, as far as its share goes.
uint32_t Association::FirstReceiveWindow() const {
  const line::View view = share_.ledger().Incoming();
  const double segments = 2 * static_cast<double>(view.bytes_per_second) * view.base_rtt_us / 1e6 / kMostSegment;
  const uint32_t share = kFirstInAll / static_cast<uint32_t>(streams_.size() + 2);
  return std::max(FirstWindow(), static_cast<uint32_t>(std::min<double>(segments, share)));
}

Stream* Association::Open() {
  if (dead() || ended_ || streams_.size() >= settings_.most_streams) return nullptr;
  last_conversation_ += 1;
  auto stream = std::make_unique<Stream>(last_conversation_, &pool_, FirstWindow(), FirstReceiveWindow());
  Stream* raw = stream.get();
  streams_.emplace(last_conversation_, std::move(stream));
  return raw;
}

void Association::Write(Stream* stream, const uint8_t* bytes, size_t length) {
  if (length == 0) return;
  stream->send.Write(bytes, length, MostSegment());
  turns_.Add(stream, true);
}

void Association::Consume(Stream* stream, size_t length, int64_t now_us) {
  const Holdings& all = pool_.holdings();
  const size_t room = kManyHeld > all.segments ? kManyHeld - all.segments : 0;
  const size_t share = std::min<size_t>(kSegmentsInAll, room) / (streams_.size() + 1);
  const size_t taken = all.segments + all.promised, spare = kPromised > taken ? (kPromised - taken) / 2 : 0;
  stream->receive.Consume(length, now_us, srtt_, static_cast<uint32_t>(share + spare));
  if (ended_ && !stream->receive.readable()) GiveUp(stream);
  if (!stream->receive.ought_tell()) return;
  stream->tell_again = 2;
  if (!stream->tell_window) telling_.push_back(stream);
  stream->tell_window = true;
  ack_at_ = std::min(ack_at_, now_us + kAckDelayUs);
}

void Association::Finish(Stream* stream) {
  stream->owner = nullptr;
  stream->receive.Clear();
  if (stream->send.empty() || ended_) Drop(stream);
}

void Association::Kill(Stream* stream) {
  // A peer that has killed it knows already.
  if (!stream->killed) kills_.push_back(stream->conversation);
  Drop(stream);
}

void Association::Drop(Stream* stream) {
  turns_.Remove(stream);
  for (auto* list : {&opened, &readable, &writable, &killed, &telling_}) {
    list->erase(std::remove(list->begin(), list->end(), stream), list->end());
  }
  streams_.erase(stream->conversation);
  if (!dialer_) pool_.holdings().conversations -= 1;
  if (!streams_.empty()) return;
  pool_.Trim();
  if (ended_) Fail("the peer has closed the association");
}

// The peer ends an association in order when all it has sent is here: an application that reads slowly still gets it.
void Association::End() {
  ended_ = true;
  unanswered_since_ = kNever;
  std::vector<Stream*> over;
  for (const auto& [number, stream] : streams_) {
    if (stream->owner == nullptr) {
      over.push_back(stream.get());
    } else if (!stream->receive.readable()) {
      GiveUp(stream.get());
    }
  }
  for (Stream* stream : over) Drop(stream);
  if (streams_.empty()) Fail("the peer has closed the association");
}

// Its owner is told that nothing more comes.
void Association::GiveUp(Stream* stream) {
  if (stream->killed) return;
  stream->killed = true;
  killed.push_back(stream);
}

void Association::TellReadable(Stream* stream) {
  if (stream->told_readable || stream->owner == nullptr) return;
  stream->told_readable = true;
  readable.push_back(stream);
}

void Association::TellWritable(Stream* stream) {
  if (stream->told_writable || stream->owner == nullptr || stream->send.unsent() > MostUnsent() / 2) return;
  stream->told_writable = true;
  writable.push_back(stream);
}

bool Association::Receive(uint8_t* bytes, size_t length, int64_t now_us, int64_t waited_us) {
  DatagramHeader header;
  if (dead() || !DecodeHeader(bytes, length, &header)) return false;
  const size_t text = length - kHeader - kTag;
  if (!opener_.Open(header, bytes, text, now_us)) return false;
  NoteLossHere();
  const bool local = allowance_.base_rtt_us > 0 && allowance_.base_rtt_us < line::kLocalUs;
  // A busy host is no queue on the line. On a local path it is the only queue there is.
  heard_at_ = now_us - (local ? std::min<int64_t>(waited_us, 0) : waited_us);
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
  if (counter > receipts_.largest()) largest_at_ = heard_at_;
  unacknowledged_ += 1;
  // The first after a pause is answered at once: somebody may wait for just that.
  const bool paused = now_us - acked_at_ > srtt_;
  const auto affordable = static_cast<int64_t>(16 * kAckBytes / allowance_.rate);
  const int64_t delay = std::clamp(std::max(allowance_.base_rtt_us / 16, affordable), kAckDelayUs, kMostAckDelayUs);
  const int64_t wanted = unacknowledged_ >= kAckEvery || paused ? now_us : now_us + delay;
  ack_at_ = std::min(ack_at_, wanted);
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
      case Command::kPush:
        moved_at_ = now_us;
        if (!OnPush(segment, payload)) return false;
        break;
      case Command::kAck: {
        Ack ack;
        if (!DecodeAck(payload, segment.length, &ack)) return false;
        OnAck(ack, segment, now_us);
        break;
      }
      case Command::kAskWindow:
      case Command::kTellWindow: {
        const auto found = streams_.find(segment.conversation);
        if (found == streams_.end()) break;
        Stream* stream = found->second.get();
        if (segment.command == Command::kAskWindow) {
          stream->tell_again = 1;
          if (!stream->tell_window) telling_.push_back(stream);
          stream->tell_window = true;
          ack_at_ = now_us;
          break;
        }
        stream->send.AckBefore(segment.una);
        stream->send.SetEdge(segment.una + segment.window);
        if (stream->send.sendable()) turns_.Add(stream, false);
        break;
      }
      case Command::kPing:
        break;
      case Command::kKill: {
        // It may be all that ever comes of it.
        if (TooFar(segment.conversation)) return false;
        if (!dialer_) Meet(segment.conversation);
        const auto found = streams_.find(segment.conversation);
        if (found == streams_.end()) break;
        Stream* stream = found->second.get();
        if (stream->owner == nullptr && !stream->killed) {
          Drop(stream);
        } else {
          GiveUp(stream);
        }
        break;
      }
      case Command::kClose:
        if (!ended_) End();
        return true;
    }
  }
  return reader.ok();
}

// Whether nothing has been heard of it yet. Those before it are still to come, for datagrams overtake each other.
bool Association::Meet(uint32_t conversation) {
  if (expected_.erase(conversation) > 0) return true;
  if (static_cast<int32_t>(conversation - last_conversation_) <= 0) return false;
  for (uint32_t between = last_conversation_ + 1; between != conversation; between += 1) expected_.insert(between);
  last_conversation_ = conversation;
  return true;
}

// Null for one that is over, or that there is no room for.
Stream* Association::Accept(uint32_t conversation) {
  if (dialer_ || ended_ || !Meet(conversation)) return nullptr;
  if (pool_.holdings().conversations >= settings_.most_streams) {
    kills_.push_back(conversation);
    return nullptr;
  }
  pool_.holdings().conversations += 1;
  auto stream = std::make_unique<Stream>(conversation, &pool_, FirstWindow(), FirstReceiveWindow());
  Stream* raw = stream.get();
  streams_.emplace(conversation, std::move(stream));
  opened.push_back(raw);
  return raw;
}

bool Association::OnPush(const SegmentHeader& segment, const uint8_t* payload) {
  const auto found = streams_.find(segment.conversation);
  Stream* stream = nullptr;
  if (found != streams_.end()) {
    stream = found->second.get();
  } else {
    if (TooFar(segment.conversation)) return false;
    stream = Accept(segment.conversation);
    // Of a conversation that is over: late or repeated.
    if (stream == nullptr) return true;
    // Its owner is told of it by `opened`, and reads then.
    stream->owner = stream;
  }
  stream->send.AckBefore(segment.una);
  stream->send.SetEdge(segment.una + segment.window);
  if (stream->send.sendable()) turns_.Add(stream, false);
  if (stream->owner == nullptr || stream->killed) return true;
  if (pool_.holdings().segments >= kMostHeld) {
    // Its owner gives it up, and says so to the peer.
    if (!stream->overrun) killed.push_back(stream);
    stream->overrun = true;
    return true;
  }
  if (!stream->receive.Push(segment.number, payload, segment.length)) return false;
  if (stream->receive.readable()) {
    TellReadable(stream);
  } else if (!ended_) {
    // The window has to grow while a lost segment holds up the reader.
    Consume(stream, 0, heard_at_);
  }
  return true;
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
      if (sent->lost) {
        // It was only late: wait longer from now on.
        reordering_ = std::min<uint64_t>(reordering_ + 4, 256);
      } else {
        in_flight_ -= sent->bytes;
      }
      newest = std::max(newest, ack.largest - back);
      for (uint64_t ref = sent->refs; ref < sent->refs + sent->ref_count; ref += 1) {
        const Ref& of = refs_[ref - refs_base_];
        const auto found = of.kill ? streams_.end() : streams_.find(of.conversation);
        if (found == streams_.end()) continue;
        Stream* stream = found->second.get();
        stream->send.Ack(of.number);
        if (stream->owner == nullptr && stream->send.empty()) Drop(stream);
      }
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
      feedback.rtt_us = std::max<int64_t>(heard_at_ - sent.at - segment.time, 50);
      if (segment.window == kHasClock) feedback.one_way_us = segment.una - static_cast<uint32_t>(sent.at);
      NoteRoundTrip(std::max<int64_t>(now_us - sent.at - std::min<int64_t>(segment.time, kMostAckDelayUs), 50));
    }
    share_.Report(heard_at_, feedback);
    const int64_t gap = feedback.backlogged && allowance_.binding ? std::min(now_us - confirmed_at_, kMostAckGapUs) : 0;
    ack_gap_ = std::max(gap, ack_gap_ - ack_gap_ / 16);
    backoff_ = 0;
    confirmed_at_ = now_us;
    unanswered_since_ = in_flight_ > 0 ? now_us : kNever;
    timeout_at_ = in_flight_ > 0 ? now_us + Timeout() : kNever;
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
    srtt_ = rtt_us;
    rtt_variance_ = rtt_us / 2;
  }
  rtt_variance_ += (std::abs(srtt_ - rtt_us) - rtt_variance_) / 4;
  srtt_ += (rtt_us - srtt_) / 8;
}

void Association::FindLost(int64_t now_us) {
  loss_at_ = kNever;
  const int64_t patience = srtt_ + srtt_ / 4 + 10000;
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
  for (uint64_t ref = sent->refs; ref < sent->refs + sent->ref_count; ref += 1) {
    const Ref& of = refs_[ref - refs_base_];
    if (of.kill) {
      kills_.push_back(of.conversation);
      continue;
    }
    const auto found = streams_.find(of.conversation);
    if (found == streams_.end()) continue;
    found->second->send.Lost(of.number, counter);
    turns_.Add(found->second.get(), false);
  }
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
