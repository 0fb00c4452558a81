#include "repair_decoder.h"

#include <algorithm>

namespace arctic::tunnel {
namespace {

// A group in which no load waits is kept for this long, since its parity may stand in a slow line's queue.
constexpr int64_t kMaxOpenUs = 250'000;

}  // namespace

bool RepairDecoder::Take(int64_t now, const Arrival& arrival, const ReplayWindow& received, bool may_open, Ready* ready) {
  const DatagramHeader& header = arrival.header;
  const bool is_load = header.place.kind == GroupPlace::kLoad;
  if (is_load && !restored_.MayAccept(header.counter)) return false;
  const uint64_t first = header.counter - header.place.index;
  if (first > first_) {
    Close(ready);
    first_ = first;
    if (may_open) {
      group_ = std::make_unique<Group>();
      group_->due_at = now + kMaxOpenUs;
    }
  }
  if (first == first_ && bytes() + arrival.length > kMaxBytes) Close(ready);
  if (first != first_ || !group_) {
    if (is_load) ready->push_back({{arrival.text, arrival.text + arrival.length}, arrival.tos});
    return true;
  }
  if (is_load) AddLoad(now, arrival, ready);
  if (!is_load) AddRow(arrival);
  if (group_->count > 0 && Solve(received)) Close(ready);
  return true;
}

void RepairDecoder::AddLoad(int64_t now, const Arrival& arrival, Ready* ready) {
  const GroupPlace place = arrival.header.place;
  auto& loads = group_->loads;
  loads[place.index] = {{{arrival.text, arrival.text + arrival.length}, arrival.tos}, place.follows, true, true};
  group_->bytes += arrival.length;
  // A late load also frees those that follow it.
  for (size_t index = place.index; index < loads.size(); ++index) {
    Load& load = loads[index];
    const Load& before = loads[index - load.follows];
    if (!load.waits || (load.follows > 0 && (!before.here || before.waits))) continue;
    load.waits = false;
    ready->push_back(load.ready);
  }
  if (loads[place.index].waits) group_->due_at = std::min(group_->due_at, now + kMaxWaitUs);
}

void RepairDecoder::AddRow(const Arrival& arrival) {
  const GroupPlace place = arrival.header.place;
  if (group_->count == 0) {
    group_->count = place.count;
    group_->row_length = arrival.length;
  }
  std::vector<uint8_t>& row = group_->rows[place.row];
  if (place.count != group_->count || arrival.length != group_->row_length || !row.empty()) return;
  row.assign(arrival.text, arrival.text + arrival.length);
  group_->bytes += arrival.length;
}

bool RepairDecoder::Solve(const ReplayWindow& received) {
  // Beyond the window, a missing load would look like one that has arrived.
  if (received.highest() - first_ >= ReplayWindow::kWindow) return false;
  static constexpr uint8_t kEmpty = 0;
  Shard data[kMostData], parity[kMostParity];
  std::vector<size_t> missing;
  size_t rows = 0;
  for (size_t index = 0; index < group_->count; ++index) {
    const std::vector<uint8_t>& text = group_->loads[index].ready.text;
    // A probe between the loads counts as zeros.
    if (!received.MayAccept(first_ + index)) data[index] = {text.empty() ? &kEmpty : text.data(), text.size()};
    if (data[index].bytes == nullptr) missing.push_back(index);
  }
  for (size_t row = 0; row < kMostParity; ++row) {
    if (group_->rows[row].empty()) continue;
    parity[row] = {group_->rows[row].data(), group_->row_length};
    rows += 1;
  }
  if (missing.empty() || rows < missing.size()) return missing.empty();
  std::vector<std::vector<uint8_t>> texts(missing.size(), std::vector<uint8_t>(group_->row_length));
  uint8_t* targets[kMostParity];
  for (size_t one = 0; one < missing.size(); ++one) targets[one] = texts[one].data();
  if (!RecoverShards(data, group_->count, parity, kMostParity, group_->row_length, targets)) return false;
  for (size_t one = 0; one < missing.size(); ++one) {
    const uint64_t counter = first_ + missing[one];
    texts[one].resize(LengthOfRecords(texts[one].data(), texts[one].size()));
    if (texts[one].empty() || !restored_.MayAccept(counter)) continue;
    restored_.Accept(counter);
    group_->loads[missing[one]] = {{std::move(texts[one]), 0, true}, 0, true, true};
  }
  return true;
}

void RepairDecoder::Close(Ready* ready) {
  if (!group_) return;
  for (Load& load : group_->loads)
    if (load.waits) ready->push_back(std::move(load.ready));
  group_.reset();
}

}  // namespace arctic::tunnel
