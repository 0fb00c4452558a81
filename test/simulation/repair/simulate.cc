// A call, a video stream and a download through the tunnel, beside other users of the line, under a virtual clock.
// The input is pairs of a name and a number, as repair.test.ts describes them. Prints the figures from the tenth second on.
#include <stdio.h>

#include <list>
#include <string>

#include "../line/bbr.h"
#include "../line/cubic.h"
#include "tunnel.h"

using namespace simulation;

namespace {

constexpr int64_t kStartUs = 1'000'000'000, kFromUs = kStartUs + 10'000'000, kStepUs = 500, kPlayoutUs = 60'000;
// A full packet in the tunnel, and its part of the payload of a direct one.
constexpr size_t kTunnelPacket = 1436;
constexpr double kTunnelPayload = (kTunnelPacket - 52) / 1448.0;
constexpr double kPauseEveryMs = 5000;

using Scene = std::map<std::string, double>;

WireSettings LineOf(const Scene& scene) {
  WireSettings settings;
  settings.rate = scene.at("mbit") / 8;
  settings.delay = scene.at("rtt") * 500;
  settings.jitter = scene.at("jitterMs") * 1000;
  settings.loss = scene.at("loss") / 100;
  settings.burst = scene.at("burst");
  settings.queue = scene.at("queueMs") * 1000;
  settings.bucket = scene.at("bucketKb") * 1000;
  settings.reordered = scene.at("reordered") / 100;
  settings.late = 20'000;
  return settings;
}

// The delays of a flow with a fixed rate.
struct Listener {
  double sent = 0;
  std::vector<int64_t> delays;

  int64_t Median() {
    std::sort(delays.begin(), delays.end());
    return delays.empty() ? 0 : delays[delays.size() / 2];
  }
  double LostOrLatePercent() {
    const int64_t deadline = Median() + kPlayoutUs;
    const auto heard = std::upper_bound(delays.begin(), delays.end(), deadline) - delays.begin();
    return sent > 0 ? 100 - 100 * static_cast<double>(heard) / sent : 0;
  }
};

}  // namespace

int main() {
  Scene scene;
  char name[32];
  for (double value; scanf("%31s %lf", name, &value) == 2;) scene[name] = value;
  const auto has = [&](const char* key) { return scene.at(key) != 0; };
  const auto seed = static_cast<uint64_t>(scene.at("seed"));
  const auto neighbours = static_cast<size_t>(scene.at("neighbours"));
  WireSettings settings = LineOf(scene), unmarked = settings;
  unmarked.delay += scene.at("foreignMs") * 1000;
  if (has("pauseMs")) {
    for (double ms = scene.at("pauseMs"); ms < kPauseEveryMs; ms += 1.5 / settings.rate)
      unmarked.chances.push_back(static_cast<int64_t>(ms));
  }
  Wire there(unmarked, seed), priority(settings, seed + 2000), back(settings, seed + 1000);
  int64_t now = kStartUs;
  Tunnel tunnel(&now, &there, &priority, &back, has("repair"));
  // The model of cubic takes a lost acknowledgement for a lost packet.
  settings.loss = settings.reordered = 0;
  // Without jitter, senders run in step, and their shares depend on their order.
  settings.jitter = 3000;
  std::mt19937_64 random(seed);
  std::deque<Wire> acks;
  for (size_t i = 0; i <= neighbours; ++i) acks.emplace_back(settings, random());
  Cubic cubic(&now, &there, &acks.back());
  Bbr bbr(&now, &there, &acks.back()), earlier(&now, &there, &acks.back());
  earlier.carry = [&](std::function<void()> arrive) { tunnel.Send(444, kTunnelPacket, std::move(arrive)); };
  if (!has("direct"))
    cubic.carry = bbr.carry = [&](std::function<void()> arrive) { tunnel.Send(443, kTunnelPacket, std::move(arrive)); };
  std::list<Cubic> others;
  for (size_t i = 0; i < neighbours; ++i) others.emplace_back(&now, &there, &acks[i]);
  std::vector<Cubic*> senders(has("download") && !has("bbr") ? 1 : 0, &cubic);
  for (Cubic& other : others) senders.push_back(&other);
  const auto real = [](auto value) { return static_cast<double>(value); };
  const auto downloaded = [&] { return real(cubic.received + bbr.received) * (has("direct") ? 1 : kTunnelPayload); };

  const int64_t until = kFromUs + static_cast<int64_t>(scene.at("seconds") * 1e6);
  Listener call, stream;
  const auto send = [&](Listener* listener, uint16_t port, size_t length) {
    const bool counts = now >= kFromUs && now < until - 1'000'000;
    listener->sent += counts;
    tunnel.Send(port, length, [&, listener, counts, at = now] {
      if (counts) listener->delays.push_back(now - at - static_cast<int64_t>(settings.delay));
    });
  };
  const auto frame_us = static_cast<int64_t>(scene.at("frameMs") * 1000);
  const bool is_finite = has("megabytes");
  for (; now < until && !(is_finite && downloaded() >= scene.at("megabytes") * 1e6); now += kStepUs) {
    if (now == kFromUs) {
      cubic.received = bbr.received = tunnel.wire_bytes = tunnel.load_bytes = 0;
      for (Cubic& other : others) other.received = 0;
    }
    for (Wire* wire : {&priority, &there, &back}) wire->Deliver(now);
    for (Wire& wire : acks) wire.Deliver(now);
    std::shuffle(senders.begin(), senders.end(), random);
    // Other traffic shows the line's loss before a video or a download of a given size begins.
    const bool warms_up = is_finite && now < kFromUs;
    if ((is_finite || has("frame")) && now % 4000 == 0 && now < kFromUs - 2'000'000) tunnel.Send(53, 188, [] {});
    for (Cubic* sender : senders)
      if (!warms_up) sender->Step();
    earlier.sending = has("known") && now > kStartUs + 3'000'000 && now < kStartUs + 7'000'000;
    if (now < kFromUs) earlier.Step();
    bbr.sending = has("download") && has("bbr");
    if (!warms_up) bbr.Step();
    if (has("call") && now % 20'000 == 0) send(&call, has("marked") ? Tunnel::kMarkedPort : 5004, 188);
    // Each frame leaves at once.
    const bool has_frame = now > kFromUs - 2'000'000 && now % frame_us == 0;
    for (int i = 0; has_frame && i < scene.at("frame"); ++i) send(&stream, 5006, 1228);
    if (has("parityBursts") && now > kFromUs && now % 2'000'000 == 0) tunnel.loses_parity = true;
    tunnel.Step();
  }

  uint64_t of_others = 0;
  for (const Cubic& other : others) of_others += other.received;
  const double span = real(now - kFromUs), sent = std::max(real(tunnel.totals.sent.load()), 1.0);
  printf("{\"mbit\":%f,\"othersMbit\":%f,\"callLoss\":%f,\"callDelayMs\":%f,\"streamLoss\":%f,", downloaded() * 8 / span,
         real(of_others) * 8 / span, call.LostOrLatePercent(), real(call.Median()) / 1000, stream.LostOrLatePercent());
  printf("\"cost\":%f,\"wrong\":%lu,\"reordered\":%lu,", real(tunnel.wire_bytes) / std::max(real(tunnel.load_bytes), 1.0) - 1,
         tunnel.wrong, tunnel.reordered);
  printf("\"lossBefore\":%f,\"repaired\":%f}\n", 100 * real(tunnel.totals.lost.load()) / sent,
         100 * real(tunnel.totals.repaired.load()) / sent);
}
