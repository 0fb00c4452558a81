// Runs one scenario for each line of the input, and answers each with a line of JSON. A scenario is words such as `down=30`; see
// scenarios.ts. With `trace=MS` the model is printed to stderr at that period.
#include <stdio.h>

#include <fstream>
#include <iostream>
#include <map>
#include <sstream>

#include "cubic.h"
#include "links.h"
#include "pair.h"

namespace simulation {
namespace {

constexpr int64_t kStepUs = 250, kSecond = 1'000'000;
// The associations have measured a few round trips before the load begins.
constexpr int64_t kBegin = 2 * kSecond;

class Words {
 public:
  explicit Words(const std::string& line) {
    std::istringstream words(line);
    for (std::string word; words >> word;) values_[word.substr(0, word.find('='))] = word.substr(word.find('=') + 1);
  }
  std::string Text(const std::string& name) const { return values_.count(name) > 0 ? values_.at(name) : ""; }
  double operator()(const std::string& name, double usual = 0) const { return Text(name).empty() ? usual : stod(Text(name)); }
  int64_t Time(const std::string& name, double usual = 0) const { return static_cast<int64_t>((*this)(name, usual) * kSecond); }

 private:
  std::map<std::string, std::string> values_;
};

// From a file of milliseconds, or from steps such as `500:2,300:0`, which give times and factors of the rate.
std::vector<int64_t> ChancesOf(const std::string& text, double rate) {
  std::vector<int64_t> chances;
  std::ifstream file(text);
  for (int64_t at = 0; file >> at;) chances.push_back(at);
  std::istringstream steps(file.is_open() ? "" : text);
  int64_t at = 0;
  double bytes = 0;
  for (std::string step; getline(steps, step, ',');) {
    const double each = 1000 * rate * stod(step.substr(step.find(':') + 1));
    for (const int64_t until = at + stol(step); at < until; at += 1) {
      for (bytes += each; bytes >= 1500; bytes -= 1500) chances.push_back(at + 1);
    }
  }
  return chances;
}

// `way` is down or up.
WireSettings WireOf(const Words& given, const std::string& way) {
  WireSettings wire;
  wire.rate = given(way, given("down")) / 8;
  wire.chances = ChancesOf(given.Text(way + "Capacity"), wire.rate);
  wire.delay = given("rtt") * 500;
  wire.jitter = given("jitter") * 1000;
  wire.jitter_at = kBegin + given.Time("jitterAt", -1e6);
  wire.loss = given("loss") / 100;
  wire.reordered = given("reordered") / 100;
  wire.late = given("late") * 1000;
  wire.calm_at = kBegin + given.Time("calmAt", 1e6);
  wire.loss_at = kBegin + given.Time("lossAt", 1e6);
  wire.loss_then = given("lossThen") / 100;
  wire.burst = given("burst", 1);
  wire.queue = given("queue", 50) * 1000;
  wire.bucket = given("police") * 1000;
  wire.reroute_at = kBegin + given.Time("rerouteAt", 1e6);
  wire.longer = given("longer") * 500;
  std::istringstream steps(given.Text("steps"));
  int64_t until = 0;
  for (std::string step; getline(steps, step, ',');) {
    wire.steps.emplace_back(until += stol(step) * 1000, stod(step.substr(step.find(':') + 1)));
  }
  return wire;
}

double Quantile(std::vector<double> values, double share) {
  std::sort(values.begin(), values.end());
  return values.empty() ? 1e9 : values[static_cast<size_t>(static_cast<double>(values.size()) * share)];
}

void Trace(int64_t now, const Pair& pair, double arrived, double others) {
  const arctic::line::View view = pair.Outgoing();
  const arctic::line::Allowance& allowed = pair.ends[0].association->allowance();
  fprintf(stderr, "%6.2f s  arrived %6.2f  others %6.2f  rate %6.2f  allowed %6.2f  window %5lu kB  base %3u  queue %3u  ",
          static_cast<double>(now - kBegin) / kSecond, arrived, others, static_cast<double>(view.bytes_per_second) * 8 / 1e6,
          allowed.rate * 8, allowed.window / 1000, view.base_rtt_us / 1000, view.queue_us / 1000);
  fprintf(stderr, "own %5.2f %%  lost %5lu  flags %d\n", view.own_loss_ppm / 1e4, pair.ends[0].association->totals().missing,
          view.flags);
}

void Run(const Words& given) {
  const auto seed = static_cast<uint64_t>(given("seed", 1));
  const WireSettings down = WireOf(given, "down"), up = WireOf(given, "up");
  Wire there(down, seed), back(up, seed + 1);
  // The other agents' own way back, as from sites with a mobile line.
  WireSettings restless = up;
  restless.jitter = given("othersJitter") * 1000;
  Wire others_back(restless, seed + 2);
  int64_t now = 0;
  std::deque<Pair> pairs;
  std::deque<Cubic> cubics;
  for (int agent = 0; agent < given("agents", 1); agent += 1) {
    Wire* way_back = agent > 0 && restless.jitter > 0 ? &others_back : &back;
    pairs.emplace_back(&now, &there, way_back, static_cast<int64_t>(given("rtt") * 1000), seed * 77'777 + agent * 3000);
    pairs.back().stall_us = static_cast<uint64_t>(given("stall") * 1000);
  }
  for (int cubic = 0; cubic < given("cubics"); cubic += 1) cubics.emplace_back(&now, &there, &back);
  for (int cubic = 0; cubic < given("uploads"); cubic += 1) cubics.emplace_back(&now, &back, &there);
  const auto flows = static_cast<int>(given("flows", 1)), ups = static_cast<int>(given("ups"));
  // The way is kcp, tcp, or bbr without Arctic. Flows over TCP move to KCP at `kcpAt`.
  const bool trimmed = given.Text("way") == "tcp", direct = trimmed || given.Text("way") == "bbr";
  std::deque<Bbr> bbrs[2];
  for (int flow = 0; direct && flow < flows; flow += 1) bbrs[0].emplace_back(&now, &there, &back);
  for (int flow = 0; direct && flow < ups; flow += 1) bbrs[1].emplace_back(&now, &back, &there);
  Links links[2] = {{pairs[0].ends[0].ledger, &bbrs[0]}, {pairs[0].ends[1].ledger, &bbrs[1]}};
  const auto of_cubics = [&, downloads = static_cast<size_t>(given("cubics"))] {
    uint64_t sum = 0;
    for (size_t cubic = 0; cubic < downloads; cubic += 1) sum += cubics[cubic].received;
    return static_cast<double>(sum);
  };
  const int64_t from = kBegin + given.Time("from"), end = kBegin + given.Time("seconds", 15);
  const int64_t cubics_from = kBegin + given.Time("cubicsFrom"), cubics_until = kBegin + given.Time("cubicsUntil", 1e6);
  const int64_t begin = kBegin + given.Time("begin"), apart = given.Time("apart"), trace = given.Time("trace") / 1000;
  const int64_t rest_from = kBegin + given.Time("restFrom"), rest_until = kBegin + given.Time("restUntil");
  const int64_t kcp_from = direct ? kBegin + given.Time("kcpAt", 1e6) : begin;
  const int64_t calls_from = std::max(from, kBegin + given.Time("callsFrom", 3));
  const int64_t searches_until = kBegin + given.Time("searchesUntil", 1e6);
  std::vector<double> calls;
  double called = 0, others_before = 0, traced = 0, others_traced = 0;
  for (; now < end; now += kStepUs) {
    there.Deliver(now);
    back.Deliver(now);
    others_back.Deliver(now);
    const bool sending = now > kBegin && (now < rest_from || now >= rest_until);
    for (size_t agent = 0; agent < pairs.size(); agent += 1) {
      Pair& pair = pairs[agent];
      if (now == kcp_from + static_cast<int64_t>(agent) * apart) pair.AddFlows(flows, ups);
      if (now == from) pair.ends[0].received = pair.ends[1].received = pair.ends[0].wire = pair.ends[1].wire = 0;
      pair.SetSending(sending);
      pair.typing = now >= std::max(calls_from, kcp_from) && agent == 0;
      pair.Step();
    }
    for (Cubic& cubic : cubics) {
      if (now >= cubics_from && now < cubics_until) cubic.Step();
    }
    for (int way : {0, 1}) {
      Pair::End* ends = pairs[0].ends;
      for (Bbr& bbr : bbrs[way]) {
        bbr.sending = sending && now >= begin && now < kcp_from;
        bbr.replaced = trimmed;
        if (now == searches_until) bbr.EndSearch();
        bbr.Step();
        ends[way].wire += std::exchange(bbr.wire, 0);
        ends[1 - way].received += std::exchange(bbr.received, 0);
      }
      if (trimmed) links[way].Step(now + ends[way].clock);
    }
    if (now == from) others_before = of_cubics();
    if (now >= calls_from && now < end - kSecond * 2 && now % 20'000 == 0) {
      called += 1;
      there.Send(now, 188, [&, at = now] { back.Send(now, 188, [&, at] { calls.push_back(static_cast<double>(now - at)); }); });
    }
    if (trace > 0 && now >= kBegin && now % trace == 0) {
      const auto arrived = static_cast<double>(pairs[0].ends[1].received), period = static_cast<double>(trace);
      fprintf(stderr, "line %6.2f  ", down.Capacity(now - trace, now) * 8 / period);
      Trace(now, pairs[0], (arrived - traced) * 8 / period, (of_cubics() - others_traced) * 8 / period);
      traced = arrived;
      others_traced = of_cubics();
    }
  }
  const auto megabits = [&](auto bytes) { return static_cast<double>(bytes) * 8 / static_cast<double>(end - from); };
  Pair& first = pairs[0];
  printf("{\"rates\":[");
  for (const Pair& pair : pairs) printf("%s%.3f", &pair == &first ? "" : ",", megabits(pair.ends[1].received));
  printf("],\"back\":%.3f,\"capacity\":%.3f,\"others\":%.3f,\"sent\":%.3f,", megabits(first.ends[0].received),
         megabits(down.Capacity(from, end)), megabits(of_cubics() - others_before), megabits(first.ends[0].wire));
  const bool dead = first.ends[0].association->dead() || first.ends[1].association->dead();
  printf("\"dead\":%s,\"callMedian\":%.1f,", dead ? "true" : "false", Quantile(calls, 0.5) / 1000);
  printf("\"call\":%.1f,\"callLoss\":%.2f,\"terminal\":%.1f,", Quantile(calls, 0.95) / 1000,
         100 - 100 * static_cast<double>(calls.size()) / std::max(called, 1.0), Quantile(first.echoes, 0.5) / 1000);
  const auto exchanges = static_cast<double>(std::max<size_t>(first.echoes.size(), 1));
  printf("\"bytesPerExchange\":%.1f,", static_cast<double>(first.ends[0].wire + first.ends[1].wire) / exchanges);
  const arctic::line::View view = first.Outgoing();
  printf("\"model\":{\"rate\":%.3f,\"rtt\":%.1f,\"loss\":%.2f}}\n", static_cast<double>(view.bytes_per_second) * 8 / 1e6,
         view.base_rtt_us / 1e3, view.own_loss_ppm / 1e4);
  fflush(stdout);
}

}  // namespace
}  // namespace simulation

int main() {
  for (std::string line; getline(std::cin, line);) simulation::Run(simulation::Words(line));
}
