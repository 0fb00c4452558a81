// A steady flow through the tunnel, on a line of 50 Mbit/s with a round trip of 30 ms, between hosts that stall now and then.
// Arguments: the flow's Mbit/s and a seed. Prints the highest rate that the model shows, and the share of the time that it says
// "full".
#include <stdio.h>
#include <stdlib.h>

#include <algorithm>
#include <deque>
#include <random>

#include "../../../src/native/tunnel/gauge.h"

using namespace arctic;
using namespace arctic::tunnel;

namespace {

constexpr int64_t kStartUs = 1'000'000'000, kRunUs = 20'000'000, kStepUs = 100, kOneWayUs = 15'000, kQueueUs = 100'000;
constexpr double kLine = 50.0 / 8;
constexpr size_t kDatagram = 1272, kHeaders = 28;

// A thread that loses its processor for up to 12 ms, twice a second.
struct Stalls {
  std::minstd_rand random;
  int64_t until = 0;

  bool Runs(int64_t now) {
    if (random() % 5000 == 0) until = now + static_cast<int64_t>(random() % 12'000);
    return now >= until;
  }
};

}  // namespace

int main(int, char** argv) {
  const double offered = atof(argv[1]) / 8;
  std::mt19937 seeds(static_cast<uint32_t>(atoi(argv[2])));
  Stalls sender{std::minstd_rand(seeds())}, receiver{std::minstd_rand(seeds())}, answerer{std::minstd_rand(seeds())};
  const auto ledger = std::make_shared<line::Ledger>();
  Gauge gauge(ledger);
  Count sent, passed;
  // By the time of their next step: probes on the line, receipts at the peer, and receipts on the way back.
  std::deque<std::pair<int64_t, Receipt>> probes, held, receipts;
  double due = 0, free_at = 0, highest = 0, full = 0;
  for (int64_t now = kStartUs; now < kStartUs + kRunUs; now += kStepUs) {
    const std::optional<Pace> pace = gauge.Allow(now, sent, kHeaders, 1);
    const std::optional<bool> slack = pace ? std::optional(offered < pace->rate / 1e6) : std::nullopt;
    due += (slack.value_or(true) ? offered : pace->rate / 1e6) * kStepUs;
    if (sender.Runs(now)) {
      free_at = std::max(free_at, static_cast<double>(now));
      for (; due >= kDatagram + kHeaders; due -= kDatagram + kHeaders) {
        sent = {sent.datagrams + 1, sent.bytes + kDatagram};
        if (free_at > static_cast<double>(now + kQueueUs)) continue;
        passed = {passed.datagrams + 1, passed.bytes + kDatagram};
        free_at += (kDatagram + kHeaders) / kLine;
      }
      gauge.Notice(now, Traffic::kBulk);
      if (gauge.ProbeIsDue(now)) {
        probes.push_back({static_cast<int64_t>(free_at) + kOneWayUs, {gauge.Probe(now, sent, kHeaders, slack), passed, 0, 0}});
      }
    }
    for (const bool runs = receiver.Runs(now); runs && !probes.empty() && probes.front().first <= now; probes.pop_front()) {
      held.emplace_back(now, probes.front().second).second.arrived_us = static_cast<uint32_t>(now);
    }
    for (const bool runs = answerer.Runs(now); runs && !held.empty(); held.pop_front()) {
      receipts.emplace_back(now + kOneWayUs, held.front().second).second.held_us =
          static_cast<uint32_t>(now - held.front().first);
    }
    for (; !receipts.empty() && receipts.front().first <= now; receipts.pop_front())
      gauge.OnReceipt(now, receipts.front().second);
    const line::View view = ledger->Outgoing(now);
    highest = std::max(highest, static_cast<double>(view.bytes_per_second) * 8 / 1e6);
    if ((view.flags & line::View::kFull) != 0) full += static_cast<double>(kStepUs) / kRunUs;
  }
  printf("{\"mbps\":%f,\"full\":%f}\n", highest, full);
}
