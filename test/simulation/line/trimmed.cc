// The model of a line under a sender like a TCP link: it fills the line unless it is capped, and reports each loss a round trip
// after the arrivals around it. Each line of the input is a case, and gets one line of JSON:
//
//   SEED MBIT RTT_MS LOSS_BEFORE LOSS_AFTER LONGER_MS POLICED
//
// The line changes after 10 s. From then on a policer passes only the share POLICED of its rate, unless that is 1.
// The sender rests from 60 to 62 s, and then starts at full speed.
#include <stdio.h>

#include <deque>
#include <iostream>
#include <random>

#include "../../../src/native/line/model.h"

namespace {

using arctic::line::kPacket;

constexpr int64_t kStepUs = 20'000, kSecond = 1'000'000;

struct Case {
  uint64_t seed = 0;
  double megabits = 0, rtt_ms = 0, loss_before = 0, loss_after = 0, longer_ms = 0, policed = 1;
};

void Run(const Case& given) {
  std::mt19937_64 random(given.seed);
  arctic::line::Model model;
  const double line = given.megabits / 8 * kStepUs / kPacket;
  std::deque<uint64_t> unreported(static_cast<size_t>(given.rtt_ms * 1000 / kStepUs) + 1);
  double queued = 0, arrived = 0, refused = 0, least_own = 1;
  for (int64_t now = kStepUs; now < 64 * kSecond; now += kStepUs) {
    if (now >= 60 * kSecond && now < 62 * kSecond) {
      std::fill(unreported.begin(), unreported.end(), 0);
      queued = 0;
      continue;
    }
    const bool changed = now >= 10 * kSecond;
    const arctic::line::Allowance allowance = model.Allow(now);
    // As BBR, it keeps up to half a round trip in the line's buffer.
    const double own_pace = queued / line * kStepUs < given.rtt_ms * 500 ? 1.25 * line : line;
    queued += std::min(own_pace, allowance.binding ? allowance.rate * kStepUs / kPacket : own_pace);
    const auto passed = static_cast<uint64_t>(std::min(queued, line) + 0.5);
    queued -= static_cast<double>(passed);
    const uint64_t admitted = changed ? std::min(passed, static_cast<uint64_t>(given.policed * line + 0.5)) : passed;
    const double loss = changed ? given.loss_after : given.loss_before;
    const uint64_t lost = passed - admitted + std::binomial_distribution<uint64_t>(admitted, loss)(random);
    unreported.push_back(lost);

    arctic::line::Feedback feedback;
    feedback.delivered = (passed - lost) * static_cast<uint64_t>(kPacket);
    feedback.lost = unreported.front();
    unreported.pop_front();
    feedback.packets = passed - lost + feedback.lost;
    feedback.rtt_us = static_cast<int64_t>((given.rtt_ms + (changed ? given.longer_ms : 0)) * 1000 + queued / line * kStepUs);
    if (now == kStepUs) feedback.least_rtt_us = static_cast<int64_t>(given.rtt_ms * 1000);
    feedback.lag_us = kStepUs;
    feedback.backlogged = feedback.self_regulated = true;
    model.Report(now, feedback);
    if (now >= 40 * kSecond && now < 60 * kSecond) {
      arrived += static_cast<double>(admitted);
      refused += static_cast<double>(passed - admitted);
    }
    if (now >= 62 * kSecond) least_own = std::min(least_own, model.Show(now).own_loss_ppm / 1e6);
  }
  const double room = given.policed * line * 20 * kSecond / kStepUs;
  printf("{\"use\":%.3f,\"refused\":%.3f,\"ownLoss\":%.4f}\n", arrived / room, refused / room, least_own);
}

}  // namespace

int main() {
  Case one;
  while (std::cin >> one.seed >> one.megabits >> one.rtt_ms >> one.loss_before >> one.loss_after >> one.longer_ms >>
         one.policed) {
    Run(one);
  }
}
