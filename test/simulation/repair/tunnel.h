// One direction of a tunnel under a virtual clock: the real labels, gauge, shaper, encoder and decoder, joined as the threads do.
// It keeps its own record of each packet, and counts those that arrive changed, twice or out of order.
#pragma once

#include <map>

#include "../../../src/native/base/byte_order.h"
#include "../../../src/native/tunnel/gauge.h"
#include "../../../src/native/tunnel/repair_decoder.h"
#include "../../../src/native/tunnel/repair_encoder.h"
#include "../line/wire.h"

namespace simulation {

using namespace arctic;
using namespace arctic::tunnel;

class Tunnel {
 public:
  // The packets of this port are marked EF.
  static constexpr uint16_t kMarkedPort = 5046;

  // `priority` takes the datagrams that are marked EF. Like many providers, the line then clears the outer DSCP.
  Tunnel(const int64_t* now, Wire* there, Wire* priority, Wire* back, bool repairs)
      : now_(*now), there_(*there), priority_(*priority), back_(*back), repairs_(repairs) {}

  void Send(uint16_t port, size_t length, std::function<void()> arrive) {
    std::vector<uint8_t> bytes = PacketOf(port, length, ++numbered_);
    Packet packet;
    ParsePacket(bytes.data(), length, &packet);
    const Label label = flows_.Note(1, packet, bytes.data(), length, Nanoseconds());
    on_the_way_[numbered_] = std::move(arrive);
    gauge_.Notice(now_, label.bulk ? Traffic::kBulk : Traffic::kSparse);
    if (holds_) return shaper_.Push({std::move(bytes), false, 0, label}, Nanoseconds());
    SendLoad(bytes, label);
  }

  void Step() {
    const std::optional<Pace> pace = gauge_.Allow(now_, sent_, kHeaders, gauge_.Weigh(now_, shaper_.claims()));
    holds_ = pace || !shaper_.empty();
    if (holds_) shaper_.Charge(uncharged_);
    uncharged_ = 0;
    Pace draining = shaper_.pace();
    draining.rate *= 1.1;
    if (holds_) shaper_.SetPace(pace.value_or(draining));
    while (const auto packet = shaper_.Pop(Nanoseconds())) SendLoad(packet->bytes, packet->label);
    protection_ = repairs_ ? gauge_.Protect(now_) : std::nullopt;
    if (protection_) encoder_.Protect(*protection_);
    if (!protection_) encoder_.Close();
    if (encoder_.DueAt() <= now_) SendParity();
    if (repairs_) gauge_.NoticeLoads(now_, sent_.loads);
    if (gauge_.ProbeIsDue(now_))
      Probe(gauge_.Probe(now_, sent_, kHeaders, pace ? std::optional(shaper_.TakeSlack()) : std::nullopt));
    decoder_.Expire(now_, &ready_);
    Deliver();
  }

  // The line loses all parity of the next group.
  bool loses_parity = false;
  // Bytes on the line in both directions, and those of the loads among them.
  uint64_t wire_bytes = 0, load_bytes = 0;
  // A marked packet that parity has restored may follow later ones, and does not count as reordered.
  uint64_t wrong = 0, reordered = 0;
  LossTotals totals;

 private:
  static constexpr size_t kHeaders = 28;
  static constexpr uint8_t kEf = 46;

  static std::vector<uint8_t> PacketOf(uint16_t port, size_t length, uint32_t number) {
    std::vector<uint8_t> bytes{0x45, 0, 0, 0, 0, 0, 0, 0, 64, kUdp, 0, 0, 10, 0, 0, 1, 10, 0, 0, 2};
    bytes.resize(length, static_cast<uint8_t>(number * 2654435761u >> 24));
    bytes[1] = port == kMarkedPort ? kEf << 2 : 0;
    Store16(&bytes[2], static_cast<uint16_t>(length));
    Store32(&bytes[20], port);
    Store32(&bytes[28], number);
    return bytes;
  }
  uint64_t Nanoseconds() const { return static_cast<uint64_t>(now_) * 1000; }

  void SendLoad(const std::vector<uint8_t>& packet, const Label& label) {
    std::vector<uint8_t> text{static_cast<uint8_t>(packet.size()), static_cast<uint8_t>(packet.size() >> 8), 0, 0};
    text.insert(text.end(), packet.begin(), packet.end());
    sent_.loads += 1;
    load_bytes += text.size() + kOverhead + kHeaders;
    const RepairEncoder::Load load{sent_.datagrams + 1, label.flow, 0, text.data(), text.size(), label.is_backlogged};
    Transmit(protection_ ? encoder_.Add(now_, 0, load) : GroupPlace{}, text, packet[1] >> 2);
    if (encoder_.DueAt() <= now_) SendParity();
  }
  void SendParity() {
    const ParityEncoder parity = encoder_.Parity(0);
    for (size_t row = 0; row < parity.parity(); ++row) {
      Transmit(*encoder_.PlaceOfParity(sent_.datagrams + 1, row), {parity.shard(row), parity.shard(row) + parity.length()},
               encoder_.ParityDscp());
      uncharged_ += parity.length() + kOverhead + kHeaders;
    }
    encoder_.Close();
    loses_parity = false;
  }
  void Transmit(GroupPlace place, const std::vector<uint8_t>& text, uint8_t dscp) {
    Carry(text.size(), dscp, loses_parity && place.kind == GroupPlace::kParity, [this, place, text](uint64_t counter) {
      const DatagramHeader header{Aead::kAegis128L, 0, 0, counter, 0, place};
      const RepairDecoder::Arrival arrival{header, text.data(), text.size(), 0};
      if (place.kind == GroupPlace::kNone) {
        decoder_.NoteUngrouped(arrival, window_, &ready_);
        ready_.push_back({text});
        report_.arrived += 1;
      } else if (decoder_.Take(now_, arrival, window_, true, &ready_) && place.kind == GroupPlace::kLoad) {
        report_.arrived += 1;
      }
      Deliver();
    });
  }
  void Probe(uint64_t ticket) {
    Carry(kTicketLength + (repairs_ ? kLoadsLength : 0), 0, false, [this, ticket](uint64_t counter) {
      decoder_.NoteUngrouped({{Aead::kAegis128L, kProbe, 0, counter}, nullptr, 0, 0}, window_, &ready_);
      Deliver();
      report_.CountGaps(window_, reported_, counter);
      reported_ = std::max(reported_, counter);
      const Receipt receipt{ticket, received_, static_cast<uint32_t>(now_), 0, repairs_ ? std::optional(report_) : std::nullopt};
      const size_t length = kHeaders + kOverhead + kReceiptLength + (repairs_ ? kReportLength : 0);
      wire_bytes += length;
      back_.Send(now_, length, [this, receipt] { gauge_.OnReceipt(now_, receipt, &totals); });
    });
  }
  template <typename Arrive>
  void Carry(size_t text, uint8_t dscp, bool is_lost, Arrive arrive) {
    sent_.bytes += text + kOverhead;
    wire_bytes += text + kOverhead + kHeaders;
    Wire& wire = dscp == kEf ? priority_ : there_;
    wire.Send(now_, text + kOverhead + kHeaders, [this, text, is_lost, arrive, counter = ++sent_.datagrams] {
      if (is_lost) return;
      window_.Accept(counter);
      received_ = {received_.datagrams + 1, received_.bytes + text + kOverhead};
      arrive(counter);
    });
  }

  void Deliver() {
    for (const ReadyLoad& load : std::exchange(ready_, {})) {
      const std::vector<uint8_t> packet(load.text.begin() + kRecordHeader, load.text.end());
      const uint16_t port = Load16(&packet.at(22));
      const uint32_t number = Load32(&packet.at(28));
      auto sent = on_the_way_.extract(number);
      report_.repaired += load.repaired;
      reordered += number < newest_[port] && !(load.repaired && port == kMarkedPort);
      newest_[port] = std::max(newest_[port], number);
      const bool is_right = sent && packet == PacketOf(port, packet.size(), number);
      if (is_right) sent.mapped()();
      wrong += !is_right;
    }
  }

  const int64_t& now_;
  Wire &there_, &priority_, &back_;
  const bool repairs_;
  Flows flows_;
  Gauge gauge_{std::make_shared<line::Ledger>()};
  Shaper shaper_{Shaper::Holds::kBulk};
  RepairEncoder encoder_;
  RepairDecoder decoder_;
  RepairDecoder::Ready ready_;
  ReplayWindow window_;
  std::optional<Protection> protection_;
  Count sent_, received_;
  LossReport report_;
  uint64_t reported_ = 0, uncharged_ = 0;
  uint32_t numbered_ = 0;
  bool holds_ = false;
  std::map<uint32_t, std::function<void()>> on_the_way_;
  std::map<uint16_t, uint32_t> newest_;
};

}  // namespace simulation
