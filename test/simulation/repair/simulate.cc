// A call or a cubic download through the tunnel, beside other users of the line, under a virtual clock.
// Input: the line's Mbit/s, round trip in ms, loss in percent, mean burst, queue in ms, policer's bucket in kB and reordering in
// percent; the number of cubic neighbours; 1 or 0 for a call, a download and the repair; the seconds; a seed.
// Prints the figures from the tenth second on.
#include <stdio.h>

#include <list>

#include "../line/cubic.h"
#include "tunnel.h"

using namespace simulation;

int main() {
  double mbit, rtt, loss, burst, queue, bucket, reordered;
  int neighbours, calls, downloads, repairs;
  int64_t seconds, seed;
  if (scanf("%lf %lf %lf %lf %lf %lf %lf %d %d %d %d %ld %ld", &mbit, &rtt, &loss, &burst, &queue, &bucket, &reordered,
            &neighbours, &calls, &downloads, &repairs, &seconds, &seed) != 13)
    return 2;
  constexpr int64_t kStartUs = 1'000'000'000, kFromUs = kStartUs + 10'000'000, kStepUs = 500, kPlayoutUs = 60'000;
  WireSettings settings;
  settings.rate = mbit / 8;
  settings.delay = rtt * 500;
  settings.loss = loss / 100;
  settings.burst = burst;
  settings.queue = queue * 1000;
  settings.bucket = bucket * 1000;
  settings.reordered = reordered / 100;
  settings.late = 20'000;
  Wire there(settings, static_cast<uint64_t>(seed)), back(settings, static_cast<uint64_t>(seed) + 1000);
  int64_t now = kStartUs;
  Tunnel tunnel(&now, &there, &back, repairs != 0);
  // The model of cubic takes a lost acknowledgement for a lost packet.
  settings.loss = settings.reordered = 0;
  // Without jitter, senders run in step, and their shares depend on their order.
  settings.jitter = 3000;
  std::mt19937_64 random(static_cast<uint64_t>(seed));
  std::deque<Wire> acks{Wire(settings, random())};
  for (int i = 0; i < neighbours; ++i) acks.emplace_back(settings, random());
  Cubic own(&now, &there, &acks.back());
  own.carry = [&](std::function<void()> arrive) { tunnel.Send(443, 1436, std::move(arrive)); };
  std::list<Cubic> others;
  for (int i = 0; i < neighbours; ++i) others.emplace_back(&now, &there, &acks[static_cast<size_t>(i)]);
  std::vector<Cubic*> senders(downloads != 0 ? 1 : 0, &own);
  for (Cubic& other : others) senders.push_back(&other);

  const int64_t until = kFromUs + seconds * 1'000'000;
  std::vector<int64_t> delays;
  double said = 0;
  for (; now < until; now += kStepUs) {
    if (now == kFromUs) {
      own.received = tunnel.wire_bytes = tunnel.load_bytes = 0;
      for (Cubic& other : others) other.received = 0;
    }
    for (Wire* wire : {&there, &back}) wire->Deliver(now);
    for (Wire& wire : acks) wire.Deliver(now);
    std::shuffle(senders.begin(), senders.end(), random);
    for (Cubic* sender : senders) sender->Step();
    if (calls != 0 && now % 20'000 == 0) {
      const bool counts = now >= kFromUs && now < until - 1'000'000;
      said += counts;
      tunnel.Send(5004, 188, [&, counts, at = now] {
        if (counts) delays.push_back(now - at - static_cast<int64_t>(settings.delay));
      });
    }
    tunnel.Step();
  }

  std::sort(delays.begin(), delays.end());
  const int64_t median = delays.empty() ? 0 : delays[delays.size() / 2];
  const auto heard = static_cast<double>(std::upper_bound(delays.begin(), delays.end(), median + kPlayoutUs) - delays.begin());
  uint64_t of_others = 0;
  for (const Cubic& other : others) of_others += other.received;
  const auto real = [](uint64_t value) { return static_cast<double>(value); };
  const double span = real(static_cast<uint64_t>(until - kFromUs)), sent = std::max(real(tunnel.totals.sent), 1.0);
  printf("{\"mbit\":%f,\"othersMbit\":%f,\"callLoss\":%f,\"callDelayMs\":%f,\"cost\":%f,\"wrong\":%lu,\"reordered\":%lu,",
         real(own.received) * 8 / span, real(of_others) * 8 / span, said > 0 ? 100 - 100 * heard / said : 0,
         static_cast<double>(median) / 1000, real(tunnel.wire_bytes) / real(tunnel.load_bytes) - 1, tunnel.wrong,
         tunnel.reordered);
  printf("\"lossBefore\":%f,\"repaired\":%f}\n", 100 * real(tunnel.totals.lost) / sent,
         100 * real(tunnel.totals.repaired) / sent);
}
