// The sender's part in the repair: it adds loads to the path's group, and sends the group's parity.
#include <string.h>

#include "clock.h"
#include "sender.h"

namespace arctic::tunnel {
namespace {

// Names the sequence of a path's counters.
uint64_t StreamOf(const PeerEntry& entry, const Path& path) {
  return uint64_t{entry.send ? entry.send->index : 0} << 8 | path.number;
}

}  // namespace

void Sender::FlushProtected(const Ends& ends) {
  RepairEncoder& encoder = path_->repair.encoder;
  const int64_t now = Microseconds(MonotonicNanoseconds());
  if (!encoder.Fits(packer_.datagrams().size())) {
    // The group's parity has to leave before these loads, or the receiver would stop waiting for it.
    if (!spare_) spare_.emplace();
    spare_->Start(entry_->most_text);
    std::swap(packer_, *spare_);
    SendParity(ends);
    std::swap(packer_, *spare_);
  }
  Transmit(ends, true, [&](size_t at, uint64_t counter, const uint8_t* text) {
    const Label& label = labels_[at];
    return encoder.Add(now, StreamOf(*entry_, *path_),
                       {counter, label.flow, label.use.service, text, packer_.datagrams()[at].text, label.is_backlogged});
  });
  if (encoder.DueAt() <= now) SendParity(ends);
}

int64_t Sender::TendRepair(const PeerEntry& entry, Path& path, const std::optional<Protection>& protection) {
  Aim(entry, path, 0);
  Flush();
  RepairEncoder& encoder = path.repair.encoder;
  if (protection) encoder.Protect(*protection);
  // The open group gets no parity then, because the loads that it restores would arrive behind later ones.
  if (!protection) encoder = {};
  path.repair.is_on.store(protection.has_value(), std::memory_order_relaxed);
  if (encoder.DueAt() <= Microseconds(MonotonicNanoseconds())) SendParity(path.ends());
  return encoder.DueAt();
}

void Sender::SendParity(const Ends& ends) {
  Repair& repair = path_->repair;
  const ParityEncoder parity = repair.encoder.Parity(StreamOf(*entry_, *path_));
  const auto tos = static_cast<uint8_t>(repair.encoder.ParityDscp() << 2);
  for (size_t row = 0; row < parity.parity(); ++row) {
    uint8_t* text = packer_.AppendBlank(parity.length(), tos);
    if (text != nullptr) memcpy(text, parity.shard(row), parity.length());
  }
  const size_t bytes = packer_.datagrams().size() * (parity.length() + kOverhead + (ends.ipv4() ? 28 : 48));
  if (bytes > 0)
    Transmit(ends, false,
             [&](size_t row, uint64_t counter, const uint8_t*) { return repair.encoder.PlaceOfParity(counter, row); });
  Add(entry_->peer->totals.parity_bytes, bytes);
  repair.uncharged += bytes;
  if (!entry_->limits.empty()) {
    repair.encoder.Apportion([&](uint32_t service, double part) {
      const auto limit = entry_->limits.find(service);
      if (limit != entry_->limits.end()) limit->second->uncharged += static_cast<uint64_t>(part * static_cast<double>(bytes));
    });
  }
  repair.encoder.Close();
}

void Sender::SendFiller(const PeerEntry& entry, Path& path, size_t length) {
  if (!entry.send) return;
  Aim(entry, path, 0);
  uint8_t* to = Room(length, kRecordFiller, 0, {});
  if (to != nullptr) memset(to, 0, length);
}

}  // namespace arctic::tunnel
