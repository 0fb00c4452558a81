// What an association sends: acknowledgements at once, everything else as pacing and window allow.
#include <string.h>

#include <algorithm>

#include "association.h"

namespace arctic::kcp {
namespace {

// A group that cannot be recovered costs a round trip; this share of them is borne, and this for the beginning of a flow,
// where somebody waits for it.
constexpr double kResidual = 0.02, kUrgentResidual = 0.002;
// Until the line's own loss is known, it is taken to be this.
constexpr double kNoLoss = 0.0005, kUnknownLoss = 0.02;
// The parity of a lone message is a copy of it. Below this loss it would double the bytes to save under a tenth of the time.
constexpr double kCopiedLoss = 0.035;
// The end of a burst gets its parity so soon after it.
constexpr int64_t kTailUs = 2000;
constexpr int64_t kLongestTimeoutUs = 2'000'000;
constexpr int64_t kProbeEveryUs = 100'000, kProbeAfterDataUs = 600'000;
constexpr int64_t kClosedPingUs = 200'000;
constexpr int kMostBackoff = 6;
// Beside other lanes: the longest timeout, and the queue behind which a datagram holds up its reader for too long.
constexpr int64_t kLaneTimeoutUs = 250'000, kOverdueUs = 300'000;
constexpr uint64_t kTriedBytes = 1'000'000;
// A lane whose part depends on the others looks again so soon.
constexpr int64_t kLookUs = 20'000;

}  // namespace

size_t Association::ParityOf(size_t data, bool urgent) const {
  const double lost = allowance_.own_loss.value_or(kUnknownLoss);
  return lost < kNoLoss ? 0 : std::max<size_t>(1, ParityFor(data, lost, urgent ? kUrgentResidual : kResidual));
}

void Association::AskLine(int64_t now_us) {
  const bool leads = bundle_->lanes.lead() == this;
  if (!leads && !pacer_.dry()) claims_.Follow(*bundle_->claims(), now_us);
  // A keystroke must not claim a whole share from the TCP links.
  allowance_ = share_.Ask(now_us, pacer_.dry() ? 0 : share_.Weigh(now_us, leads ? bundle_->claims() : &claims_));
  rate = allowance_.rate;
  limited = allowance_.binding;
  tried = reported_bytes_ >= kTriedBytes;
  loss = allowance_.own_loss.value_or(0);
  // Where acknowledgements come in bunches, as from a busy host, the window has to last from one to the next.
  allowance_.window += static_cast<uint64_t>(allowance_.rate * static_cast<double>(ack_gap_));
  pacer_.Advance(now_us, allowance_.rate * allowance_.pace);
  saturated_ = allowance_.binding && now_us - pacer_.backlog_at() > srtt;
}

// After a long rest only the dialer asks, often enough for a NAT that forgets in 30 s. The acceptor asks once that has stopped.
int64_t Association::PingAt() const {
  const int64_t last = std::max(confirmed_at, pinged_at_), every = settings_.ping_every;
  if (rest_us != 0 && in_flight_ == 0) return last + rest_us;
  if (last - moved_at_ < 6 * every || in_flight_ > 0) return last + every;
  return dialer_ ? last + 5 * every : std::max(last, heard_at) + 12 * every;
}

// The probes that measure the loss take a quarter of 64 kbit/s, so they give way to any queue.
int64_t Association::ProbeAt() const {
  const int64_t queue = allowance_.base_rtt_us > 0 ? srtt - allowance_.base_rtt_us : 0;
  return probed_at_ + std::max(kProbeEveryUs, queue);
}

bool Association::HasData(int64_t now_us) {
  Lanes& lanes = bundle_->lanes;
  while (!bundle_->HasData(*this)) {
    if (!lanes.several() || lanes.lead() != this || !WindowOpen() || !lanes.Relieve(now_us)) return false;
  }
  return true;
}

void Association::Tick(int64_t now_us, Batch* out) {
  if (now_us >= loss_at_) FindLost(now_us);
  if (unanswered_since != kNever && now_us - unanswered_since > settings_.silence) {
    Fail("the peer does not answer");
    return;
  }
  if (path_.shut(now_us)) {
    unusable_ = path_.most() == kBaseDatagram;
    // What is short gets through. Without this word the peer would wait for the rest of its flows until it takes us for dead.
    Close(now_us, out, "the path drops long datagrams");
    return;
  }
  if (in_flight_ > 0 && timeout_at_ == kNever) timeout_at_ = now_us + Timeout();
  if (now_us >= timeout_at_ && in_flight_ > 0) {
    // No acknowledgement at all: the oldest go again, past the window, and what comes back tells about the rest.
    backoff_ = std::min(backoff_ + 1, kMostBackoff);
    const int64_t longest = bundle_->lanes.several() ? std::max(kLaneTimeoutUs, Timeout()) : std::max(kLongestTimeoutUs, srtt);
    timeout_at_ = now_us + std::min(Timeout() << backoff_, longest);
    probes_ = 2;
    int found = 0;
    for (uint64_t counter = unresolved_; counter < counter_ && found < 2; counter += 1) {
      Sent* sent = SentOf(counter);
      if (sent == nullptr || sent->acked || sent->lost) continue;
      Lose(counter, sent, now_us);
      found += 1;
    }
    // What is long may be lost for its length.
    want_short_ = true;
    pinged_at_ = now_us;
  }
  // A window that has shrunk stays closed until its last datagrams arrive. The reply to a ping shows whether they were lost.
  if (!WindowOpen() && !sent_.empty() && confirmed_at - sent_.back().at > allowance_.base_rtt_us + kClosedPingUs)
    want_short_ = true;
  // A line that is back from a gap must answer before a standby takes over, however long a queue has made its timeout.
  if (doubted && !standby && bundle_->lanes.several() && now_us - pinged_at_ >= kProbeEveryUs) {
    want_short_ = true;
    pinged_at_ = now_us;
  }
  if (want_ping || now_us >= PingAt()) {
    pinged_at_ = now_us;
    want_ping = true;
  }
  if (Probes() && now_us >= ProbeAt()) {
    probed_at_ = now_us;
    want_ping = true;
  }
  if (now_us >= bundle_->AskAt(4 * Timeout())) bundle_->AskWindows(now_us);
  if (bundle_->lanes.several() && allowance_.base_rtt_us > 0) HandOverUntil(now_us - allowance_.base_rtt_us - kOverdueUs);
}

void Association::Leave(int64_t now_us, DatagramHeader header, size_t text, Batch* out) {
  if (sealer_.sealed() >= settings_.rekey_datagrams || now_us - keyed_at_ >= settings_.rekey_after) {
    // Not before the peer has followed to the key in force: two changes that it sees nothing of would lose it.
    if (largest_acked_ >= key_from_) {
      sealer_.Rekey();
      keyed_at_ = now_us;
      key_from_ = counter_;
    } else {
      want_ping = true;
    }
  }
  header.association = peer_name_;
  const size_t length = kHeader + text + kTag;
  if (!sealer_.Seal(header, out->next(), text)) {
    Fail("a datagram cannot be sealed");
    return;
  }
  totals_.sent += 1;
  totals_.sent_bytes += length;
  out->Add(length);
  if (header.type == Type::kControl) return;
  Sent sent;
  sent.at = now_us;
  sent.backlog_at = pacer_.backlog_at();
  pacer_.OnSent(length + kUdpOverhead);
  sent.bytes = static_cast<uint16_t>(length);
  sent.refs = refs_base_ + refs_.size() - pending_refs_;
  sent.ref_count = pending_refs_;
  pending_refs_ = 0;
  sent_.push_back(sent);
  in_flight_ += length;
  counter_ += 1;
  if (timeout_at_ == kNever) timeout_at_ = now_us + Timeout();
  if (unanswered_since == kNever) unanswered_since = now_us;
}

size_t Association::WriteAck(int64_t now_us, uint8_t* to, size_t room) {
  // What the last eight acknowledgements said is said again: they get lost, too.
  uint64_t& floor = ack_floors_[ack_number_ % 8];
  Ack ack;
  receipts_.Fill(&ack, floor);
  ack.received = received_here_;
  ack.received_bytes = received_bytes_here_;
  const int64_t delay = std::max<int64_t>(now_us - largest_at_, 0);
  const auto clock = static_cast<uint32_t>(largest_at_);
  SegmentHeader segment;
  if (ack.largest - floor > kBriefBits || !EncodeBriefAck(ack, delay, clock, &segment)) {
    const auto length = static_cast<uint32_t>(Ack::kFixed + 8 * ack.words);
    segment = {0, Command::kAck, kHasClock, static_cast<uint32_t>(delay), static_cast<uint32_t>(ack.largest), clock, length};
  }
  if (kSegmentHeader + segment.length > room) return 0;
  EncodeSegment(segment, to);
  if (segment.length > 0) EncodeAck(ack, to + kSegmentHeader);
  floor = ack.largest;
  ack_number_ += 1;
  unacknowledged_ = 0;
  acked_at_ = now_us;
  ack_at_ = kNever;
  return kSegmentHeader + segment.length;
}

void Association::SendControl(int64_t now_us, Batch* out) {
  uint8_t* at = out->next() + kHeader;
  size_t used = received_here_ > 0 ? WriteAck(now_us, at, MostText()) : 0;
  used += bundle_->FillControl(*this, at + used, now_us);
  DatagramHeader header;
  header.type = Type::kControl;
  header.counter = kControlBit | control_counter_++;
  Leave(now_us, header, used, out);
}

void Association::SendData(int64_t now_us, Batch* out) {
  uint8_t* text = out->next() + kHeader;
  const size_t refs = refs_.size();
  auto [used, repeated, repeated_bytes, opens] = bundle_->Fill(*this, text, MostText(), stamps_ + counter_, now_us, &refs_);
  pending_refs_ = static_cast<uint16_t>(refs_.size() - refs);
  totals_.repeated += repeated;
  totals_.repeated_bytes += repeated_bytes;
  const bool is_short = kHeader + used + kTag < kShortDatagram;
  if (is_short && ack_at_ != kNever) used += WriteAck(now_us, text + used, MostText() - used);
  group_chats_ = !group_open_ && is_short && !opens && repeated == 0;
  moved_at_ = now_us;
  // Data measures the loss as well as a probe does.
  probed_at_ = now_us + kProbeAfterDataUs;
  want_ping = false;
  if (!group_open_) {
    group_open_ = true;
    group_base_ = counter_;
    group_count_ = 0;
    group_at_ = now_us;
    group_urgent_ = !saturated_ && bundle_->Urgent();
    // On a full line parity would displace data, and a repetition delays no transfer that goes on behind it.
    encoder_.Begin(saturated_ ? 0 : ParityOf(kGroup, group_urgent_));
  }
  DatagramHeader header;
  header.type = Type::kData;
  header.index = static_cast<uint8_t>(group_count_);
  header.counter = counter_;
  encoder_.Add(group_count_, text, used);
  group_count_ += 1;
  Leave(now_us, header, used, out);
}

// Carries nothing but zeros behind the question, and is a group of its own: no parity is for it. Answers its counter.
uint64_t Association::SendPing(int64_t now_us, size_t text, Batch* out) {
  if (group_open_) CloseGroup(now_us, out);
  uint8_t* at = out->next() + kHeader;
  memset(at, 0, text);
  SegmentHeader segment;
  segment.command = Command::kPing;
  EncodeSegment(segment, at);
  DatagramHeader header;
  header.type = Type::kData;
  header.counter = counter_;
  Leave(now_us, header, text, out);
  if (Sent* sent = SentOf(header.counter)) sent->group_end = header.counter;
  return header.counter;
}

void Association::CloseGroup(int64_t now_us, Batch* out) {
  size_t parity = encoder_.parity();
  if (group_count_ < kGroup && parity > 0) parity = std::min(parity, std::max<size_t>(1, ParityOf(group_count_, group_urgent_)));
  if (group_chats_ && allowance_.own_loss.value_or(kUnknownLoss) < kCopiedLoss) parity = 0;
  const uint64_t end = group_base_ + group_count_ + parity - 1;
  for (size_t index = 0; index < parity; index += 1) {
    DatagramHeader header;
    header.type = Type::kParity;
    header.data = static_cast<uint8_t>(group_count_);
    header.index = static_cast<uint8_t>(index);
    header.counter = counter_;
    memcpy(out->next() + kHeader, encoder_.shard(index), encoder_.length());
    Leave(now_us, header, encoder_.length(), out);
  }
  for (uint64_t counter = group_base_; counter <= end; counter += 1) {
    Sent* sent = SentOf(counter);
    if (sent != nullptr) sent->group_end = end;
  }
  group_open_ = false;
}

void Association::Send(int64_t now_us, Batch* out) {
  if (dead() || ended()) return;
  bundle_->lanes.Review(now_us);
  AskLine(now_us);
  Tick(now_us, out);
  while (!dead() && out->room() > kMostParity + 2) {
    if (now_us >= std::min(ack_at_, bundle_->ControlAt(*this))) SendControl(now_us, out);
    if (group_open_ && group_count_ >= kGroup) CloseGroup(now_us, out);
    if (want_short_) {
      want_short_ = false;
      SendPing(now_us, kSegmentHeader, out);
      continue;
    }
    const bool has_data = HasData(now_us);
    if (!has_data && !want_ping) {
      pacer_.OnDry();
      break;
    }
    if (probes_ > 0) {
      probes_ -= 1;
    } else if (!WindowOpen() || !pacer_.MaySend(bundle_->Sparse(*this))) {
      break;
    }
    if (has_data) {
      SendData(now_us, out);
      continue;
    }
    // Parity would triple the cost of an idle line.
    SendPing(now_us, kSegmentHeader, out);
    want_ping = false;
  }
  if (!dead() && group_open_ && out->room() > kMostParity && now_us >= GroupDue()) CloseGroup(now_us, out);
  if (!dead() && out->room() > kMostParity + 1 && path_.ProbeDue(now_us)) {
    path_.OnProbe(SendPing(now_us, kMostText, out));
  }
  dry = pacer_.dry();
  // The lane's own repetition has left: after a single loss that is the fastest.
  if (backoff_ == 0 || dead()) return;
  doubted = true;
  bundle_->lanes.Review(now_us);
  if (!bundle_->lanes.Carries(*this)) HandOverUntil(now_us);
}

// More to come is waited for longer than for nothing.
int64_t Association::GroupDue() const {
  const bool more = bundle_->waiting() && !pacer_.dry();
  return group_at_ + (more ? std::max<int64_t>(kTailUs, allowance_.base_rtt_us / 4) : kTailUs);
}

int64_t Association::NextAt(int64_t now_us) const {
  if (dead() || ended()) return kNever;
  int64_t next = std::min({ack_at_, bundle_->ControlAt(*this), bundle_->AskAt(4 * Timeout()), loss_at_, path_.NextAt(kNever),
                           in_flight_ > 0 ? timeout_at_ : kNever, PingAt()});
  if (group_open_) next = std::min(next, GroupDue());
  if (Probes()) next = std::min(next, ProbeAt());
  const bool declines = !want_ping && dry && bundle_->lanes.lead() != this;
  if ((declines && bundle_->waiting()) || (doubted && bundle_->lanes.several())) next = std::min(next, now_us + kLookUs);
  if (declines || !(bundle_->waiting() || want_ping)) return next;
  return std::min({next, WindowOpen() ? std::max(now_us, pacer_.NextAt()) : kNever, allowance_.until});
}

void Association::Close(int64_t now_us, Batch* out, const char* why) {
  if (dead() || ended()) return;
  // More than one: nobody repeats it when it is lost.
  for (int copies = 0; copies < 3 && !dead(); copies += 1) {
    SegmentHeader segment;
    segment.command = Command::kClose;
    EncodeSegment(segment, out->next() + kHeader);
    DatagramHeader header;
    header.type = Type::kControl;
    header.counter = kControlBit | control_counter_++;
    Leave(now_us, header, kSegmentHeader, out);
  }
  Fail(why);
}

}  // namespace arctic::kcp
