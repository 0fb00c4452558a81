#include "bundle.h"

#include <string.h>

#include <utility>

namespace arctic::kcp {
namespace {

// A window that has grown waits so long for an acknowledgement to travel with, and its repetition so long.
constexpr int64_t kTellUs = 2000, kTellAgainUs = 5000;
constexpr size_t kMostTold = 16;
// Segments that are the beginning of a flow: 2 MB.
constexpr uint64_t kBeginning = 1500;
// Segments that last until the first request over TLS.
constexpr uint64_t kHandshake = 4;
// A lane that only helps looks at so many conversations for one with a backlog.
constexpr size_t kMostLooks = 64;

}  // namespace

Bundle::Bundle(bool dialer, size_t most_streams, std::shared_ptr<Holdings> holdings, std::shared_ptr<const line::Ledger> ledger)
    : dialer_(dialer),
      most_streams_(most_streams),
      ledger_(std::move(ledger)),
      pool_(holdings == nullptr ? std::make_shared<Holdings>() : std::move(holdings)) {}

Bundle::~Bundle() {
  if (!dialer_) pool_.holdings().conversations -= streams_.size();
}

// A new conversation may receive at the rate that the peer knows, as far as its share goes.
uint32_t Bundle::FirstReceiveWindow() const {
  const line::View view = ledger_ == nullptr ? line::View{} : ledger_->Incoming();
  const double segments = 2 * static_cast<double>(view.bytes_per_second) * view.base_rtt_us / 1e6 / kMostSegment;
  const uint32_t share = kFirstInAll / static_cast<uint32_t>(streams_.size() + 2);
  return std::max(FirstWindow(), static_cast<uint32_t>(std::min<double>(segments, share)));
}

Stream* Bundle::Add(uint32_t conversation) {
  auto stream = std::make_unique<Stream>(conversation, &pool_, FirstWindow(), FirstReceiveWindow());
  return streams_.emplace(conversation, std::move(stream)).first->second.get();
}

Stream* Bundle::Find(uint32_t conversation) const {
  const auto found = streams_.find(conversation);
  return found == streams_.end() ? nullptr : found->second.get();
}

Stream* Bundle::Open() {
  return lanes.lead() == nullptr || ended_ || streams_.size() >= most_streams_ ? nullptr : Add(++last_conversation_);
}

void Bundle::Write(Stream* stream, const uint8_t* bytes, size_t length) {
  if (length == 0) return;
  stream->send.Write(bytes, length, lanes.lead() == nullptr ? kBaseSegment : lanes.lead()->most_segment);
  turns_.Add(stream, true);
}

void Bundle::Consume(Stream* stream, size_t length, int64_t now_us) {
  const Holdings& all = pool_.holdings();
  const size_t room = kManyHeld > all.segments ? kManyHeld - all.segments : 0;
  const size_t share = std::min<size_t>(kSegmentsInAll, room) / (streams_.size() + 1);
  const size_t taken = all.segments + all.promised, spare = kPromised > taken ? (kPromised - taken) / 2 : 0;
  const int64_t rtt_us = lanes.lead() == nullptr ? 0 : lanes.LongestRoundTrip();
  stream->receive.Consume(length, now_us, rtt_us, static_cast<uint32_t>(share + spare));
  if (ended_ && !stream->receive.readable()) GiveUp(stream);
  if (stream->receive.ought_tell()) TellWindow(stream, 2, now_us + kTellUs);
}

void Bundle::TellWindow(Stream* stream, int times, int64_t at) {
  stream->tell_again = times;
  if (!std::exchange(stream->tell_window, true)) telling_.push_back(stream);
  tell_at_ = std::min(tell_at_, at);
}

void Bundle::Finish(Stream* stream) {
  stream->owner = nullptr;
  stream->receive.Clear();
  if (stream->send.empty() || ended_) Drop(stream);
}

void Bundle::Kill(Stream* stream) {
  // A peer that has killed it knows already.
  if (!stream->killed) kills_.push_back(stream->conversation);
  Drop(stream);
}

void Bundle::Drop(Stream* stream) {
  turns_.Remove(stream);
  for (auto* list : {&opened, &readable, &writable, &killed, &telling_}) {
    list->erase(std::remove(list->begin(), list->end(), stream), list->end());
  }
  barred_.erase(stream->conversation);
  streams_.erase(stream->conversation);
  if (!dialer_) pool_.holdings().conversations -= 1;
  if (streams_.empty()) pool_.Trim();
}

// The peer ends its last association in order when all it has sent is here: an application that reads slowly still gets it.
void Bundle::End() {
  ended_ = true;
  std::vector<Stream*> over;
  for (const auto& [number, stream] : streams_) {
    if (stream->owner == nullptr) {
      over.push_back(stream.get());
    } else if (!stream->receive.readable()) {
      GiveUp(stream.get());
    }
  }
  for (Stream* stream : over) Drop(stream);
}

// Its owner is told that nothing more comes.
void Bundle::GiveUp(Stream* stream) {
  if (!std::exchange(stream->killed, true)) killed.push_back(stream);
}

void Bundle::TellReadable(Stream* stream) {
  if (stream->told_readable || stream->owner == nullptr) return;
  stream->told_readable = true;
  readable.push_back(stream);
}

void Bundle::TellWritable(Stream* stream) {
  if (stream->told_writable || stream->owner == nullptr || stream->send.unsent() > MostUnsent(stream) / 2) return;
  stream->told_writable = true;
  writable.push_back(stream);
}

bool Bundle::OnSegment(const SegmentHeader& segment, const uint8_t* payload, int64_t now_us) {
  if (segment.command == Command::kPush) return OnPush(segment, payload, now_us);
  if (segment.command == Command::kKill) {
    // It may be all that ever comes of it.
    if (TooFar(segment.conversation)) return false;
    if (!dialer_) Meet(segment.conversation);
  }
  Stream* stream = Find(segment.conversation);
  if (stream == nullptr) return true;
  if (segment.command == Command::kAskWindow) {
    TellWindow(stream, 1, now_us);
  } else if (segment.command == Command::kTellWindow) {
    OnWindow(stream, segment);
  } else if (stream->owner == nullptr && !stream->killed) {
    Drop(stream);
  } else {
    GiveUp(stream);
  }
  return true;
}

void Bundle::OnWindow(Stream* stream, const SegmentHeader& segment) {
  stream->send.AckBefore(segment.una);
  stream->send.SetEdge(segment.una + segment.window);
  if (stream->send.sendable()) turns_.Add(stream, false);
}

// Whether nothing has been heard of it yet. Those before it are still to come, for datagrams overtake each other.
bool Bundle::Meet(uint32_t conversation) {
  if (expected_.erase(conversation) > 0) return true;
  if (static_cast<int32_t>(conversation - last_conversation_) <= 0) return false;
  for (uint32_t between = last_conversation_ + 1; between != conversation; between += 1) expected_.insert(between);
  last_conversation_ = conversation;
  return true;
}

// Null for one that is over, or that there is no room for.
Stream* Bundle::Accept(uint32_t conversation) {
  if (dialer_ || ended_ || !Meet(conversation)) return nullptr;
  if (pool_.holdings().conversations >= most_streams_) {
    kills_.push_back(conversation);
    return nullptr;
  }
  pool_.holdings().conversations += 1;
  return opened.emplace_back(Add(conversation));
}

bool Bundle::OnPush(const SegmentHeader& segment, const uint8_t* payload, int64_t now_us) {
  Stream* stream = Find(segment.conversation);
  if (stream == nullptr) {
    if (TooFar(segment.conversation)) return false;
    stream = Accept(segment.conversation);
    // Of a conversation that is over: late or repeated.
    if (stream == nullptr) return true;
    // Its owner is told of it by `opened`, and reads then.
    stream->owner = stream;
  }
  OnWindow(stream, segment);
  if (stream->owner == nullptr || stream->killed) return true;
  if (pool_.holdings().segments >= kMostHeld) {
    // Its owner gives it up, and says so to the peer.
    if (!stream->overrun) killed.push_back(stream);
    stream->overrun = true;
    return true;
  }
  // The acknowledgements of a lane have died with it, and the peer repeats all that it carried.
  if (name != 0 && static_cast<int32_t>(segment.number - stream->receive.next()) < 0) TellWindow(stream, 1, now_us + kTellUs);
  if (!stream->receive.Push(segment.number, payload, segment.length)) return false;
  if (stream->receive.readable()) {
    TellReadable(stream);
  } else if (!ended_) {
    // The window has to grow while a lost segment holds up the reader.
    Consume(stream, 0, now_us);
  }
  return true;
}

void Bundle::OnAcked(const Ref& ref) {
  Stream* stream = ref.kill ? nullptr : Find(ref.conversation);
  if (stream == nullptr) return;
  stream->send.Ack(ref.number);
  if (stream->owner == nullptr && stream->send.empty()) Drop(stream);
}

void Bundle::OnLost(const Ref& ref, uint64_t stamp) {
  handed_over_ = true;
  if (ref.kill) return kills_.push_back(ref.conversation);
  Stream* stream = Find(ref.conversation);
  if (stream == nullptr) return;
  stream->send.Lost(ref.number, stamp);
  turns_.Add(stream, false);
}

bool Bundle::Urgent() const {
  const Stream::Order& all = turns_.all();
  return std::any_of(all.begin(), all.end(), [](const auto& turn) { return turn.second->send.begun() < kBeginning; });
}

Segment* Bundle::NextOf(Stream* stream, const Lane& lane) const {
  if (lane.standby && stream->avoids_standby) return nullptr;
  // A source that keeps the conversation full leaves at least half of the most.
  return stream->send.Next(&lane == lanes.lead() ? 0 : std::min(lanes.LeastBacklog(lane), MostUnsent(stream) / 4));
}

// The conversation whose turn it is on this lane.
Stream* Bundle::Next(const Lane& lane) {
  if (&lane != lanes.lead()) {
    return lanes.Helps(lane) ? turns_.FirstBulk(kMostLooks, [&](Stream* one) { return NextOf(one, lane) != nullptr; }) : nullptr;
  }
  if (!barred_.empty() && !lane.standby) {
    for (const uint32_t conversation : std::exchange(barred_, {})) turns_.Add(Find(conversation), false);
  }
  while (!turns_.empty()) {
    Stream* stream = turns_.first();
    if (NextOf(stream, lane) != nullptr) return stream;
    turns_.Remove(stream);
    if (stream->send.blocked()) blocked_.insert(stream->conversation);
    if (lane.standby && stream->avoids_standby) barred_.insert(stream->conversation);
    // A window has acknowledged its last segment, and the datagram's own acknowledgement may be lost with its lane.
    if (stream->owner == nullptr && stream->send.empty()) Drop(stream);
  }
  return nullptr;
}

Bundle::Filled Bundle::Fill(const Lane& lane, uint8_t* text, size_t room, uint64_t stamp, int64_t now_us, std::deque<Ref>* refs) {
  Filled filled;
  size_t& used = filled.used;
  for (; !kills_.empty() && &lane == lanes.lead() && used + kSegmentHeader <= room; kills_.pop_front()) {
    EncodeSegment({kills_.front(), Command::kKill}, text + used);
    used += kSegmentHeader;
    refs->push_back({kills_.front(), 0, true});
  }
  while (Stream* stream = used + kSegmentHeader < room ? Next(lane) : nullptr) {
    Segment* piece = NextOf(stream, lane);
    if (used + kSegmentHeader + piece->length > room) break;
    const auto time = static_cast<uint32_t>(now_us / 1000);
    EncodeSegment({stream->conversation, Command::kPush, stream->receive.Window(), time, piece->number, stream->receive.next(),
                   piece->length},
                  text + used);
    memcpy(text + used + kSegmentHeader, piece->bytes, piece->length);
    used += kSegmentHeader + piece->length;
    if (piece->waits_again) {
      filled.repeated += 1;
      filled.repeated_bytes += piece->length;
    }
    filled.opens = filled.opens || stream->send.begun() < kHandshake;
    stream->send.OnSent(piece, stamp);
    refs->push_back({stream->conversation, piece->number, false});
    TellWritable(stream);
    turns_.Charge(stream, kSegmentHeader + piece->length);
  }
  return filled;
}

void Bundle::AskWindows(int64_t now_us) {
  asked_at_ = now_us;
  for (auto at = blocked_.begin(); at != blocked_.end();) {
    const Stream* stream = Find(*at);
    if (stream == nullptr || !stream->send.blocked()) {
      at = blocked_.erase(at);
    } else {
      asking_.push_back(*at++);
    }
  }
}

size_t Bundle::FillControl(const Lane& lane, uint8_t* text, int64_t now_us) {
  if (!lanes.Tells(lane)) return 0;
  size_t told = 0;
  std::vector<Stream*> again;
  for (Stream* stream : telling_) {
    if (told < kMostTold) {
      EncodeSegment({stream->conversation, Command::kTellWindow, stream->receive.Window(), 0, 0, stream->receive.next()},
                    text + kSegmentHeader * told++);
      stream->tell_window = --stream->tell_again > 0;
    }
    if (stream->tell_window) again.push_back(stream);
  }
  telling_ = std::move(again);
  for (; !asking_.empty() && told < 2 * kMostTold; asking_.pop_back()) {
    EncodeSegment({asking_.back(), Command::kAskWindow}, text + kSegmentHeader * told++);
  }
  tell_at_ = telling_.empty() ? kNever : now_us + kTellAgainUs;
  return kSegmentHeader * told;
}

}  // namespace arctic::kcp
