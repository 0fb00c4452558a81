// The counts with which two tunnels tell each other about loss. A load is a datagram with packets: parity and probes are none.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <utility>

#include "../crypto/replay_window.h"

namespace arctic::tunnel {

// The receiver's totals of one path, modulo 2^32. A receipt ends with them (datagram.h).
struct LossReport {
  // The loads that have arrived, and those that parity has restored.
  uint32_t arrived = 0, repaired = 0;
  // The counters that CountGaps has seen, the runs of missing ones among them, and the length of those runs.
  uint32_t datagrams = 0, runs = 0, missing = 0;

  // Of the counters after `from`, up to `until`. A run of over 16 is an outage, which parity cannot bridge, and is left out.
  void CountGaps(const ReplayWindow& window, uint64_t from, uint64_t until) {
    constexpr uint64_t kMaxScan = ReplayWindow::kWindow / 2, kMaxRun = 16;
    uint32_t run = 0;
    for (uint64_t left = until > from ? std::min(until - from, kMaxScan) : 0; left-- > 0; datagrams += 1) {
      if (window.MayAccept(until - left)) {
        run += 1;
        continue;
      }
      if (run > 0 && run <= kMaxRun) {
        runs += 1;
        missing += run;
      }
      run = 0;
    }
  }
};

// The fate of a path's datagrams over some time. `lost` counts loads, and is negative when they have arrived late.
struct LossSample {
  double loads = 0, lost = 0, repaired = 0, datagrams = 0, runs = 0, missing = 0;

  void Add(const LossSample& other, double weight = 1) {
    loads += weight * other.loads;
    lost += weight * other.lost;
    repaired += weight * other.repaired;
    datagrams += weight * other.datagrams;
    runs += weight * other.runs;
    missing += weight * other.missing;
  }
  // Lets old datagrams fade.
  void Shrink(double max_datagrams) {
    if (datagrams > max_datagrams) Add(LossSample(*this), max_datagrams / datagrams - 1);
  }
};

// The loads of one direction, over all paths to a peer. The sums only grow.
struct LossTotals {
  std::atomic<uint64_t> sent{0}, lost{0}, repaired{0};
};

// Compares the sender's count of loads on one path with the receiver's. Both ends keep one.
class LossBalance {
 public:
  // Answers the change since the last call, and adds it to `totals`.
  LossSample Note(uint32_t sent, const LossReport& report, LossTotals* totals) {
    const auto grown = [](uint32_t now, uint32_t before) { return static_cast<double>(static_cast<int32_t>(now - before)); };
    const LossReport last = std::exchange(last_, report);
    const double loads = grown(sent, std::exchange(sent_, sent)), arrived = grown(report.arrived, last.arrived);
    const LossSample change{loads,
                            loads - arrived,
                            grown(report.repaired, last.repaired),
                            grown(report.datagrams, last.datagrams),
                            grown(report.runs, last.runs),
                            grown(report.missing, last.missing)};
    // The counts of a host that has restarted begin anew, so the first comparison shows nothing either.
    const bool is_sound = std::min({loads, arrived, change.repaired, change.runs, change.lost + kMaxReordered}) >= 0 &&
                          change.runs <= change.missing && change.missing <= change.datagrams;
    if (!std::exchange(known_, true) || !is_sound) return {};
    const double lost = change.lost - surplus_;
    surplus_ = std::clamp(-lost, 0.0, kMaxReordered);
    totals->sent += static_cast<uint64_t>(loads);
    totals->lost += static_cast<uint64_t>(std::max(lost, 0.0));
    totals->repaired += static_cast<uint64_t>(change.repaired);
    return change;
  }

 private:
  static constexpr double kMaxReordered = 64;

  bool known_ = false;
  uint32_t sent_ = 0;
  LossReport last_;
  // Loads that have arrived after they were counted as lost. They cancel later losses.
  double surplus_ = 0;
};

}  // namespace arctic::tunnel
