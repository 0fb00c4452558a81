// The path for a flow on a TCP link, which can use only one. It has no socket and no clock.
//
// A new flow takes a path of the best rank whose delay is near the least, because it may be a terminal. A flow that proves busy
// moves to a path where it gets clearly more.
#pragma once

#include <optional>
#include <vector>

#include "state.h"

namespace arctic::path {

// From the best.
enum class Rank : uint8_t { kWorks, kUntried, kStandby, kFails, kFailingStandby, kUnused };

// `young`: the peer's paths have just changed, so its next dial may succeed at once.
inline Rank RankOf(Phase phase, bool standby, bool young) {
  if (standby) return phase == Phase::kUp ? Rank::kStandby : Rank::kFailingStandby;
  return phase == Phase::kUp ? Rank::kWorks : young ? Rank::kUntried : Rank::kFails;
}

struct Offer {
  // The round trip, longer for a line that loses packets.
  double delay_us = 0;
  // The limit that the line has shown lately, in bytes a second; 0 if none.
  double rate = 0;
  // Its busy flows, and for a new flow also those that have just begun.
  double flows = 0;
};

// All offers have one rank, and there is at least one. Answers an index.
inline size_t ForNewFlow(const std::vector<Offer>& offers) {
  constexpr double kNearUs = 20'000;
  double least = offers[0].delay_us, fastest = 1;
  for (const Offer& one : offers) {
    least = std::min(least, one.delay_us);
    fastest = std::max(fastest, one.rate);
  }
  const auto worth = [&](const Offer& one) {
    // An idle path is worth the same at any rate, so that a lone terminal gets the least delay.
    const double share = one.flows == 0 ? fastest : (one.rate > 0 ? one.rate : fastest) / (one.flows + 1);
    const bool thin = one.rate > 0 && one.rate < fastest / 10;
    return std::pair(one.delay_us > least + kNearUs ? 0 : thin ? 1 : 1 + share, -one.delay_us);
  };
  const auto worse = [&](const Offer& one, const Offer& other) { return worth(one) < worth(other); };
  return static_cast<size_t>(std::max_element(offers.begin(), offers.end(), worse) - offers.begin());
}

// Where a busy flow of a full path should go. `patient`: it has lasted long enough to try a line whose rate is unknown.
inline std::optional<size_t> ForBusyFlow(const std::vector<Offer>& offers, size_t from, bool patient) {
  // A move costs the data on the way. An empty path is filled for half a share, so it is left only for more than two.
  constexpr double kGain = 1.3, kToFill = 0.5, kToEmpty = 2.2;
  const Offer& here = offers[from];
  const double rate = here.rate > 0 ? here.rate : 1, share = rate / here.flows;
  std::optional<size_t> best;
  double most = 0;
  for (size_t to = 0; to < offers.size(); to += 1) {
    const Offer& there = offers[to];
    const bool unknown = there.rate == 0 || here.rate == 0, fills = there.flows == 0, empties = here.flows <= 1;
    const double offered = (unknown ? rate : there.rate) / (there.flows + 1);
    const bool trial = patient && fills && there.rate == 0 && here.rate > 0;
    const double needed = fills == empties ? kGain : fills ? kToFill : kToEmpty;
    if (to == from || offered <= most || (offered <= needed * share && !trial)) continue;
    most = offered;
    best = to;
  }
  return best;
}

}  // namespace arctic::path
