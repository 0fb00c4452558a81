// Both ends' path::Rest for all paths of one metered line, under a virtual clock. Each path has services in both
// directions, KCP, and an end behind NAT, and its session is renewed every hour.
// Usage: rest SCENE SEED. Prints its findings as JSON, times in seconds.
#include "../../../src/native/path/rest.h"

#include <cstdio>
#include <cstdlib>
#include <deque>
#include <string>

using arctic::path::Rest;

namespace {

constexpr int64_t kSecond = 1'000'000, kTick = 20 * kSecond, kDay = 86'400 * kSecond, kStart = 1000 * kSecond;

struct Dialer {
  int end;
  Rest::Dial dial;
  bool open = false;
  int failures = 0;
  int64_t used_at = 0;
};

struct Path {
  Rest ends[2];
  Dialer dialers[6] = {{0, Rest::kLink},     {0, Rest::kHello}, {1, Rest::kLink},
                       {0, Rest::kCallLink}, {1, Rest::kHello}, {1, Rest::kDirect}};
};

}  // namespace

int main(int count, char** words) {
  if (count != 3) return 2;
  constexpr uint32_t kSharers[] = {1, 2, 3, 4, 6, 16, 50, 200};
  const std::string scene = words[1];
  const uint32_t sharers = kSharers[strtoul(words[2], nullptr, 10) % std::size(kSharers)];
  std::deque<Path> paths(sharers);
  for (uint32_t place = 0; place < sharers; place += 1) {
    for (Rest& end : paths[place].ends) end.Configure(60 * kSecond, sharers, place);
  }
  int64_t bytes = 0, tried_at = kStart, longest_gap = 0, linked = 0, looks = 0;
  // Many paths take days to use up the burst that they began with, and each has only a few turns a day.
  const int64_t days = sharers > 50 ? 3 : 1, from = kStart + days * kDay;
  for (int64_t now = kStart; now < from + days * kDay; now += kTick) {
    for (size_t place = 0; place < sharers; place += 1) {
      const bool renewed = (now / kTick + static_cast<int64_t>(place) * 7) % 180 == 0;
      for (Dialer& one : paths[place].dialers) {
        Rest& rest = paths[place].ends[one.end];
        const auto send = [&](int64_t price) {
          rest.Charge(now, price);
          if (now >= from) bytes += price;
          if (one.dial != Rest::kLink && one.dial != Rest::kCallLink) return;
          if (now >= from) longest_gap = std::max(longest_gap, now - tried_at);
          one.used_at = tried_at = now;
        };
        if (renewed) {
          rest.Retry();
          one.open = false;
        }
        if (one.open && one.dial != Rest::kHello && rest.HasTurn(now, one.used_at)) {
          one.open = scene != "forgets";
          send(Rest::kPing + (one.open ? 0 : Rest::kLostLink));
        }
        if (one.open || !rest.Allows(one.dial, now, one.failures >= 2)) continue;
        rest.OnDial(one.dial, now);
        const bool connects = scene != "dead" && one.dial != Rest::kDirect;
        one.open = connects && scene != "portal";
        one.failures = one.open ? 0 : one.failures + 1;
        if (one.dial == Rest::kHello) {
          send(Rest::kHellos + (one.open ? Rest::kAssociation : 0));
        } else {
          send(Rest::kSyns + (connects ? Rest::kHandshake : 0));
        }
      }
      looks += 1;
      linked += paths[place].dialers[0].open ? 1 : 0;
    }
  }
  printf(R"({"sharers":%u,"bytes":%ld,"gap":%ld,"linked":%f})", sharers, bytes / days, longest_gap / kSecond,
         static_cast<double>(linked) / static_cast<double>(looks));
}
