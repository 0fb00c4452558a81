// Datagrams of paths that this host does not list. The two ends learn of uplinks at different times, and may disagree for good.
// Such datagrams count for path 0, which follows one of their numbers at a time.
#pragma once

#include <array>
#include <optional>
#include <utility>

#include "datagram.h"

namespace arctic::tunnel {

class Strays {
 public:
  // Counts a datagram of path 0 or of an unlisted path. Answers whether path 0 follows it. `clock` gives microseconds.
  template <typename Clock>
  bool Note(PathNumber number, size_t length, const Clock& clock) {
    Count& count = counts_[IndexOf(number)];
    count = {count.datagrams + 1, count.bytes + length};
    if (followed_ && number != *followed_) {
      // So a probe on a standby never draws the traffic there.
      if (std::exchange(heard_, false)) rivalled_at_ = clock();
      if (clock() - rivalled_at_ < kSilenceUs) return false;
    }
    followed_ = number;
    return heard_ = true;
  }
  // For a receipt.
  Count CountOf(PathNumber number) const { return counts_[IndexOf(number)]; }

 private:
  // Longer than the gaps of a satellite or mobile line.
  static constexpr int64_t kSilenceUs = 400'000;

  std::array<Count, kMostPaths> counts_{};
  std::optional<PathNumber> followed_;
  // The followed number has come since another one last did; and the first arrival of another one after that.
  bool heard_ = false;
  int64_t rivalled_at_ = 0;
};

}  // namespace arctic::tunnel
