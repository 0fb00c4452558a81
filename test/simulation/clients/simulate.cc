// Clients on one full line under a virtual clock. Its senders are two real KCP associations, and the tunnel's gauge and shaper.
// Input: the line's Mbit/s and round trip in ms, then for each flow its client, class, sender, and first and last second.
// Senders 0 and 1 are KCP, and 2 is the tunnel. The first flow's client also types, in the normal class.
// Prints what has arrived in the last seconds.
#include <stdio.h>

#include <functional>

#include "../../fuzz/kcp/solo.h"
#include "../../../src/native/tunnel/gauge.h"

using namespace arctic;

namespace {

constexpr int64_t kStartUs = 1'000'000'000, kCountFromUs = kStartUs + 10'000'000, kEndUs = kCountFromUs + 6'000'000;
constexpr int64_t kStepUs = 1000, kQueueUs = 300'000, kTypeEveryUs = 100'000;
constexpr size_t kHeaders = 28, kTunnel = 2;

int64_t now = kStartUs;
uint8_t scratch[16384];

// One direction: a queue, then a delay.
struct Wire {
  double rate = 0, free_at = 0;
  int64_t delay = 0;
  std::deque<std::pair<int64_t, std::function<void()>>> packets;

  void Send(size_t length, std::function<void()> arrive) {
    if (free_at > static_cast<double>(now + kQueueUs)) return;
    free_at = std::max(free_at, static_cast<double>(now)) + static_cast<double>(length + kHeaders) / rate;
    packets.emplace_back(static_cast<int64_t>(free_at) + delay, std::move(arrive));
  }
  void Deliver() {
    for (; !packets.empty() && packets.front().first <= now; packets.pop_front()) packets.front().second();
  }
} there, back;

struct Flow {
  line::Client client = 0;
  size_t sender = 0;
  int64_t from = 0, until = 0;
  kcp::Stream* stream = nullptr;
  double due = 0;
  uint64_t arrived = 0;

  bool sends() const { return now >= kStartUs + from * 1'000'000 && now < kStartUs + until * 1'000'000; }
  void Count(size_t bytes) { arrived += now >= kCountFromUs ? bytes : 0; }
};

class Kcp {
 public:
  explicit Kcp(const std::shared_ptr<line::Ledger>& ledger)
      : near_(true, {1}, {2}, 7, now, 2 * there.delay, SettingsOf(ledger)), far_(false, {2}, {1}, 7, now, 2 * there.delay, {}) {}

  void Write(Flow* flow, size_t bytes) {
    const bool opens = flow->stream == nullptr;
    if (opens) {
      flow->stream = near_.Open();
      flow->stream->owner = flow;
      flows_[flow->stream->conversation] = flow;
    }
    if (near_.Writable(flow->stream)) near_.Write(flow->stream, scratch, bytes);
    // As at an exit, where a conversation may have a turn before its client is known.
    if (opens) near_.SetClient(flow->stream, flow->client);
  }
  void Step() {
    for (kcp::Stream* stream : std::exchange(far_.readable, {})) {
      stream->told_readable = false;
      while (const size_t got = far_.Peek(stream, scratch, sizeof scratch)) {
        far_.Consume(stream, got, now);
        flows_[stream->conversation]->Count(got);
      }
    }
    Send(&near_, &there, &far_);
    Send(&far_, &back, &near_);
  }

 private:
  static kcp::Settings SettingsOf(const std::shared_ptr<line::Ledger>& ledger) {
    kcp::Settings settings;
    settings.ledger = ledger;
    return settings;
  }
  void Send(kcp::Solo* from, Wire* wire, kcp::Solo* to) {
    batch_.Clear();
    from->Send(now, &batch_);
    const uint8_t* at = batch_.bytes();
    for (size_t index = 0; index < batch_.count(); at += batch_.length(index++)) {
      std::vector<uint8_t> bytes(at, at + batch_.length(index));
      wire->Send(batch_.length(index), [to, bytes]() mutable { to->Receive(bytes.data(), bytes.size(), now); });
    }
  }

  kcp::Solo near_, far_;
  kcp::Batch batch_;
  std::map<uint32_t, Flow*> flows_;
};

// Its flows offer the line's whole rate each, whatever is lost.
class Tunnel {
 public:
  Tunnel(const std::shared_ptr<line::Ledger>& ledger, std::vector<Flow>* flows) : gauge_(ledger), flows_(*flows) {}

  void Offer(Flow* flow) {
    tunnel::Label label{static_cast<uint32_t>(flow - flows_.data()), true};
    label.client = flow->client;
    gauge_.Notice(now, tunnel::Traffic::kBulk);
    for (flow->due += there.rate * kStepUs; flow->due >= kPayload; flow->due -= kPayload) {
      shaper_.Push({std::vector<uint8_t>(kPayload), false, 0, label}, now * 1000);
    }
  }
  void Step() {
    const std::optional<tunnel::Pace> pace = gauge_.Allow(now, sent_, kHeaders, gauge_.Weigh(now, shaper_.claims()));
    shaper_.SetPace(pace.value_or(tunnel::Pace{there.rate * 1e6, there.rate * 1e6}));
    while (const auto packet = shaper_.Pop(now * 1000)) {
      sent_ = {sent_.datagrams + 1, sent_.bytes + kDatagram};
      there.Send(kDatagram, [this, flow = packet->label.flow] {
        received_ = {received_.datagrams + 1, received_.bytes + kDatagram};
        flows_[flow].Count(kPayload);
      });
    }
    if (!gauge_.ProbeIsDue(now)) return;
    const uint64_t ticket = gauge_.Probe(now, sent_, kHeaders, pace ? std::optional(shaper_.TakeSlack()) : std::nullopt);
    there.Send(tunnel::kOverhead, [this, ticket] {
      const tunnel::Receipt receipt{ticket, received_, static_cast<uint32_t>(now), 0};
      back.Send(tunnel::kOverhead, [this, receipt] { gauge_.OnReceipt(now, receipt); });
    });
  }

 private:
  static constexpr size_t kPayload = 1200, kDatagram = kPayload + tunnel::kOverhead + tunnel::kRecordHeader;

  tunnel::Gauge gauge_;
  tunnel::Shaper shaper_{tunnel::Shaper::Holds::kBulk};
  tunnel::Count sent_, received_;
  std::vector<Flow>& flows_;
};

}  // namespace

int main() {
  if (scanf("%lf %ld", &there.rate, &there.delay) != 2) return 2;
  there.rate /= 8;
  there.delay *= 500;
  back = there;
  std::vector<Flow> flows;
  uint8_t host[4] = {}, of = 0;
  for (Flow flow; scanf("%hhu %hhu %zu %ld %ld", host, &of, &flow.sender, &flow.from, &flow.until) == 5;) {
    flow.client = line::ClientOf(host, sizeof host, static_cast<line::Class>(of));
    flows.push_back(flow);
  }
  const auto ledger = std::make_shared<line::Ledger>();
  Kcp associations[2] = {Kcp(ledger), Kcp(ledger)};
  Tunnel tunnel(ledger, &flows);
  Flow terminal{flows.at(0).client << 2 >> 2};
  uint64_t typed = 0, waited_us = 0;
  for (; now < kEndUs; now += kStepUs) {
    there.Deliver();
    back.Deliver();
    for (Flow& flow : flows) {
      if (flow.sends() && flow.sender == kTunnel) tunnel.Offer(&flow);
      if (flow.sends() && flow.sender != kTunnel) associations[flow.sender].Write(&flow, sizeof scratch);
    }
    if (now >= kCountFromUs && now % kTypeEveryUs == 0) {
      associations[0].Write(&terminal, 1);
      typed += 1;
    }
    for (Kcp& association : associations) association.Step();
    tunnel.Step();
    waited_us += (typed - terminal.arrived) * kStepUs;
  }
  printf("{\"keystrokeMs\":%f,\"mbit\":[", static_cast<double>(waited_us) / static_cast<double>(typed) / 1000);
  for (const Flow& flow : flows) {
    printf("%s%f", &flow == flows.data() ? "" : ",", static_cast<double>(flow.arrived) * 8 / (kEndUs - kCountFromUs));
  }
  puts("]}");
}
