// Tells the loss that a line has at any load from the loss of a full line.
#pragma once

#include <algorithm>
#include <cmath>

#include "feedback.h"

namespace arctic::line {

struct Count {
  double packets = 0, lost = 0;

  void Add(const Count& other) {
    packets += other.packets;
    lost += other.lost;
  }
  // Lets old packets fade.
  void Limit(double most_packets, double most_lost) {
    const double over = std::max({1.0, packets / most_packets, lost / most_lost});
    packets /= over;
    lost /= over;
  }
  double share() const { return packets > 0 ? lost / packets : 0; }
};

inline Count CountOf(const Feedback& feedback) {
  return {static_cast<double>(feedback.packets), static_cast<double>(std::min(feedback.lost, feedback.packets))};
}

class Loss {
 public:
  enum class Load {
    // The sender cannot have caused a loss.
    kLight,
    // It stays under a rate that the line has just carried. Loss that goes on is probably the line's own.
    kReduced,
    // It has given up much of the line already, and gives up more only for gross loss.
    kYielded,
    // The first packets on a line, which may lose any share of them.
    kFirst,
    // Loss that raises no alarm counts as the line's own.
    kUnknown,
    // A long queue stands. The loss says nothing about the line's own.
    kHeavy,
  };

  // True if the loss is so far above the line's own that chance does not explain it (Page's CUSUM test).
  // `lump`: the sender may report so many packets before their losses.
  bool Note(const Feedback& feedback, Load load, double lump) {
    const Count seen = CountOf(feedback);
    CheckForLess(seen, lump);
    const bool innocent = load == Load::kLight || load == Load::kReduced || load == Load::kYielded;
    const bool learns = !innocent && load != Load::kHeavy;
    if (seen.lost > 0 && (innocent || (learns && evidence_ == 0))) burst_ += (std::min(seen.lost, 6.0) - burst_) / 16;
    if (innocent) Learn(seen);
    const double usual = std::clamp((own_.lost + 1) / (own_.packets + 100), load == Load::kFirst ? 0.15 : 0, kMostOwn);
    const double raised = 1.3 * usual + Margin(load);
    // Loss that comes in bursts is less evidence, and one burst is never enough.
    const double evidence = (seen.lost * std::log(raised / usual) - seen.packets * (raised - usual)) / burst_;
    evidence_ = load == Load::kLight ? 0 : evidence_ + std::min(evidence, 0.35 * kAlarm);
    suspect_.Add(seen);
    if (load != Load::kHeavy) unqueued_.Add(seen);
    if (evidence_ > 0 && evidence_ < kAlarm) return false;
    const bool alarm = evidence_ > 0;
    if (alarm) alarming_ = suspect_;
    // Leaving the alarms out would keep an estimate that is too low.
    if (learns) Learn({unqueued_.packets, std::min(unqueued_.lost, (alarm ? 1.3 * usual : raised) * unqueued_.packets)});
    // The estimate may include earlier congestion, or have missed the line's bursts. The packets after the cut are to decide.
    if (alarm) own_.Limit(kAfterAlarm, load == Load::kFirst ? 0.1 : std::max(3 * burst_, 300 * own_.share()));
    suspect_ = unqueued_ = {};
    evidence_ = 0;
    return alarm;
  }
  // For the figure of all loss. Note is not called for packets that left before the last alarm was answered.
  void Tally(const Feedback& feedback) {
    all_.Add(CountOf(feedback));
    all_.Limit(kRecent, kRecent);
  }
  // The line has lost these packets while it had room.
  void Adopt(const Count& innocent) {
    if (innocent.packets == 0) return;
    own_ = innocent;
    own_.Limit(kRecent, kRecent);
  }

  bool suspects() const { return evidence_ > 0; }
  double alarming() const { return alarming_.share(); }
  bool known() const { return samples_ >= kLossSamples; }
  bool settled() const { return samples_ >= 8 * kLossSamples; }
  double own() const { return std::min(own_.lost / (own_.packets + 20), kMostOwn); }
  double caused() const { return std::max(all_.share() - own(), 0.0); }

 private:
  // Chance gets there in one of e^10 tries.
  static constexpr double kAlarm = 10;
  static constexpr double kMostOwn = 0.35, kRecent = 2000, kAfterAlarm = 600;

  // The share of packets that congestion must add to the line's own loss.
  static double Margin(Load load) {
    if (load == Load::kFirst) return 0.2;
    return load == Load::kYielded ? 0.05 : 0.005;
  }
  void Learn(const Count& seen) {
    own_.Add(seen);
    own_.Limit(20000, 300);
    samples_ += static_cast<uint64_t>(seen.packets);
  }
  // Far less loss than expected replaces the estimate, at any load.
  void CheckForLess(const Count& seen, double lump) {
    block_.Add(seen);
    if (block_.packets * own() < 20 * std::sqrt(burst_) || block_.packets < 3 * lump) return;
    if (block_.share() < own() / 2) own_ = block_;
    block_ = {};
  }

  // `unqueued_` is the part of `suspect_` that has met no long queue.
  Count own_, suspect_, unqueued_, alarming_, block_, all_;
  double evidence_ = 0, burst_ = 1;
  uint64_t samples_ = 0;
};

}  // namespace arctic::line
