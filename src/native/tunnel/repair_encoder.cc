#include "repair_encoder.h"

#include <algorithm>

namespace arctic::tunnel {
namespace {

// A call's packet is repaired within its playout time of 60 ms.
constexpr int64_t kMaxOpenUs = 45'000;
// A group of a transfer closes after a quarter of the round trip, because a loss stalls its flow until then.
constexpr size_t kTransferLoads = 8;
constexpr int64_t kMinOpenUs = 10'000;
// The receiver waits 50 ms for a lost load. A transfer's parity also needs its own time on the line, behind a growing queue.
constexpr int64_t kMaxTransferOpenUs = 30'000;
// A burst of losses needs as many rows in a small group as in a large one, so groups fill up. The rest is room for probes.
constexpr size_t kFullCount = kMostData - 4;
// With jumbo frames, this keeps a group within the decoder's budget.
constexpr size_t kFullBytes = 128 * 1024;

}  // namespace

GroupPlace RepairEncoder::Add(int64_t now, uint64_t stream, const Load& load) {
  if (stream != stream_ || load.counter - first_ >= kMostData || load.counter - first_ < count()) Close();
  if (members_.empty()) {
    if (load.is_backlogged) return {};
    stream_ = stream;
    first_ = load.counter;
    opened_at_ = now;
  }
  const size_t index = load.counter - first_;
  const uint8_t dscp = DscpOfRecords(load.text, load.length);
  is_mixed_ = !members_.empty() && (is_mixed_ || dscp != members_.back().dscp);
  const auto before = std::find_if(members_.rbegin(), members_.rend(),
                                   [&](const Member& one) { return one.flow == load.flow && one.dscp == dscp; });
  const size_t follows = before == members_.rend() ? 0 : index - before->index;
  members_.push_back({index, texts_.size(), load.length, load.flow, load.service, dscp});
  texts_.insert(texts_.end(), load.text, load.text + load.length);
  return {GroupPlace::kLoad, static_cast<uint8_t>(index), static_cast<uint8_t>(follows)};
}

bool RepairEncoder::Fits(size_t loads) const { return count() + loads <= kFullCount; }

int64_t RepairEncoder::DueAt() const {
  if (members_.empty()) return kNever;
  if (count() >= kFullCount || texts_.size() >= kFullBytes) return opened_at_;
  // A marked call may skip the line's queue, in which the parity of a mixed group waits.
  const int64_t longest = std::max(kMaxOpenUs - (is_mixed_ ? protection_.queue_us : 0), kMinOpenUs);
  if (members_.size() < kTransferLoads) return opened_at_ + longest;
  return opened_at_ + std::clamp(protection_.rtt_us / 4, kMinOpenUs, std::min(longest, kMaxTransferOpenUs));
}

ParityEncoder RepairEncoder::Parity(uint64_t stream) const {
  size_t longest = 0;
  for (const Member& one : members_) longest = std::max(longest, one.length);
  ParityEncoder parity(longest);
  if (members_.empty() || stream != stream_) return parity;
  parity.Begin(protection_.Rows(count()));
  for (const Member& one : members_) parity.Add(one.index, texts_.data() + one.offset, one.length);
  return parity;
}

uint8_t RepairEncoder::ParityDscp() const {
  const auto is_lower = [](const Member& one, const Member& other) { return one.dscp < other.dscp; };
  return members_.empty() ? 0 : std::min_element(members_.begin(), members_.end(), is_lower)->dscp;
}

std::optional<GroupPlace> RepairEncoder::PlaceOfParity(uint64_t counter, size_t row) const {
  if (counter - first_ > UINT8_MAX) return std::nullopt;
  return GroupPlace{GroupPlace::kParity, static_cast<uint8_t>(counter - first_), 0, static_cast<uint8_t>(count()),
                    static_cast<uint8_t>(row)};
}

void RepairEncoder::Close() {
  members_.clear();
  texts_.clear();
}

}  // namespace arctic::tunnel
