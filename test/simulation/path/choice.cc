// Busy flows on TCP links move between full lines that are drawn at random, until none wants to (path/choice.h).
// Usage: choice SCENE SEED. In the scene `unknown`, a line's rate is known only once it has had a flow. Prints JSON.
#include <cmath>
#include <cstdio>
#include <random>
#include <string>

#include "../../../src/native/path/choice.h"

using namespace arctic::path;

int main(int count, char** words) {
  if (count != 3) return 2;
  std::mt19937_64 random(strtoull(words[2], nullptr, 10));
  std::vector<Offer> offers(2 + random() % 3);
  std::vector<double> rates;
  for (Offer& offer : offers) {
    rates.push_back(1e5 * std::pow(100, static_cast<double>(random() % 1000) / 1000));
    offer.rate = std::string(words[1]) == "unknown" ? 0 : rates.back();
    offer.delay_us = static_cast<double>(10'000 + random() % (random() % 2 == 0 ? 30'000 : 600'000));
  }
  const auto least =
      std::min_element(offers.begin(), offers.end(), [](auto& one, auto& other) { return one.delay_us < other.delay_us; });
  const double detour = offers[ForNewFlow(offers)].delay_us - least->delay_us;
  const int flows = 1 << random() % 6;
  for (int flow = 0; flow < flows; flow += 1) offers[ForNewFlow(offers)].flows += 1;
  int moves = 0;
  for (bool moved = true; moved && moves < 1000;) {
    moved = false;
    for (size_t from = 0; from < offers.size(); from += 1) {
      if (offers[from].flows == 0) continue;
      for (size_t at = 0; at < offers.size(); at += 1) offers[at].rate = offers[at].flows > 0 ? rates[at] : offers[at].rate;
      const std::optional<size_t> to = ForBusyFlow(offers, from, true);
      if (!to) continue;
      offers[from].flows -= 1;
      offers[*to].flows += 1;
      moves += 1;
      moved = true;
    }
  }
  double carried = 0, sum = 0, best = 0, slowest = 1e18;
  for (size_t at = 0; at < offers.size(); at += 1) {
    sum += rates[at];
    best = std::max(best, rates[at]);
    if (offers[at].flows == 0) continue;
    carried += rates[at];
    slowest = std::min(slowest, rates[at] / offers[at].flows);
  }
  printf(R"({"flows":%d,"moves":%d,"detourMs":%.0f,"ofBest":%.2f,"ofSum":%.2f,"slowest":%.2f})", flows, moves, detour / 1000,
         carried / best, carried / sum, slowest / (best / flows));
}
