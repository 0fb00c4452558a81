// The threads' state for several paths, driven by an input and held to its promises.
#pragma once

#include <map>
#include <set>
#include <string>

#include "states.h"

namespace arctic::tunnel {

// Whatever the lines seem to do, a flow moves only at a review, and is then on an open way if there is one.
inline void Spreading(const uint8_t* bytes, size_t length) {
  const auto spread = std::make_unique<Spread>();
  std::vector<Spread::Way> ways(4, {true});
  // Since the last review.
  std::map<uint32_t, size_t> placed;
  int64_t now = 1'000'000'000;
  for (size_t i = 0; i + 4 <= length; i += 4) {
    const uint8_t* step = bytes + i;
    if (step[0] % 4 == 0) {
      ways[step[0] / 4 % ways.size()] = {step[1] % 8 != 0, step[2] * 0.1, step[3] * step[3] * 0.001, step[1] > 100,
                                         step[1] * 3000};
      continue;
    }
    const uint32_t flow = step[0] % 16;
    const size_t way = spread->Place(flow, size_t{step[1]} * step[2] * 8, now, 0);
    Require(way < ways.size() && placed.emplace(flow, way).first->second == way, "a flow takes one way at a time");
    now += step[3] * step[3] * 2;
    if (!spread->IsDue(now)) continue;
    spread->Review(now, ways);
    placed.clear();
    const bool any = std::any_of(ways.begin(), ways.end(), [](const Spread::Way& one) { return one.open; });
    Require(!any || ways.at(spread->Place(flow, 0, now, 0)).open, "no flow stays on a closed way");
  }
}

// Each path has its own window and its own nonces, and path 0 stays with a number that is still heard.
inline void Numbering(const uint8_t* bytes, size_t length) {
  const uint8_t keys[kAeads][kKeyLength] = {};
  ReceiveKey key(1, keys);
  Strays strays;
  std::set<std::string> nonces;
  std::map<PathNumber, std::set<uint64_t>> seen;
  std::map<PathNumber, int64_t> heard_at;
  std::optional<PathNumber> followed;
  int64_t now = 1'000'000'000;
  for (size_t i = 0; i + 3 <= length; i += 3) {
    // The counters of a fast path are far beyond the window of a slow one.
    const PathNumber number = bytes[i] & 0x73;
    uint8_t datagram[kOverhead] = {};
    WriteHeader({Aead::kAegis128L, 0, 1, 1 + bytes[i + 1] % 32 + (number & 1) * uint64_t{1'000'000}, number}, datagram);
    DatagramHeader header;
    Require(ReadHeader(datagram, sizeof datagram, &header) == (number < 0x50), "a path has uplinks 0 to 4");
    if (number >= 0x50) continue;
    const bool fresh = seen[number].insert(header.counter).second;
    Require(key.MayAccept(header) == fresh, "a counter is accepted once on each path");
    if (!fresh) continue;
    Require(key.InboundOf(header).window.Accept(header.counter) >= -1, "a late datagram fills one gap");
    const CipherNonce nonce = header.nonce();
    Require(nonces.emplace(nonce.bytes, nonce.bytes + sizeof nonce.bytes).second, "no nonce is used twice");
    now += bytes[i + 2] * 1000;
    if (strays.Note(number, sizeof datagram, [now] { return now; })) {
      Require(!followed || followed == number || now - heard_at[*followed] >= 400'000, "path 0 leaves only a silent number");
      followed = number;
    }
    Require(followed.has_value() && strays.CountOf(number).datagrams == seen[number].size(), "each number is counted");
    heard_at[number] = now;
  }
}

}  // namespace arctic::tunnel
