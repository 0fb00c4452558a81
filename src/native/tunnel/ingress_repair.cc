// The ingress thread's part in the repair: it feeds the decoders, ends their waits, and reports the loss to the sender.
#include <algorithm>

#include "clock.h"
#include "loop.h"

namespace arctic::tunnel {
namespace {

// With RepairDecoder::kMaxBytes, a peer can make this host hold 4 MiB.
constexpr ptrdiff_t kMaxOpenDecoders = 8;
// Delivered loads are freed in batches, because the unpacker joins them to frames.
constexpr size_t kMaxDelivered = 64;

}  // namespace

void Ingress::Decode(const PeerEntry& entry, const std::shared_ptr<ReceiveKey>& key, const RepairDecoder::Arrival& arrival) {
  Inbound& inbound = key->InboundOf(arrival.header);
  Peer& peer = *entry.peer;
  const bool is_listed = std::any_of(open_.begin(), open_.end(), [&](const OpenGroup& one) { return one.inbound == &inbound; });
  const auto is_of_peer = [&](const OpenGroup& one) { return one.peer == entry.peer; };
  const bool may_open = is_listed || std::count_if(open_.begin(), open_.end(), is_of_peer) < kMaxOpenDecoders;
  const size_t from = ready_.size();
  LossReport& report = peer.arrivals[IndexOf(arrival.header.path)].report;
  if (arrival.header.place.kind == GroupPlace::kNone) {
    inbound.decoder.NoteUngrouped(arrival, inbound.window, &ready_);
  } else if (inbound.decoder.Take(Microseconds(MonotonicNanoseconds()), arrival, inbound.window, may_open, &ready_)) {
    report.arrived += arrival.header.place.kind == GroupPlace::kLoad ? 1 : 0;
  }
  for (size_t at = from; at < ready_.size(); ++at) report.repaired += ready_[at].repaired ? 1 : 0;
  if (!is_listed && inbound.decoder.is_open()) open_.push_back({key, &inbound, entry.peer});
  DeliverReady(&entry, from);
}

void Ingress::DeliverReady(const PeerEntry* entry, size_t from) {
  for (size_t at = from; at < ready_.size() && entry != nullptr && entry->tun; ++at)
    Unpack(*entry, ready_[at].text.data(), ready_[at].text.size(), ready_[at].tos);
  if (ready_.size() < kMaxDelivered) return;
  unpacker_.Flush();
  ready_.clear();
}

int Ingress::ExpireGroups() {
  if (open_.empty() && ready_.empty()) return -1;
  const int64_t now = Microseconds(MonotonicNanoseconds());
  int64_t next = RepairDecoder::kNever;
  for (OpenGroup& one : open_) {
    const std::lock_guard lock(one.peer->receiving);
    RepairDecoder& decoder = one.inbound->decoder;
    if (decoder.DueAt() <= now) {
      // The loads of a key that has been retired are dropped.
      const auto [begin, end] = table_->receiving.equal_range(one.key->index);
      const auto found = std::find_if(begin, end, [&](const auto& known) { return known.second.key == one.key; });
      const size_t from = ready_.size();
      decoder.Expire(now, &ready_);
      DeliverReady(found == end ? nullptr : &table_->peers[found->second.entry], from);
    }
    next = std::min(next, decoder.DueAt());
    if (!decoder.is_open()) one.inbound = nullptr;
  }
  const auto is_closed = [](const OpenGroup& one) { return one.inbound == nullptr; };
  open_.erase(std::remove_if(open_.begin(), open_.end(), is_closed), open_.end());
  unpacker_.Flush();
  usage.Commit();
  ready_.clear();
  entry_ = nullptr;
  return next == RepairDecoder::kNever ? -1 : static_cast<int>((next - now + 999) / 1000);
}

LossReport Ingress::Report(Peer* peer, const DatagramHeader& probe, Inbound* inbound, uint32_t sent) {
  Peer::Arrivals& arrivals = peer->arrivals[IndexOf(probe.path)];
  const uint64_t from = std::exchange(inbound->reported, std::max(inbound->reported, probe.counter));
  arrivals.report.CountGaps(inbound->window, from, probe.counter);
  // A probe that a later one has overtaken would look like a restart.
  if (probe.counter >= from) arrivals.balance.Note(sent, arrivals.report, &peer->totals.loads_in);
  return arrivals.report;
}

}  // namespace arctic::tunnel
