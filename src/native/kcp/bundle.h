// The conversations between two relays, with their windows and turns. One association for each path carries them (lanes.h), so
// a conversation can use all paths at once, and outlives any of them. It knows no socket and no clock.
#pragma once

#include <deque>
#include <memory>
#include <unordered_map>
#include <unordered_set>
#include <utility>
#include <vector>

#include "../line/ledger.h"
#include "lanes.h"
#include "turns.h"

namespace arctic::kcp {

// A segment or a KILL in a datagram.
struct Ref {
  uint32_t conversation, number;
  bool kill;
};

class Bundle : public std::enable_shared_from_this<Bundle> {
 public:
  // `holdings` are shared with the peer's other bundles, and null for one alone. `ledger` sizes the first windows.
  Bundle(bool dialer, size_t most_streams, std::shared_ptr<Holdings> holdings, std::shared_ptr<const line::Ledger> ledger);
  ~Bundle();
  Bundle(const Bundle&) = delete;
  Bundle& operator=(const Bundle&) = delete;

  // For the owner of the conversations.
  Stream* Open();
  void SetClient(Stream* stream, line::Client client) { turns_.SetClient(stream, client); }
  void Write(Stream* stream, const uint8_t* bytes, size_t length);
  bool Writable(const Stream* stream) const { return stream->send.unsent() < MostUnsent(stream); }
  size_t Peek(const Stream* stream, uint8_t* to, size_t room) const { return stream->receive.Peek(to, room); }
  void Consume(Stream* stream, size_t length, int64_t now_us);
  // The owner lets go: what it has written still arrives, what comes is thrown away.
  void Finish(Stream* stream);
  // Both ends let go at once. The stream is gone after it.
  void Kill(Stream* stream);
  // What the owner has to look at; it empties them.
  std::vector<Stream*> opened, readable, writable, killed;

  // The peer has ended the last association: what had come by then is still read, and that is all.
  bool ended() const { return ended_; }
  size_t streams() const { return streams_.size(); }
  // Segments in memory, of both directions.
  size_t held() const { return pool_.holdings().segments; }
  Lanes lanes;
  // The random names that this end and the peer have for it; 0 for a bundle that no further association can join.
  uint64_t name = 0, peer_name = 0;

  // For the associations. A stamp names one datagram of one lane.
  uint64_t FirstStamp() { return ++lanes_ever_ << 48; }
  // False for a segment that the format does not allow.
  bool OnSegment(const SegmentHeader& segment, const uint8_t* payload, int64_t now_us);
  void OnAcked(const Ref& ref);
  // The segment is sent again on any lane, unless that has happened since.
  void OnLost(const Ref& ref, uint64_t stamp);
  // Since the last call, one lane has left data to the others.
  bool TakeHandedOver() { return std::exchange(handed_over_, false); }
  void End();

  bool waiting() const { return !turns_.empty() || !kills_.empty(); }
  bool HasData(const Lane& lane) { return (!kills_.empty() && &lane == lanes.lead()) || Next(lane) != nullptr; }
  bool Sparse(const Lane& lane) const { return turns_.sparse() && &lane == lanes.lead(); }
  // Some conversation is at its beginning, where somebody waits for it.
  bool Urgent() const;
  line::Claims* claims() { return turns_.claims(); }
  struct Filled {
    size_t used = 0, repeated = 0, repeated_bytes = 0;
    // It has one of the first segments of a conversation, which are a program's handshake.
    bool opens = false;
  };
  // Writes segments into a datagram's text, and appends a Ref for each.
  Filled Fill(const Lane& lane, uint8_t* text, size_t room, uint64_t stamp, int64_t now_us, std::deque<Ref>* refs);

  // When this lane has windows to tell or to ask for.
  int64_t ControlAt(const Lane& lane) const { return !lanes.Tells(lane) ? kNever : asking_.empty() ? tell_at_ : 0; }
  size_t FillControl(const Lane& lane, uint8_t* text, int64_t now_us);
  // A window that stays shut may be one whose opening got lost.
  int64_t AskAt(int64_t patience_us) const { return blocked_.empty() ? kNever : asked_at_ + patience_us; }
  void AskWindows(int64_t now_us);

 private:
  static constexpr size_t kMostUnsent = 256 * 1024;
  static constexpr size_t kUnsentInAll = 8 * 1024 * 1024;
  // Windows are shares of these: of what first windows take together, and of all while little is held. Whoever reads may have
  // half of what kPromised leaves besides, so that conversations at rest cost the others little. With thousands of
  // readers that have stopped they add up to less than kMostHeld; a peer that sends beyond loses the flow.
  static constexpr uint32_t kFirstInAll = 16384, kSegmentsInAll = 65536;
  static constexpr size_t kMostHeld = 4 * kSegmentsInAll, kManyHeld = kMostHeld / 8 * 3, kPromised = kMostHeld / 2;
  // How far ahead of the last one a conversation may be numbered: that many first segments may overtake each other.
  static constexpr uint32_t kMostAhead = 8192;
  static constexpr size_t kMostMissing = 2 * kMostAhead;

  size_t MostUnsent(const Stream* stream) const {
    return std::min(std::max(kUnsentInAll / (streams_.size() + 1), stream->earned_unsent), kMostUnsent);
  }
  uint32_t FirstWindow() const {
    const uint32_t share = kFirstInAll / static_cast<uint32_t>(streams_.size() + 1);
    return std::max(ReceiveQueue::kLeastWindow, std::min(ReceiveQueue::kFirstWindow, share));
  }
  uint32_t FirstReceiveWindow() const;
  Stream* Add(uint32_t conversation);
  Stream* Find(uint32_t conversation) const;
  bool OnPush(const SegmentHeader& segment, const uint8_t* payload, int64_t now_us);
  void OnWindow(Stream* stream, const SegmentHeader& segment);
  bool Meet(uint32_t conversation);
  // Nobody who counts one by one gets there.
  bool TooFar(uint32_t conversation) const {
    return !dialer_ && (static_cast<int32_t>(conversation - last_conversation_) > static_cast<int32_t>(kMostAhead) ||
                        expected_.size() > kMostMissing);
  }
  Stream* Accept(uint32_t conversation);
  Stream* Next(const Lane& lane);
  Segment* NextOf(Stream* stream, const Lane& lane) const;
  void TellWindow(Stream* stream, int times, int64_t at);
  void TellWritable(Stream* stream);
  void TellReadable(Stream* stream);
  void Drop(Stream* stream);
  void GiveUp(Stream* stream);

  const bool dialer_;
  const size_t most_streams_;
  const std::shared_ptr<const line::Ledger> ledger_;
  bool ended_ = false, handed_over_ = false;
  uint64_t lanes_ever_ = 0;
  // Before the streams, which give their segments back.
  SegmentPool pool_;
  std::unordered_map<uint32_t, std::unique_ptr<Stream>> streams_;
  Turns turns_;
  std::vector<Stream*> telling_;
  // Conversations whose peer has shut the window, and those to ask about it now.
  std::unordered_set<uint32_t> blocked_;
  std::vector<uint32_t> asking_;
  // Conversations that have lost their turn because a standby leads.
  std::unordered_set<uint32_t> barred_;
  int64_t tell_at_ = kNever, asked_at_ = 0;
  std::deque<uint32_t> kills_;
  uint32_t last_conversation_ = 0;
  // Conversations below the last that have not been seen yet.
  std::unordered_set<uint32_t> expected_;
};

}  // namespace arctic::kcp
