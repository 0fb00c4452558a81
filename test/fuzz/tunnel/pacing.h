// The shaper, the gauge and the labels of flows, driven by an input and held to their promises.
#pragma once

#include <cmath>
#include <map>

#include "../../../src/native/base/byte_order.h"
#include "states.h"

namespace arctic::tunnel {

// No flow is reordered, every packet leaves or is counted as dropped, and the rate holds. A packet that need not wait does not.
// A flow without a backlog waits for no more than its own length of each other flow.
inline void Shaping(const uint8_t* bytes, size_t length) {
  if (length < 3) return;
  constexpr size_t kFlows = 16, kLargest = 9000;
  const double rate = 1 + Load16(bytes) * 2500.0;
  const bool holds_all = (bytes[2] & 1) == 0;
  Shaper shaper(holds_all ? Shaper::Holds::kAll : Shaper::Holds::kBulk);
  shaper.SetPace({rate, rate, (bytes[2] >> 1) * uint64_t{5'000'000}, 0});
  const uint64_t start = 1'000'000'000;
  uint64_t now = start;
  struct Seen {
    uint32_t pushed = 0, left = 0;
    // While its only packet waits: that packet's length, and the bytes that have left before it.
    size_t lone = 0, passed_by = 0;
  } flows[kFlows];
  size_t pushed = 0, left = 0, dropped = 0, held_bytes = 0;
  const auto leave = [&] {
    while (const auto packet = shaper.Pop(now)) {
      Seen& flow = flows[packet->label.flow];
      const uint32_t number = Load32(packet->bytes.data());
      Require(number > flow.left, "a flow keeps its order");
      if (holds_all && flow.lone != 0 && number == flow.pushed)
        Require(flow.passed_by <= (kFlows - 1) * (flow.lone + kLargest), "a flow without a backlog passes the backlogs");
      flow.left = number;
      left += 1;
      if (holds_all) held_bytes += packet->bytes.size();
      for (Seen& other : flows) other.passed_by += packet->bytes.size();
    }
    dropped += shaper.TakeDropped();
    const double allowed = std::max(3000.0, rate * 0.05) + rate * static_cast<double>(now - start) / 1e9;
    Require(static_cast<double>(held_bytes) <= allowed + kLargest + 1, "no more than the rate allows");
    Require(shaper.flows() <= kFlows && (shaper.flows() == 0) == shaper.empty(), "only backlogs are remembered");
  };
  for (size_t i = 3; i + 4 <= length; i += 4) {
    const size_t size = 4 + Load16(bytes + i) % (kLargest - 3);
    const Label label{static_cast<uint32_t>(bytes[i + 2] % kFlows), (bytes[i + 2] & 0xc0) != 0};
    now += bytes[i + 3] * bytes[i + 3] * uint64_t{500};
    Seen& flow = flows[label.flow];
    flow.lone = flow.left == flow.pushed ? size : 0;
    flow.passed_by = 0;
    Shaper::Queued packet{std::vector<uint8_t>(size), false, 0, label};
    Store32(packet.bytes.data(), ++flow.pushed);
    shaper.Push(std::move(packet), now);
    pushed += 1;
    leave();
    Require(holds_all || label.bulk || flow.left == flow.pushed, "a sparse flow is neither held nor dropped");
  }
  while (!shaper.empty()) {
    const size_t before = left;
    now += shaper.Wait() + 1'000;
    leave();
    Require(left > before, "a packet leaves when it may");
  }
  Require(left + dropped == pushed, "every packet has left or is counted");
}

// The line to "peer" as another sender has found it: full at 20 Mbit/s, with a round trip of 30 ms.
inline std::shared_ptr<line::Atlas> SlowLine(int64_t now_us) {
  auto atlas = std::make_shared<line::Atlas>();
  line::Share other(atlas->Of("peer"));
  line::Feedback feedback;
  feedback.delivered = 12'500;
  feedback.packets = 9;
  feedback.backlogged = true;
  for (int64_t ago = 500'000; ago > 0; ago -= 5'000) {
    feedback.rtt_us = ago > 400'000 ? 30'000 : 46'000;
    other.Report(now_us - ago, feedback);
  }
  Require(other.Ask(now_us, 1).binding, "the model has found the limit");
  return atlas;
}

// Whatever the receipts say, the pace is a rate at which packets move. Silence ends the holding, and rest ends the probes.
inline void Gauging(const uint8_t* bytes, size_t length) {
  int64_t now = 1'000'000'000;
  Gauge gauge(SlowLine(now)->Of("peer"));
  Count sent;
  uint64_t newest = 0;
  int64_t probed_at = 0;
  std::map<uint64_t, Count> probes;
  LossTotals totals;
  LossReport report;
  const auto tend = [&](Traffic traffic, std::optional<bool> slack) {
    gauge.Notice(now, traffic);
    const std::optional<Pace> pace = gauge.Allow(now, sent, 28, 1);
    if (pace) Require(pace->rate >= 8'000 && pace->rate <= pace->usual && pace->usual < 62.5e6, "a pace between its bounds");
    if (const auto protection = gauge.Protect(now))
      Require(protection->Rows(1) >= 1 && protection->Rows(kMostData) <= 17, "parity between its bounds");
    if (gauge.ProbeIsDue(now)) {
      Require(now - probed_at >= 10'000, "probes are 10 ms apart");
      probed_at = now;
      newest = gauge.Probe(now, sent, 28, slack);
      probes[newest] = sent;
      sent = {sent.datagrams + 1, sent.bytes + 40, sent.loads};
    }
    Require(gauge.DueAt(now) > now, "the thread may sleep");
    return pace.has_value();
  };
  for (size_t i = 0; i + 4 <= length; i += 4) {
    const uint8_t* step = bytes + i;
    now += step[1] * step[1] * 8;
    Receipt receipt;
    switch (step[0] % 4) {
      case 0:
      case 1:
        sent = {sent.datagrams + step[2], sent.bytes + step[2] * 1400u, sent.loads + step[2]};
        tend(step[3] % 4 == 0 ? Traffic::kSparse : Traffic::kBulk, step[3] < 128 ? std::optional(step[3] < 32) : std::nullopt);
        break;
      case 2:
        // Nearly true.
        receipt = {newest - step[2] % 8, probes[newest - step[2] % 8], static_cast<uint32_t>(now), step[3] * 10u};
        receipt.received.datagrams -= step[0] / 4;
        report = {static_cast<uint32_t>(receipt.received.loads) - report.missing - step[0] / 32, report.repaired + step[0] / 64,
                  static_cast<uint32_t>(receipt.received.datagrams), report.runs + step[0] / 128, report.missing + step[0] / 32};
        receipt.report = report;
        gauge.OnReceipt(now, receipt, &totals);
        break;
      default:
        if (!ReadReceipt(step + 4, length - i - 4, &receipt)) break;
        if (step[2] != 0) receipt.ticket = newest - step[2] % 8;
        gauge.OnReceipt(now, receipt, &totals);
    }
  }
  for (const int64_t end = now + 3'100'000; now < end; now += 50'000) tend(Traffic::kBulk, false);
  Require(!tend(Traffic::kBulk, false), "without receipts nothing is held back");
  now += 1'000'000;
  Require(!tend(Traffic::kNone, std::nullopt) && gauge.DueAt(now) == Gauge::kNever, "an idle tunnel has no timer");
}

// Beside any packet, sent as fast as one likes, a video call is never bulk, and its fragments belong to it.
inline void Labelling(const uint8_t* bytes, size_t length) {
  Packet other;
  if (!ParsePacket(bytes, length, &other)) return;
  const auto flows = std::make_unique<Flows>();
  uint8_t call[1200] = {0x45, 0, 1200 >> 8, 1200 & 255, 0,  7, 0, 0, 64,   kUdp, 0,    0,
                        10,   0, 0,         1,          10, 0, 0, 2, 0x13, 0xc4, 0x13, 0xc4};
  uint64_t now = 1'000'000'000;
  const auto note = [&](uint16_t fragment) {
    Write16(call + 6, fragment);
    Packet packet;
    Require(ParsePacket(call, sizeof call, &packet), "packet");
    return flows->Note(1, packet, call, sizeof call, now);
  };
  const uint32_t flow = note(0).flow;
  Require(note(0x2000).flow == flow && note(150).flow == flow, "fragments belong to their flow");
  const uint32_t others = flows->Note(1, other, bytes, length, now).flow;
  // 3.2 Mbit/s, and a key frame of 120 kB.
  for (int i = 0; i < 400 && others != flow; ++i) {
    now += i < 100 ? 0 : 3'000'000;
    for (int n = 0; n < 8; ++n) flows->Note(1, other, bytes, length, now);
    Require(!note(0).bulk, "a call is not bulk");
  }
  now += 3'000'000'000;
  for (int i = 0; i < 1000; ++i, now += 1'000'000) note(0);
  Require(note(0).bulk, "10 Mbit/s are bulk");
  for (int i = 0; i < 400; ++i, now += 10'000'000) Require(note(0).bulk, "a flow that is held back stays bulk");
  now += 3'000'000'000;
  Require(!note(0).bulk, "it is sparse after a rest");
}

}  // namespace arctic::tunnel
