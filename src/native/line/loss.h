// Tells the loss that a line has at any load from the loss of a full line.
#pragma once

#include <algorithm>
#include <cmath>

#include "feedback.h"

namespace arctic::line {

class Loss {
 public:
  // Packets before the estimate is believed.
  static constexpr uint64_t kKnown = 256;
  enum class Load {
    // The sender cannot have caused a loss.
    kLight,
    // The line's queue seems to have room, so only gross loss is congestion.
    kRoomy,
    kUnknown,
    // A long queue stands, or the rate is near one that the line has refused. The loss says nothing about the line's own.
    kHeavy,
  };

  // True if the loss is so far above the line's own that chance does not explain it (Page's CUSUM test).
  bool Note(const Feedback& feedback, Load load) {
    const Count seen{static_cast<double>(feedback.packets), static_cast<double>(std::min(feedback.lost, feedback.packets))};
    CheckForLess(seen);
    if (seen.lost > 0 && evidence_ == 0) burst_ += (std::min(seen.lost, 6.0) - burst_) / 16;
    const double usual = (own_.lost + 1) / (own_.packets + 100);
    const double raised = 1.3 * usual + (load == Load::kRoomy ? 0.05 : load == Load::kHeavy ? 0.002 : 0.01);
    // Other users of a clean line yield to each loss, so a sender that waits for many would displace them.
    const double enough = load == Load::kHeavy ? std::min(kAlarm, 3 + 1000 * usual) : kAlarm;
    // Loss that comes in bursts is less evidence, and one burst is never enough.
    const double evidence = (seen.lost * std::log(raised / usual) - seen.packets * (raised - usual)) / burst_;
    evidence_ = load == Load::kLight ? 0 : evidence_ + std::min(evidence, enough * (load == Load::kHeavy ? 0.7 : 0.35));
    suspect_.Add(seen);
    if (evidence_ > 0 && evidence_ < enough) return false;
    const bool alarm = evidence_ > 0;
    if (alarm) alarming_ = suspect_;
    // Leaving the alarms out would keep an estimate that is too low.
    if (load != Load::kLight) suspect_.lost = std::min(suspect_.lost, (alarm ? 1.3 * usual : raised) * suspect_.packets);
    if (load != Load::kHeavy) Learn(suspect_);
    suspect_ = {};
    evidence_ = 0;
    return alarm;
  }
  // For the figure of all loss. Note is not called for packets that left before the last alarm was answered.
  void Tally(const Feedback& feedback) {
    all_.Add({static_cast<double>(feedback.packets), static_cast<double>(std::min(feedback.lost, feedback.packets))});
    all_.Limit(kRecent, kRecent);
  }
  // The loss of the last alarm is the line's own after all.
  void Accept() { own_ = alarming_; }

  bool suspects() const { return evidence_ > 0; }
  double alarming() const { return alarming_.share(); }
  bool known() const { return samples_ >= kKnown; }
  bool settled() const { return samples_ >= 8 * kKnown; }
  double own() const { return std::min(own_.lost / (own_.packets + 20), kMostOwn); }
  double caused() const { return std::max(all_.share() - own(), 0.0); }

 private:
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
  // Chance gets there in one of e^10 tries.
  static constexpr double kAlarm = 10;
  static constexpr double kMostOwn = 0.4, kRecent = 2000;

  void Learn(const Count& seen) {
    own_.Add(seen);
    own_.Limit(20000, 300);
    samples_ += static_cast<uint64_t>(seen.packets);
  }
  // Far less loss than expected replaces the estimate, at any load.
  void CheckForLess(const Count& seen) {
    block_.Add(seen);
    if (block_.packets * own() < 30) return;
    if (block_.share() < own() / 3) own_ = block_;
    block_ = {};
  }

  Count own_, suspect_, alarming_, block_, all_;
  double evidence_ = 0, burst_ = 1;
  uint64_t samples_ = 0;
};

}  // namespace arctic::line
