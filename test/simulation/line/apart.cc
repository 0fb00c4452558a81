// A TCP link and a sender of datagrams on a line of 50 Mbit/s that polices UDP at 2. Prints their Mbit/s in four phases:
// with one model, apart by this host's wish, with one model again, and apart by the peer's wish.
#include <stdio.h>

#include <algorithm>

#include "../../../src/native/line/ledger.h"

namespace {

using namespace arctic::line;

constexpr int64_t kStepUs = 20'000, kPhaseUs = 20'000'000;
constexpr double kLine = 50.0 / 8, kThrottle = 2.0 / 8;

// Answers the rate that arrives.
double Send(Share* share, int64_t now, double limit, bool tcp) {
  const double rate = std::min(share->Ask(now, 1).rate, 2 * kLine);
  Feedback feedback;
  feedback.packets = std::max<uint64_t>(static_cast<uint64_t>(rate * kStepUs / kPacket + 0.5), 1);
  const uint64_t arrived = std::min(feedback.packets, static_cast<uint64_t>(limit * kStepUs / kPacket));
  feedback.lost = feedback.packets - arrived;
  feedback.delivered = arrived * static_cast<uint64_t>(kPacket);
  feedback.rtt_us = 60'000;
  feedback.lag_us = tcp ? kStepUs : 0;
  feedback.backlogged = true;
  feedback.self_regulated = tcp;
  share->Report(now, feedback);
  return static_cast<double>(feedback.delivered) / kStepUs;
}

}  // namespace

int main() {
  const auto ledger = std::make_shared<Ledger>();
  Share tcp(ledger, true), udp(ledger);
  int64_t now = 0;
  for (int phase = 0; phase < 4; phase += 1) {
    ledger->SetApart(phase == 1);
    View report;
    if (phase == 3) report.flags = View::kApart;
    ledger->SetIncoming(report);
    double carried = 0, offered = 0;
    for (int64_t passed = 0; passed < kPhaseUs; passed += kStepUs) {
      now += kStepUs;
      const double rate = Send(&tcp, now, kLine - Send(&udp, now, kThrottle, false), true);
      if (passed < kPhaseUs / 2) continue;
      carried += rate * 8 * kStepUs / (kPhaseUs / 2);
      offered += udp.Ask(now, 1).rate * 8 * kStepUs / (kPhaseUs / 2);
    }
    printf("{\"tcp\":%f,\"udp\":%f,\"asks\":%d}\n", carried, offered, (ledger->Outgoing(now).flags & View::kApart) != 0);
  }
}
