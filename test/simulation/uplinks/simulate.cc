// A site with two uplinks that are drawn at random, beside the same site with each of them alone.
// Usage: simulate SCENE SEED. Prints its findings as JSON, rates in Mbit/s and times in milliseconds.
#include <cmath>
#include <string>

#include "site.h"

using namespace simulation;

namespace {

constexpr int64_t kSecond = 1'000'000;
constexpr uint64_t kEndless = uint64_t{1} << 40;

std::mt19937_64 dice;
double Chance() { return static_cast<double>(dice() >> 11) / static_cast<double>(uint64_t{1} << 53); }
double Between(double least, double most) { return least * std::pow(most / least, Chance()); }

Uplink Line(double mbit, double rtt_ms, double queue_ms, double loss = 0, double jitter_ms = 0) {
  Uplink line;
  for (WireSettings* way : {&line.down, &line.up}) {
    way->rate = (way == &line.down ? mbit : std::max(mbit / 5, 0.25)) / 8;
    way->delay = rtt_ms * 500;
    way->queue = queue_ms * 1000;
    way->loss = loss;
    way->jitter = jitter_ms * 1000;
  }
  return line;
}

Uplink Draw(double longest_ms) {
  const double mbit = Between(2, 50), rtt = Between(15, longest_ms), queue = Between(40, 500);
  const double loss = Chance() < 0.5 ? 0 : Between(0.0005, 0.01);
  return Line(mbit, rtt, queue, loss, Chance() < 0.5 ? 0 : Between(1, 10));
}

// The first seeds are well-known pairs: equal lines, DSL and a satellite, and a throttled SIM behind and before a fast line.
std::vector<Uplink> Pair(uint64_t seed, double longest_ms) {
  if (seed == 0) return {Line(40, 50, 100), Line(40, 50, 100)};
  if (seed == 1 && longest_ms >= 600) return {Line(15, 30, 200), Line(30, 600, 400, 0.003, 10)};
  if (seed == 2) return {Line(40, 50, 100), Line(0.5, 90, 2000)};
  if (seed == 3) return {Line(0.5, 30, 2000), Line(40, 80, 100)};
  return {Draw(longest_ms), Draw(longest_ms)};
}

double Median(std::vector<double> all) {
  std::sort(all.begin(), all.end());
  return all.empty() ? 1e9 : all[all.size() / 2];
}

struct Load {
  double mbit, echo_ms;
};
Load Carry(std::vector<Uplink> uplinks, int flows, bool shared = false) {
  Site site(std::move(uplinks), dice(), shared);
  site.RunUntil(2 * kSecond);
  for (int flow = 0; flow < flows; flow += 1) site.Download(kEndless);
  site.typing = true;
  site.RunUntil(17 * kSecond);
  return {static_cast<double>(site.received) * 8 / 15e6, Median(site.echoes) / 1000};
}

void CompareLoads(const std::vector<Uplink>& pair, int flows, bool shared) {
  const Load both = Carry(pair, flows, shared), first = Carry({pair[0]}, flows),
             second = shared ? first : Carry({pair[1]}, flows);
  const Load& better = first.mbit > second.mbit ? first : second;
  printf(R"({"both":%.2f,"better":%.2f,"sum":%.2f,"echo":%.0f,"betterEcho":%.0f})", both.mbit, better.mbit,
         first.mbit + second.mbit, both.echo_ms, better.echo_ms);
}

// Objects of 10 kB to 3 MB, one after the other.
double Fetch(std::vector<Uplink> uplinks) {
  Site site(std::move(uplinks), dice());
  int64_t took = 0;
  for (int object = 0; object < 12; object += 1) {
    site.RunUntil(site.now + 2 * kSecond);
    const int64_t begun = site.now;
    site.Download(static_cast<uint64_t>(10e3 * std::pow(300, object * 5 % 12 / 11.0)));
    while (site.received < site.wanted) site.Step();
    took += site.now - begun;
  }
  return static_cast<double>(took) / 1000;
}

// One line dies for ten seconds under a terminal, with or without a download. A standby takes the place of the other line.
void Kill(std::vector<Uplink> pair, bool standby) {
  Uplink& dying = pair[standby ? 0 : dice() % 2];
  const int64_t from = dying.dead_from = static_cast<int64_t>(Between(8, 10) * kSecond),
                until = dying.dead_until = from + 10 * kSecond;
  pair[1].standby = standby;
  // The gaps of a satellite.
  if (standby) pair[0].down.steps = pair[0].up.steps = {{2'700'000, 1}, {3'000'000, 0}};
  if (standby) pair[0].down.calm_at = pair[0].up.calm_at = from - kSecond;
  Site site(pair, dice());
  site.RunUntil(2 * kSecond);
  site.typing = true;
  if (dice() % 3 != 0) site.Download(kEndless);
  site.RunUntil(from);
  const uint64_t before = site.BytesOn(1);
  site.pause = 0;
  site.RunUntil(until + 2 * kSecond);
  const uint64_t returned = site.BytesOn(1);
  site.RunUntil(until + 5 * kSecond);
  printf(R"({"pause":%ld,"bytesBefore":%lu,"bytesAfter":%lu,"activeMbit":%.1f,"leastMbit":%.1f})", site.pause / 1000, before,
         site.BytesOn(1) - returned, 8 * pair[0].down.rate, 8 * std::min(pair[0].down.rate, pair[1].down.rate));
}

// The active line dies for six seconds, under a terminal and a download that avoids the standby.
void Bar(std::vector<Uplink> pair) {
  const int64_t from = pair[0].dead_from = static_cast<int64_t>(Between(4, 6) * kSecond);
  const int64_t until = pair[0].dead_until = from + 6 * kSecond;
  pair[1].standby = true;
  Site site(pair, dice());
  site.typing = site.downloads_avoid_standby = true;
  site.RunUntil(2 * kSecond);
  site.Download(kEndless);
  site.RunUntil(from);
  const uint64_t before = site.received;
  const size_t echoes = site.echoes.size();
  site.RunUntil(until);
  printf(R"({"received":%lu,"echoes":%zu,"bytesAfter":%lu,)", site.received - before, site.echoes.size() - echoes,
         site.BytesOn(1));
  site.RunUntil(until + 3 * kSecond);
  printf(R"("receivedLater":%lu})", site.received - before);
}

}  // namespace

int main(int count, char** words) {
  if (count != 3) return 2;
  const std::string scene = words[1];
  const uint64_t seed = strtoull(words[2], nullptr, 10);
  dice.seed(seed);
  std::vector<Uplink> pair = Pair(seed, scene == "death" || scene == "standby" || scene == "barred" ? 100 : 600);
  if (scene == "throttle") {
    WireSettings& down = pair[dice() % 2].down;
    down.steps = {{static_cast<int64_t>(Between(4, 8) * kSecond), 1}, {100 * kSecond, 0.05 / down.rate}};
  }
  if (scene == "death" || scene == "standby") {
    Kill(pair, scene == "standby");
  } else if (scene == "barred") {
    Bar(pair);
  } else if (scene == "objects") {
    const double both = Fetch(pair);
    printf(R"({"both":%.0f,"better":%.0f})", both, std::min(Fetch({pair[0]}), Fetch({pair[1]})));
  } else {
    CompareLoads(pair, scene == "one" || scene == "throttle" ? 1 : 8, scene == "shared");
  }
}
