// One association between two relays, on one path: keys, acknowledgements, parity and rate. It carries the conversations of its
// bundle. It knows no socket and no clock: datagrams go in and out, and whoever owns it says what time it is.
#pragma once

#include "bundle.h"
#include "groups.h"
#include "keys.h"
#include "pacer.h"
#include "path_size.h"
#include "receipts.h"

namespace arctic::kcp {

// Shards of data to a group.
constexpr size_t kGroup = 20;

// A shorter datagram with data is taken for a request or a reply.
constexpr size_t kShortDatagram = kBaseDatagram / 2;

// Times in microseconds.
struct Settings {
  uint64_t rekey_datagrams = 1 << 20;
  int64_t rekey_after = 3'600'000'000;
  // The peer of one that sends nothing is asked whether it hears; less often after a long rest (PingAt).
  int64_t ping_every = 5'000'000;
  // Nothing acknowledged for this long though something should have been.
  int64_t silence = 10'000'000;
  size_t most_streams = 8192;
  // What this association's datagrams are sealed with.
  Suite suite = Suite::kAes256Gcm;
  // Shared with the other bundles of the peer; null for one alone.
  std::shared_ptr<Holdings> holdings;
  // Shared with all senders on the path; null for one alone.
  std::shared_ptr<line::Ledger> ledger;
  // Shared with the associations on the peer's other paths; null for a bundle of its own.
  std::shared_ptr<Bundle> bundle;
};

// Datagrams ready to be sent, back to back.
class Batch {
 public:
  static constexpr size_t kMost = 128;
  Batch() : bytes_(kMost * kMostDatagram) {}
  size_t count() const { return count_; }
  size_t room() const { return kMost - count_; }
  uint8_t* next() { return bytes_.data() + used_; }
  void Add(size_t length) {
    lengths_[count_++] = static_cast<uint16_t>(length);
    used_ += length;
  }
  const uint8_t* bytes() const { return bytes_.data(); }
  size_t length(size_t index) const { return lengths_[index]; }
  void Clear() { count_ = used_ = 0; }

 private:
  std::vector<uint8_t> bytes_;
  uint16_t lengths_[kMost];
  size_t count_ = 0, used_ = 0;
};

struct Totals {
  uint64_t sent = 0, sent_bytes = 0, received = 0, received_bytes = 0;
  // Datagrams that never arrived (as the peer reports), and those that were worked out from parity here.
  uint64_t missing = 0, recovered = 0;
  // Segments sent again, and the bytes in them.
  uint64_t repeated = 0, repeated_bytes = 0;
};

class Association : public Lane {
 public:
  // `peer_name` is what the peer calls it; `rtt_us` the round trip of the handshake.
  Association(bool dialer, const Key& seal, const Key& open, uint32_t peer_name, int64_t now_us, int64_t rtt_us,
              const Settings& settings);
  ~Association() override { Fail("closed"); }
  Association(const Association&) = delete;
  Association& operator=(const Association&) = delete;

  // False for a datagram that is not the peer's. It has waited in this host for `waited_us`.
  bool Receive(uint8_t* bytes, size_t length, int64_t now_us, int64_t waited_us = 0);
  // Appends what is to leave now. More may be there when the batch is full.
  void Send(int64_t now_us, Batch* out);
  // When Send is to be called even if nothing else happens.
  int64_t NextAt(int64_t now_us) const;
  // Says goodbye; nothing is sent after it.
  void Close(int64_t now_us, Batch* out, const char* why = "closed");

  bool HandOverOne(int64_t sent_after) override;

  Bundle& bundle() const { return *bundle_; }
  bool dead() const { return dead_ != nullptr || (ended() && bundle_->streams() == 0); }
  bool ended() const { return bundle_->ended(); }
  const char* reason() const { return dead_ != nullptr ? dead_ : kClosedByPeer; }
  // Ends it without a word, and leaves its unacknowledged data to the other lanes.
  void Fail(const char* why);
  bool dialer() const { return dialer_; }
  // The line as of the last sending.
  const line::Allowance& allowance() const { return allowance_; }
  const Totals& totals() const { return totals_; }
  // Share of parity in the groups sent now.
  size_t parity() const { return saturated_ ? 0 : ParityOf(kGroup, false); }
  // It ended since nothing but short datagrams arrived, although it had sent none longer than any path should carry.
  bool unusable() const { return unusable_; }
  // Has the peer acknowledge something.
  void Ping() { want_ping = true; }
  // Small datagrams until the loss of the line is known, also without traffic.
  void SetProbing(bool probing) { probing_ = probing; }
  // Share of the peer's datagrams that do not arrive here, smoothed.
  double loss_here() const { return loss_here_; }
  bool NewestFrom(uint64_t counter) const { return counter >= opener_.highest(); }

 private:
  static constexpr uint64_t kKept = 8192;
  static constexpr char kClosedByPeer[] = "the peer has closed the association";

  struct Sent {
    int64_t at = 0;
    // Pacer::backlog_at when it left.
    int64_t backlog_at = 0;
    // Counter of the last shard of its group; the largest number while the group is open.
    uint64_t group_end = std::numeric_limits<uint64_t>::max();
    uint64_t refs = 0;
    uint16_t ref_count = 0, bytes = 0;
    bool acked = false, lost = false, handed_over = false;
  };

  size_t MostText() const { return path_.most() - kHeader - kTag; }
  size_t ParityOf(size_t data, bool urgent) const;
  void Join();
  bool Segments(const uint8_t* text, size_t length, int64_t now_us);
  void OnAck(const Ack& ack, const SegmentHeader& segment, int64_t now_us);
  line::Feedback CountArrivals(const Ack& ack);
  void NoteRoundTrip(int64_t rtt_us);
  void FindLost(int64_t now_us);
  void Lose(uint64_t counter, Sent* sent, int64_t now_us);
  void HandOver(uint64_t counter, Sent* sent);
  void HandOverUntil(int64_t sent_until);
  void NoteArrival(uint64_t counter, size_t length, int64_t now_us);
  void ReleaseOld();
  void Tick(int64_t now_us, Batch* out);
  bool HasData(int64_t now_us);
  void AskLine(int64_t now_us);
  bool WindowOpen() const { return in_flight_ < (bundle_->Sparse(*this) ? 2 : 1) * allowance_.window; }
  int64_t PingAt() const;
  int64_t ProbeAt() const;
  bool Probes() const { return probing_ && !allowance_.own_loss; }
  // Writes an ACK, and answers its length; 0 if it needs more than `room`.
  size_t WriteAck(int64_t now_us, uint8_t* to, size_t room);
  void SendControl(int64_t now_us, Batch* out);
  void SendData(int64_t now_us, Batch* out);
  uint64_t SendPing(int64_t now_us, size_t text, Batch* out);
  void CloseGroup(int64_t now_us, Batch* out);
  void Leave(int64_t now_us, DatagramHeader header, size_t text, Batch* out);
  int64_t GroupDue() const;
  int64_t Timeout() const { return srtt + std::max<int64_t>(4 * rtt_variance_, 5000) + 15000; }
  Sent* SentOf(uint64_t counter) {
    return counter < sent_base_ || counter - sent_base_ >= sent_.size() ? nullptr : &sent_[counter - sent_base_];
  }

  const bool dialer_;
  const uint32_t peer_name_;
  const Settings settings_;
  const char* dead_ = nullptr;
  const std::shared_ptr<Bundle> bundle_;
  bool joined_ = false;
  // Added to a counter, it gives the datagram's stamp.
  uint64_t stamps_ = 0;
  Sealer sealer_;
  Opener opener_;
  line::Share share_;
  // The bundle's, for a lane that does not lead.
  line::Claims claims_;
  line::Allowance allowance_;
  Pacer pacer_;
  // With `srtt`, as in RFC 6298. The handshake's guess holds until a datagram has measured it.
  int64_t rtt_variance_;
  bool measured_ = false;
  // Data has waited for the line for more than a round trip.
  bool saturated_ = false;
  // Of the newest datagram that was acknowledged.
  int64_t acked_backlog_at_ = -1;
  // The longest recent wait between two acknowledgements, fading.
  int64_t ack_gap_ = 0;
  PathSize path_;
  bool unusable_ = false;
  Totals totals_;
  int64_t keyed_at_, pinged_at_ = 0;
  // When a conversation last moved on it, in either direction.
  int64_t moved_at_;

  // Sending.
  uint64_t counter_ = 1, control_counter_ = 1;
  // First data datagram that can be under the key in force.
  uint64_t key_from_ = 1;
  std::deque<Sent> sent_;
  uint64_t sent_base_ = 1;
  std::deque<Ref> refs_;
  uint64_t refs_base_ = 0;
  // Of the datagram being made.
  uint16_t pending_refs_ = 0;
  uint64_t in_flight_ = 0, largest_acked_ = 0, unresolved_ = 1;
  // The next datagrams that HandOverUntil and HandOverOne look at.
  uint64_t overdue_ = 1, relieved_ = 1;
  // What reports have covered.
  uint64_t reported_ = 0, reported_received_ = 0, reported_bytes_ = 0;
  uint64_t reordering_ = 3;
  int64_t loss_at_ = kNever, timeout_at_ = kNever;
  int backoff_ = 0, probes_ = 0;
  // A short datagram has to leave, whatever waits.
  bool want_short_ = false, probing_ = false;
  int64_t probed_at_ = 0;
  ParityEncoder encoder_{kMostText};
  bool group_open_ = false, group_urgent_ = false;
  // So far the group is one short message of a conversation that is under way.
  bool group_chats_ = false;
  uint64_t group_base_ = 0;
  size_t group_count_ = 0;
  int64_t group_at_ = 0;

  void NoteLossHere();
  // Receiving.
  double loss_here_ = 0;
  uint64_t expected_before_ = 0, received_before_ = 0;
  Receipts receipts_;
  Groups groups_;
  std::vector<Groups::Recovered> recovered_;
  uint64_t received_here_ = 0, received_bytes_here_ = 0;
  int64_t largest_at_ = 0;
  uint64_t unacknowledged_ = 0;
  int64_t ack_at_ = kNever, acked_at_ = 0;
  uint64_t ack_floors_[8] = {};
  size_t ack_number_ = 0;
};

}  // namespace arctic::kcp
