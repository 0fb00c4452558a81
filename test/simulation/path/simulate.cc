// An entry's path::Tcp under a virtual clock. It has flows that keep sending, a kernel that retransmits, and a seeded line.
// Usage: simulate SCENE SEED. Prints its findings as JSON, times in milliseconds.
#include <cstdio>
#include <cstdlib>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "../../../src/native/path/state.h"

using namespace arctic::path;

namespace {

constexpr int64_t kTick = 10 * 1000, kStart = 100 * kSecond, kEnd = kStart + 600 * kSecond, kLongest = 30 * kSecond;

struct Link {
  bool open = true;
  // A NAT knows it, and its address is the peer's.
  int era = 0;
  int64_t since = 0, sent_at = 0, rto = 0, answer_at = 0, overdue = 0;
  int64_t moved_at = kStart;
  uint8_t strikes = 0;
};

struct Dial {
  int64_t begun_at, syn_at, done_at;
};

struct World {
  std::string scene;
  std::mt19937_64 random;
  Tcp state{}, rival{};
  int64_t now = kStart, rtt = 0, gap_until = 0, next_fault = kStart + 5 * kSecond, fault_at = 0, rival_sign = 0;
  int era = 0;
  double loss = 0;
  std::vector<Link> links{};
  std::vector<Dial> dials{};
  int64_t longest_pause = 0, shortest_gap_down = INT64_MAX, longest_gap_up = 0, shortest_gap_shown = INT64_MAX,
          longest_gap_hidden = 0;
  int closed = 0, given_up = 0, faults = 0, gone = 0;

  int64_t Between(int64_t least, int64_t most) {
    return least + static_cast<int64_t>(random() % static_cast<uint64_t>(most - least));
  }
  // A lost question and a lost answer look alike, so this stands for loss in either direction.
  bool Passes() { return now >= gap_until && static_cast<double>(random() % 1000) >= 1000 * loss; }

  void Disturb() {
    if (now < next_fault || scene == "slow") return;
    fault_at = now;
    faults += 1;
    const bool forgets = scene == "moves" && random() % 2 == 0;
    gap_until = now + (scene == "blips" ? Between(kTick, kBeatUs) : forgets ? 0 : Between(kSecond / 10, 60 * kSecond));
    if (scene == "moves") era += 1;
    next_fault = gap_until + Between(12 * kSecond, 30 * kSecond);
  }

  void Send(Link& link) {
    if (link.answer_at != 0 && now >= link.answer_at) {
      state.OnHeard(now);
      state.OnProven(now);
      state.moved.Note(now);
      longest_pause = std::max(longest_pause, now - std::max(link.moved_at, gap_until));
      link.moved_at = now;
      link.since = link.answer_at = 0;
    }
    if (link.answer_at != 0 || (link.since != 0 && now < link.sent_at + link.rto)) return;
    link.rto = link.since == 0 ? rtt + kSecond / 5 : std::min(2 * link.rto, 10 * kSecond);
    if (link.since == 0) link.since = now;
    link.sent_at = now;
    if (link.era == era && Passes()) link.answer_at = now + rtt;
  }

  void Connect() {
    for (auto dial = dials.begin(); dial != dials.end();) {
      if (dial->done_at == 0 && now >= dial->syn_at) {
        dial->syn_at += now - dial->begun_at + kSecond;
        if (Passes()) dial->done_at = now + 2 * rtt;
      }
      const bool made = dial->done_at != 0 && now >= dial->done_at, failed = now - dial->begun_at >= 5 * kSecond;
      if (made) {
        state.OnLinked(now, dial->begun_at);
        state.OnMade(now, dial->begun_at, true);
        for (Link& link : links) {
          if (!link.open) link = {true, era, 0, 0, 0, 0, 0, link.moved_at, link.strikes};
        }
      } else if (failed) {
        state.OnFailed(now, dial->begun_at, Cause::kSilent);
      }
      dial = made || failed ? dials.erase(dial) : dial + 1;
    }
  }

  void Close(Link& link) {
    closed += link.open ? 1 : 0;
    link.open = false;
  }

  void Beat() {
    for (Link& link : links) {
      if (!link.open) state.awaited.Note(now);
      if (!link.open) continue;
      const int64_t overdue = std::exchange(link.overdue, 0);
      if (now - link.since < overdue) state.OnRecovered(now, overdue);
      if (now - link.since < kOutageUs) continue;
      const Silence silence{Silence::Load::kResumable, true, false, false, link.since, rtt, link.sent_at, link.strikes};
      const Verdict verdict = state.Judge(silence, now, kLongest);
      if (verdict == Verdict::kWait) link.overdue = now - link.since;
      if (verdict == Verdict::kOutage) std::for_each(links.begin(), links.end(), [this](Link& one) { Close(one); });
      if (verdict != Verdict::kWait) Close(link);
      if (verdict == Verdict::kStrike && ++link.strikes > kMostStrikes) given_up += 1;
    }
    for (Link& link : links) {
      if (now - link.moved_at < kBeatUs) link.strikes = std::min(link.strikes, kDoublingStrikes);
    }
    if (state.Hurried(now) && state.DialDue(now)) dials.push_back({now, now, 0});
    // The other exit lies behind the same line.
    if (now >= gap_until) rival.OnProven(now);
    const bool waits = !links[0].open && state.phase() != Phase::kUp;
    if (waits && rival.WorksSince(links[0].moved_at + kOutageUs, &rival_sign)) given_up += 1;
    if (state.GoneAt(now) != 0) gone += 1;
    const bool shown_down = state.Find(now, 0).phase == Phase::kDown;
    if (shown_down) shortest_gap_shown = std::min(shortest_gap_shown, gap_until - fault_at);
    if (!shown_down && now < gap_until) longest_gap_hidden = std::max(longest_gap_hidden, now - fault_at);
    if (state.phase() == Phase::kDown) shortest_gap_down = std::min(shortest_gap_down, gap_until - fault_at);
    if (state.phase() != Phase::kDown && now < gap_until) longest_gap_up = std::max(longest_gap_up, now - fault_at);
  }

  void Run() {
    rtt = Between(1, 30) * kTick;
    if (scene == "slow") loss = static_cast<double>(Between(30, 55)) / 100;
    links.resize(static_cast<size_t>(scene == "slow" ? Between(100, 300) : Between(1, 8)));
    state.OnMade(now, now, true);
    for (; now < kEnd; now += kTick) {
      Disturb();
      Connect();
      for (Link& link : links) {
        if (link.open) Send(link);
      }
      // During an outage a firewall may refuse dials, and a portal may accept them.
      if (now < gap_until && !dials.empty()) random() % 2 == 0 ? state.OnRefused(now, false) : state.OnConnected(now);
      if (now % kBeatUs == 0) Beat();
    }
  }
};

}  // namespace

int main(int count, char** words) {
  if (count != 3) return 2;
  World world{words[1], std::mt19937_64(strtoull(words[2], nullptr, 10))};
  world.Run();
  const auto ms = [](int64_t us) { return static_cast<long>(us / 1000); };
  printf(
      R"({"rtt":%ld,"links":%zu,"faults":%d,"closed":%d,"givenUp":%d,"gone":%d,"pause":%ld,"shortestGapDown":%ld,"longestGapUp":%ld,)"
      R"("shortestGapShown":%ld,"longestGapHidden":%ld})",
      ms(world.rtt), world.links.size(), world.faults, world.closed, world.given_up, world.gone, ms(world.longest_pause),
      ms(world.shortest_gap_down), ms(world.longest_gap_up), ms(world.shortest_gap_shown), ms(world.longest_gap_hidden));
}
