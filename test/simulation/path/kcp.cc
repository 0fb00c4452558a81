// An entry's path::Kcp and one busy flow's path::Placement under a virtual clock. UDP is disturbed, and TCP always works.
// Usage: kcp SCENE SEED. Prints its findings as JSON, times in milliseconds.
#include <cstdio>
#include <cstdlib>
#include <random>
#include <string>

#include "../../../src/native/path/state.h"

using namespace arctic::path;

namespace {

constexpr int64_t kTick = 10 * 1000, kStart = 100 * kSecond, kEnd = kStart + 1800 * kSecond;
// As in src/native/kcp: the silence that ends an association, and its longest wait for a retransmission.
constexpr int64_t kSilence = 10 * kSecond, kLongestTimeout = 2 * kSecond;

struct Association {
  bool open = false;
  // A NAT knows it, and its address is the peer's.
  int era = 0;
  int64_t since = 0, send_at = 0, timeout = 0, answer_at = 0;
};

struct World {
  std::string scene;
  std::mt19937_64 random;
  Kcp state{};
  Placement placement{};
  Association association{};
  int64_t now = kStart, rtt = 0, fault_at = kStart, fault_until = kStart, next_fault = kStart + 70 * kSecond;
  int era = 0, hellos = 0;
  int64_t dialed_at = kStart, hello_at = kStart, welcome_at = 0;
  bool on_kcp = false;
  int64_t joined_at = kStart, moved_at = kStart;
  int64_t longest_pause = 0, longest_away = 0, shortest_gap_down = INT64_MAX, longest_gap_up = 0;
  int faults = 0, left = 0;

  int64_t Between(int64_t least, int64_t most) {
    return least + static_cast<int64_t>(random() % static_cast<uint64_t>(most - least));
  }
  // Only an answer counts, so this stands for loss in either direction. A throttle passes one datagram in five.
  bool Passes() { return now >= fault_until || (scene == "throttle" && random() % 5 == 0); }

  void Disturb() {
    if (now < next_fault) return;
    faults += 1;
    fault_at = now;
    const bool flaps = scene == "flaps";
    const int64_t longest = scene == "blips" ? kSecond / 2 : flaps ? 4 * kSecond : 60 * kSecond;
    fault_until = now + (scene == "moves" ? 0 : Between(longest / 100, longest));
    if (scene == "moves") era += 1;
    next_fault = fault_until + (flaps ? Between(kSecond, 5 * kSecond) : Between(80 * kSecond, 100 * kSecond));
  }

  void Dial() {
    if (welcome_at != 0 && now >= welcome_at) {
      association = {true, era};
      welcome_at = 0;
    } else if (now >= hello_at) {
      state.OnFailingFor(now - dialed_at);
      hello_at = now + Kcp::HelloWait(++hellos);
      if (welcome_at == 0 && Passes()) welcome_at = now + rtt;
    }
  }

  int64_t Unanswered() const { return association.since == 0 ? 0 : now - association.since; }

  void Send() {
    Association& one = association;
    if (one.answer_at != 0 && now >= one.answer_at) {
      one = {true, one.era};
      if (on_kcp) moved_at = now;
    }
    if (Unanswered() > kSilence) {
      one = {};
      state.Restart();
      dialed_at = hello_at = now;
      hellos = 0;
    } else if (one.answer_at == 0 && now >= one.send_at) {
      one.timeout = one.since == 0 ? rtt + 2 * kTick : std::min(2 * one.timeout, kLongestTimeout);
      if (one.since == 0) one.since = now;
      one.send_at = now + one.timeout;
      // A busy flow has many datagrams under way.
      for (int count = on_kcp ? 32 : 1; count > 0; count -= 1) {
        if (one.era == era && Passes()) one.answer_at = now + rtt;
      }
    }
  }

  void Beat() {
    if (association.open) state.OnUnansweredFor(Unanswered());
    const bool up = state.phase() == Phase::kUp;
    if (placement.Moves({on_kcp, !on_kcp && up, true, now - joined_at, now - moved_at}) || (on_kcp && !up)) {
      left += on_kcp ? 1 : 0;
      on_kcp = !on_kcp;
      joined_at = now;
    }
    if (!on_kcp) longest_away = std::max(longest_away, now - fault_until);
    if (state.phase() == Phase::kDown) shortest_gap_down = std::min(shortest_gap_down, fault_until - fault_at);
    if (state.phase() != Phase::kDown && now < fault_until) longest_gap_up = std::max(longest_gap_up, now - fault_at);
  }

  void Run() {
    rtt = Between(1, 30) * kTick;
    for (; now < kEnd; now += kTick) {
      Disturb();
      association.open ? Send() : Dial();
      if (now % kBeatUs == 0) Beat();
      longest_pause = std::max(longest_pause, now - moved_at);
      if (!on_kcp) moved_at = now;
    }
  }
};

}  // namespace

int main(int count, char** words) {
  if (count != 3) return 2;
  World world{words[1], std::mt19937_64(strtoull(words[2], nullptr, 10))};
  world.Run();
  const auto ms = [](int64_t us) { return static_cast<long>(us / 1000); };
  printf(R"({"rtt":%ld,"faults":%d,"left":%d,"pause":%ld,"away":%ld,"shortestGapDown":%ld,"longestGapUp":%ld})", ms(world.rtt),
         world.faults, world.left, ms(world.longest_pause), ms(world.longest_away), ms(world.shortest_gap_down),
         ms(world.longest_gap_up));
}
