// The tunnel's bulk flows (tunnel/spread.h) on a seeded pair of lines, as fluids. Prints JSON, in Mbit/s.
//   spread <seed> <plain|throttled|policed|lossy|shared|death|slowdown> <flows>
//
// A flow doubles its rate each round trip until it meets its share, and a move halves it. The model of a line knows the rate of a
// full line after two round trips, within a tenth. A train is wrong by up to a third, and a policer lets it pass.
#include "../../../src/native/tunnel/spread.h"

#include <algorithm>
#include <cmath>
#include <cstdio>
#include <cstdlib>
#include <random>
#include <string>

using arctic::tunnel::Spread;

namespace {

constexpr int64_t kStepUs = 20'000, kChangeUs = 30'000'000, kEndUs = 90'000'000;

struct Line {
  // Bytes a microsecond: of the line, of a train, and the most that a flow's own congestion control reaches on it.
  double rate, scouted, most = 1e9;
  int64_t rtt;
  bool dead = false;
  double carried = 0;
  int64_t full_for = 0;
};

struct Flow {
  uint32_t hash;
  double rate = 0.5;
  size_t way = 0;
};

}  // namespace

int main(int, char** argv) {
  std::mt19937 random(static_cast<uint32_t>(atoi(argv[1])));
  const std::string kind = argv[2];
  const auto between = [&](double least, double most) { return least + (most - least) * static_cast<double>(random()) / 0x1p32; };
  Line lines[2];
  for (Line& line : lines) {
    line.rate = between(10, 60) / 8;
    line.scouted = line.rate * between(0.75, 1.33);
    line.rtt = static_cast<int64_t>(between(0, 1) < 0.15 ? 600'000 : between(20'000, 100'000));
  }
  Line& odd = lines[random() % 2];
  if (kind == "throttled") odd.rate = odd.scouted = 0.5 / 8;
  if (kind == "policed") odd.rate = 0.5 / 8, odd.scouted = 100.0 / 8;
  if (kind == "lossy") lines[1].most = 1.0 / 8;
  if (kind == "shared") lines[1] = lines[0];
  std::vector<Flow> flows(static_cast<size_t>(atoi(argv[3])));
  for (Flow& flow : flows) flow.hash = static_cast<uint32_t>(random());

  Spread spread;
  double bytes = 0;
  int moves = 0, stranded = 0;
  const int64_t from = kind == "death" || kind == "slowdown" ? kChangeUs + 5'000'000 : 10'000'000;
  for (int64_t now = kStepUs; now <= kEndUs; now += kStepUs) {
    if (now == kChangeUs && kind == "death") odd.dead = true;
    if (now == kChangeUs && kind == "slowdown") odd.rate = 0.5 / 8;
    if (spread.IsDue(now)) {
      std::vector<Spread::Way> ways;
      for (const Line& line : lines) {
        const bool full = line.full_for >= 2 * line.rtt;
        ways.push_back({!line.dead, line.scouted, line.carried * (full ? between(0.9, 1.1) : 1), full, line.rtt});
      }
      spread.Review(now, ways);
    }
    double offered[2] = {};
    size_t count[2] = {};
    for (Flow& flow : flows) {
      const size_t way = spread.Place(flow.hash, static_cast<size_t>(flow.rate * kStepUs), now, lines[0].dead ? 1 : 0);
      if (way != flow.way) flow.rate /= 2, moves += 1;
      if (lines[way].dead && now > kChangeUs + 100'000) stranded += 1;
      offered[flow.way = way] += flow.rate;
      count[way] += 1;
    }
    for (size_t at = 0; at < 2; ++at) {
      Line& line = lines[at];
      const double rate = kind == "shared" && count[1 - at] > 0 ? line.rate / 2 : line.rate;
      line.carried = line.dead ? 0 : std::min(offered[at], rate);
      line.full_for = offered[at] >= 0.99 * rate ? line.full_for + kStepUs : 0;
      if (now > from) bytes += line.carried * kStepUs;
      const double growth = std::exp2(static_cast<double>(kStepUs) / static_cast<double>(line.rtt));
      for (Flow& flow : flows)
        if (flow.way == at) flow.rate = std::min({flow.rate * growth, rate / static_cast<double>(count[at]), line.most});
    }
  }
  const auto alone = [&](const Line& line) {
    return line.dead ? 0 : 8 * std::min(line.rate, line.most * static_cast<double>(flows.size()));
  };
  const double best = std::max(alone(lines[0]), alone(lines[1]));
  printf("{\"carried\":%.2f,\"best\":%.2f,\"sum\":%.2f,\"moves\":%d,\"stranded\":%d}\n",
         8 * bytes / static_cast<double>(kEndUs - from), best, kind == "shared" ? best : alone(lines[0]) + alone(lines[1]), moves,
         stranded);
}
