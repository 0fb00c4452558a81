#include "repair_decoder.h"

#include <algorithm>
#include <utility>

namespace arctic::tunnel {
namespace {

// A group in which no load waits is kept for this long, since its parity may stand in a slow line's queue.
constexpr int64_t kMaxOpenUs = 250'000;
// Each open group counts for so many bytes more. This covers its tables, and allows 32 groups at most.
constexpr size_t kGroupBytes = 16 * 1024;

}  // namespace

bool RepairDecoder::Take(int64_t now, const Arrival& arrival, const ReplayWindow& received, bool may_open, Ready* ready) {
  const DatagramHeader& header = arrival.header;
  const bool is_load = header.place.kind == GroupPlace::kLoad;
  if (is_load && !restored_.MayAccept(header.counter)) return false;
  const uint64_t first = header.counter - header.place.index;
  if (is_load) Release(first, DscpOfRecords(arrival.text, arrival.length), ready);
  if (begun_.MayAccept(first)) {
    begun_.Accept(first);
    if (may_open) groups_[first].due_at = now + kMaxOpenUs;
  }
  while (groups_.count(first) != 0 && bytes() + arrival.length > kMaxBytes) Close(groups_.begin(), ready);
  const auto found = groups_.find(first);
  if (found == groups_.end()) {
    if (is_load) ready->push_back({{arrival.text, arrival.text + arrival.length}, arrival.tos});
    return true;
  }
  if (is_load) AddLoad(now, arrival, &found->second, ready);
  if (!is_load) AddRow(arrival, &found->second);
  if (Solve(first, received, &found->second, ready)) Close(found, ready);
  return true;
}

void RepairDecoder::NoteUngrouped(const Arrival& arrival, const ReplayWindow& received, Ready* ready) {
  const DatagramHeader& header = arrival.header;
  // Marked parity may have overtaken this datagram, which has counted as missing from its group since.
  auto group = groups_.upper_bound(header.counter);
  if (group != groups_.begin()) {
    --group;
    if (header.counter - group->first < group->second.count && Solve(group->first, received, &group->second, ready))
      Close(group, ready);
  }
  if ((header.flags & (kProbe | kAnswer)) == 0 && arrival.length > 0)
    Release(header.counter, DscpOfRecords(arrival.text, arrival.length), ready);
}

void RepairDecoder::Expire(int64_t now, Ready* ready) {
  for (auto group = groups_.begin(); group != groups_.end();)
    group = group->second.due_at <= now ? Close(group, ready) : std::next(group);
}

int64_t RepairDecoder::DueAt() const {
  int64_t due_at = kNever;
  for (const auto& group : groups_) due_at = std::min(due_at, group.second.due_at);
  return due_at;
}

size_t RepairDecoder::bytes() const {
  size_t sum = 0;
  for (const auto& group : groups_) sum += kGroupBytes + group.second.bytes;
  return sum;
}

void RepairDecoder::AddLoad(int64_t now, const Arrival& arrival, Group* group, Ready* ready) {
  const GroupPlace place = arrival.header.place;
  auto& loads = group->loads;
  const uint8_t dscp = DscpOfRecords(arrival.text, arrival.length);
  loads[place.index] = {{{arrival.text, arrival.text + arrival.length}, arrival.tos}, place.follows, dscp, true, true};
  group->bytes += arrival.length;
  // A late load also frees those that follow it.
  for (size_t index = place.index; index < loads.size(); ++index) {
    Load& load = loads[index];
    const Load& before = loads[index - load.follows];
    if (!load.waits || (load.follows > 0 && (!before.here || before.waits))) continue;
    load.waits = false;
    ready->push_back(load.ready);
  }
  if (loads[place.index].waits) group->due_at = std::min(group->due_at, now + kMaxWaitUs);
}

void RepairDecoder::AddRow(const Arrival& arrival, Group* group) {
  const GroupPlace place = arrival.header.place;
  if (group->count == 0) {
    group->count = place.count;
    group->row_length = arrival.length;
  }
  std::vector<uint8_t>& row = group->rows[place.row];
  if (place.count != group->count || arrival.length != group->row_length || !row.empty()) return;
  row.assign(arrival.text, arrival.text + arrival.length);
  group->bytes += arrival.length;
}

void RepairDecoder::Release(uint64_t counter, uint8_t dscp, Ready* ready) {
  for (auto group = groups_.begin(); group != groups_.end() && group->first < counter; ++group) {
    for (Load& load : group->second.loads)
      if (load.dscp == dscp && std::exchange(load.waits, false)) ready->push_back(load.ready);
  }
}

bool RepairDecoder::Solve(uint64_t first, const ReplayWindow& received, Group* group, Ready* ready) {
  if (group->count == 0) return false;
  // Beyond the window, a missing load would look like one that has arrived.
  if (received.highest() - first >= ReplayWindow::kWindow) return false;
  static constexpr uint8_t kEmpty = 0;
  Shard data[kMostData], parity[kMostParity];
  std::vector<size_t> missing;
  size_t rows = 0;
  for (size_t index = 0; index < group->count; ++index) {
    const std::vector<uint8_t>& text = group->loads[index].ready.text;
    // A probe between the loads counts as zeros.
    if (!received.MayAccept(first + index)) data[index] = {text.empty() ? &kEmpty : text.data(), text.size()};
    if (data[index].bytes == nullptr) missing.push_back(index);
  }
  for (size_t row = 0; row < kMostParity; ++row) {
    if (group->rows[row].empty()) continue;
    parity[row] = {group->rows[row].data(), group->row_length};
    rows += 1;
  }
  if (missing.empty() || rows < missing.size()) return missing.empty();
  std::vector<std::vector<uint8_t>> texts(missing.size(), std::vector<uint8_t>(group->row_length));
  uint8_t* targets[kMostParity];
  for (size_t one = 0; one < missing.size(); ++one) targets[one] = texts[one].data();
  if (!RecoverShards(data, group->count, parity, kMostParity, group->row_length, targets)) return false;
  for (size_t one = 0; one < missing.size(); ++one) {
    const uint64_t counter = first + missing[one];
    texts[one].resize(LengthOfRecords(texts[one].data(), texts[one].size()));
    if (texts[one].empty() || !restored_.MayAccept(counter)) continue;
    restored_.Accept(counter);
    const uint8_t dscp = DscpOfRecords(texts[one].data(), texts[one].size());
    Release(first, dscp, ready);
    group->loads[missing[one]] = {{std::move(texts[one]), 0, true}, 0, dscp, true, true};
  }
  return true;
}

RepairDecoder::Groups::iterator RepairDecoder::Close(Groups::iterator group, Ready* ready) {
  for (Load& load : group->second.loads)
    if (load.waits) ready->push_back(std::move(load.ready));
  return groups_.erase(group);
}

}  // namespace arctic::tunnel
