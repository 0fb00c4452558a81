// The encoder and the decoder of the repair, driven by an input and held to their promises.
#pragma once

#include <map>

#include "../../../src/native/base/byte_order.h"
#include "../../../src/native/tunnel/repair_decoder.h"
#include "../../../src/native/tunnel/repair_encoder.h"
#include "states.h"

namespace arctic::tunnel {

// The receiving end, behind the header's format and the replay window.
struct RepairEnd {
  ReplayWindow window;
  RepairDecoder decoder;
  RepairDecoder::Ready ready;

  void Receive(int64_t now, const std::vector<uint8_t>& datagram, bool may_open) {
    DatagramHeader header;
    decoder.Expire(now, &ready);
    if (!ReadHeader(datagram.data(), datagram.size(), &header) || !window.MayAccept(header.counter)) return;
    window.Accept(header.counter);
    const RepairDecoder::Arrival arrival{header, datagram.data() + kHeaderLength, datagram.size() - kOverhead, 0};
    if (header.place.kind == GroupPlace::kNone) {
      decoder.NoteUngrouped(arrival, window, &ready);
      if (arrival.length > 0) ready.push_back({{arrival.text, arrival.text + arrival.length}});
      return;
    }
    decoder.Take(now, arrival, window, may_open, &ready);
    Require(decoder.bytes() <= RepairDecoder::kMaxBytes, "the decoder keeps its budget");
    Require(!decoder.is_open() || decoder.DueAt() <= now + 250'000, "a group is not kept for long");
  }
};

inline std::vector<uint8_t> DatagramOf(uint64_t counter, GroupPlace place, const uint8_t* text, size_t length) {
  std::vector<uint8_t> datagram(length + kOverhead);
  WriteHeader({Aead::kAegis128L, kAlwaysSet, 1, counter, 0, place}, datagram.data());
  std::copy(text, text + length, datagram.begin() + kHeaderLength);
  return datagram;
}

// The line loses, delays and repeats datagrams. Each load that arrives is delivered, none twice or changed, and a flow keeps its
// order unless the line has delayed one of its loads. Each flow has a DSCP, and some loads are backlogged.
inline void Repairing(const uint8_t* bytes, size_t length) {
  if (length < 2) return;
  RepairEncoder encoder;
  encoder.Protect({bytes[0] / 2000.0, 1 + bytes[1] % 4 / 2.0, 100'000});
  const bool delays = bytes[1] >= 128;
  RepairEnd end;
  int64_t now = 1'000'000'000;
  uint64_t counter = 0;
  struct Sent {
    std::vector<uint8_t> text;
    bool arrives = false, delivered = false;
  };
  std::map<uint32_t, Sent> sent;
  std::vector<std::vector<uint8_t>> late;
  const auto carry = [&](const std::vector<uint8_t>& datagram, uint8_t fate) {
    if (fate % 16 == 0) return false;
    if (fate % 16 > 2 || !delays || fate >= 128) end.Receive(now, datagram, fate != 255);
    if (fate % 16 <= 2 && delays) late.push_back(datagram);
    return true;
  };
  for (size_t i = 2; i + 4 <= length; i += 4) {
    const uint8_t* step = bytes + i;
    now += step[0] % 32 * (step[0] < 240 ? 20 : 1000);
    if (step[1] % 16 == 0) carry(DatagramOf(++counter, {}, nullptr, 0), step[0]);
    const size_t size = 6 + step[2] * 5u;
    std::vector<uint8_t> text(kRecordHeader + size, step[2]);
    text[0] = static_cast<uint8_t>(size);
    text[1] = static_cast<uint8_t>(size >> 8);
    text[4] = step[1] % 4;
    text[5] = static_cast<uint8_t>(bytes[1] / 4 % 4 > text[4] ? 46 << 2 : 0);
    Store32(&text[6], static_cast<uint32_t>(++counter));
    const bool is_backlogged = step[1] >= 192, had_group = encoder.DueAt() != RepairEncoder::kNever;
    const GroupPlace place = encoder.Add(now, 0, {counter, text[4], 0, text.data(), text.size(), is_backlogged});
    Require(place.kind == GroupPlace::kLoad || is_backlogged, "only a backlogged load is in no group");
    Require(place.kind == GroupPlace::kNone || had_group || !is_backlogged, "a backlogged load opens no group");
    Require(place.kind == GroupPlace::kNone || encoder.ParityDscp() <= text[5] >> 2, "parity has no higher DSCP than its loads");
    sent[static_cast<uint32_t>(counter)] = {text, carry(DatagramOf(counter, place, text.data(), text.size()), step[3])};
    if (encoder.DueAt() > now) continue;
    const ParityEncoder parity = encoder.Parity(0);
    for (size_t row = 0; row < parity.parity(); ++row) {
      counter += 1;
      carry(DatagramOf(counter, *encoder.PlaceOfParity(counter, row), parity.shard(row), parity.length()),
            bytes[(i + row) % length]);
    }
    encoder.Close();
    for (const auto& datagram : std::exchange(late, {})) end.Receive(now, datagram, true);
  }
  for (const auto& datagram : late) end.Receive(now, datagram, true);
  end.decoder.Expire(now + 250'000, &end.ready);
  Require(!end.decoder.is_open(), "every group expires");
  uint32_t newest[4] = {};
  for (const ReadyLoad& load : end.ready) {
    Require(load.text.size() >= 10, "a load is whole");
    const uint32_t number = Load32(&load.text[6]);
    Sent& one = sent[number];
    Require(one.text == load.text, "a load arrives as it was sent");
    Require(!std::exchange(one.delivered, true), "no load is delivered twice");
    Require(delays || std::exchange(newest[load.text[4]], number) < number, "a flow keeps its order");
  }
  for (const auto& [number, one] : sent) Require(one.delivered || !one.arrives, "the repair loses no load");
}

// A peer may send any header and any text.
inline void Decoding(const uint8_t* bytes, size_t length) {
  RepairEnd end;
  uint64_t counter = 300;
  size_t received = 0;
  for (size_t i = 0; i + 6 <= length; i += 6) {
    const uint8_t* step = bytes + i;
    // Several groups are open at once.
    const uint64_t first = (counter / 128 + (step[5] < 192 ? 0 : step[5] - 192u)) * 128;
    counter += step[0] % 4;
    const uint64_t own = first + step[1] % 128;
    const auto index = static_cast<uint8_t>(step[0] < 240 ? own - first : step[1]);
    const GroupPlace place{index < kMostData && step[0] % 8 != 0 ? GroupPlace::kLoad : GroupPlace::kParity, index,
                           static_cast<uint8_t>(step[2] % 8), static_cast<uint8_t>(step[2] < 200 ? 12 : step[3]),
                           static_cast<uint8_t>(step[3] % 50)};
    const std::vector<uint8_t> text(step[4] < 128 ? 40 : (step[4] - 128) * (bytes[0] < 16 ? 500u : 4u), step[5]);
    const auto datagram = DatagramOf(own, step[3] == 255 ? GroupPlace{} : place, text.data(), text.size());
    end.Receive(1'000'000'000 + static_cast<int64_t>(i) * 100, datagram, true);
    received += 1;
    Require(end.ready.size() <= received, "a datagram yields at most one load");
  }
}

}  // namespace arctic::tunnel
