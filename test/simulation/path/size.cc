// path::Size on a seeded line whose narrowest hop changes, under a virtual clock. A link that is too wide raises a doubt.
// Usage: size SCENE SEED. Prints its findings as JSON, times in milliseconds.
#include "../../../src/native/path/size.h"

#include <cstdio>
#include <cstdlib>
#include <random>
#include <string>

using arctic::path::Size;

int main(int count, char** words) {
  if (count != 3) return 2;
  constexpr int64_t kSecond = 1'000'000, kBeat = kSecond / 4, kStart = 100 * kSecond, kEnd = kStart + 6 * 3600 * kSecond;
  constexpr int kHops[] = {1500, 1492, 1420, 1280, 1200, 576, 300};
  const std::string scene = words[1];
  std::mt19937_64 random(strtoull(words[2], nullptr, 10));
  const int64_t rtt = static_cast<int64_t>(10 + random() % 290) * 1000;
  const uint64_t loss = scene == "lossy" ? 5 + random() % 11 : 0;
  // A segment and its echo, with the kernel's retransmissions.
  const auto exchange = [&] {
    int64_t us = rtt;
    for (int way = 0; way < 2; way += 1) {
      for (int64_t timeout = rtt + kSecond / 5; random() % 100 < loss; timeout *= 2) us += timeout;
    }
    return us;
  };
  const auto bytes = [](Size::Step step) { return step == 0 ? 1500 : int{Size::kPackets[step]}; };

  Size size;
  struct Probe {
    int64_t sent_at = 0, answer_at = 0;
  } probes[3];
  int hop = 1500, rounds = 0;
  int64_t changed_at = kStart, too_wide = 0, too_narrow = 0, unshut = 0, named = 0, shut = 0;
  for (int64_t now = kStart; now < kEnd; now += kBeat) {
    if (scene == "hops" && now - changed_at >= 1200 * kSecond) {
      hop = kHops[random() % std::size(kHops)];
      changed_at = now;
    }
    if (bytes(size.step()) > hop ? !size.shut() : scene == "lossy") size.Doubt(size.step());
    for (Size::Step step = 0; step < 3; step += 1) {
      Probe& probe = probes[step];
      if (probe.sent_at != 0 && now >= probe.sent_at) {
        size.OnSent(step, probe.sent_at);
        probe = {0, bytes(step) <= hop ? probe.sent_at + exchange() : 0};
      }
      if (probe.answer_at != 0 && now >= probe.answer_at) size.OnAnswered(step);
    }
    const Size::Orders orders = size.Tick(now, rtt, 60 * kSecond);
    if (orders.dial) probes[*orders.dial] = {now + exchange() + exchange(), 0};
    if (orders.ends) std::fill(std::begin(probes), std::end(probes), Probe{});
    rounds += orders.ends ? 1 : 0;

    const int64_t lasted = now - changed_at;
    // A path that is down has no flows.
    if (hop >= 576 && bytes(size.step()) > hop && !size.shut()) too_wide = std::max(too_wide, lasted);
    if (size.shut() ? hop >= 576 : size.step() > 0 && bytes(size.step() - 1) <= hop) too_narrow = std::max(too_narrow, lasted);
    if (hop < 576 && !size.shut()) unshut = std::max(unshut, lasted);
    named += size.narrowed_to() != 0 ? 1 : 0;
    shut += size.shut() ? 1 : 0;
  }
  const double beats = static_cast<double>((kEnd - kStart) / kBeat);
  printf(R"({"rtt":%ld,"rounds":%d,"tooWide":%ld,"tooNarrow":%ld,"unshut":%ld,"named":%f,"shut":%f})", rtt / 1000, rounds,
         too_wide / 1000, too_narrow / 1000, unshut / 1000, static_cast<double>(named) / beats,
         static_cast<double>(shut) / beats);
}
