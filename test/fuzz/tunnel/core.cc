// The tunnel's core without Node, for sanitizers: known answers, then mutations of datagrams, frames, policies and snapshots.
//   core <seconds> <seed>
// Lines `text <hex>` on standard output are the plaintexts of datagrams for the reference codec to read.
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <random>
#include <vector>

#include "../../../src/native/crypto/aegis128l.h"
#include "../../../src/native/crypto/replay_window.h"
#include "../../../src/native/tunnel/datagram.h"
#include "../../../src/native/tunnel/flows.h"
#include "../../../src/native/tunnel/policy.h"
#include "../../../src/native/tunnel/table.h"
#include "pacing.h"
#include "paths.h"
#include "repair.h"

using namespace arctic;
using namespace arctic::tunnel;

namespace {

std::mt19937_64 randomness;
uint64_t Pick(uint64_t below) { return below == 0 ? 0 : randomness() % below; }

// Every frame must be whole and sound, whatever the datagram was.
class Checker : public Receiver {
 public:
  bool MayDeliver(const Packet& packet, const uint8_t* bytes, size_t length) override {
    Require(packet.version == 4 || packet.version == 6, "version");
    return policy == nullptr || policy->MayArrive(packet, bytes, length);
  }
  void Deliver(const Packet&, const iovec* parts, int count, size_t packets, size_t) override {
    Require(count >= 2 && parts[0].iov_len == sizeof(VnetHeader), "a frame has a header and a packet");
    VnetHeader header;
    memcpy(&header, parts[0].iov_base, sizeof header);
    std::vector<uint8_t> frame;
    for (int i = 1; i < count; ++i) {
      const auto* part = static_cast<const uint8_t*>(parts[i].iov_base);
      frame.insert(frame.end(), part, part + parts[i].iov_len);
    }
    Packet packet;
    Require(frame.size() <= kMaxPacket && ParsePacket(frame.data(), frame.size(), &packet), "a delivered frame is a packet");
    // What the far end would make of it, the segmenter takes apart again.
    Segmenter segments;
    Require(segments.Load(header, frame.data(), frame.size()), "a delivered frame has a sound virtio header");
    Require(segments.count() == packets, "a frame holds as many packets as were joined");
    std::vector<uint8_t> out(kMaxPacket);
    for (size_t i = 0; i < segments.count(); ++i) {
      const Segment segment = segments.At(i);
      Require(segment.length <= out.size(), "segment length");
      segments.Write(i, out.data());
      Require(ParsePacket(out.data(), segment.length, &packet), "a segment is a packet");
      delivered.emplace_back(out.begin(), out.begin() + static_cast<long>(segment.length));
    }
  }
  std::shared_ptr<const Policy> policy;
  std::vector<std::vector<uint8_t>> delivered;
};

std::vector<uint8_t> MakePacket(bool ipv6, uint8_t protocol, size_t payload, uint32_t sequence) {
  const size_t ip = ipv6 ? 40 : 20, transport = protocol == kTcp ? 20 : 8;
  std::vector<uint8_t> p(ip + transport + payload);
  for (size_t i = ip; i < p.size(); ++i) p[i] = static_cast<uint8_t>(i * 7 + sequence);
  if (ipv6) {
    p[0] = 0x60;
    Write16(&p[4], transport + payload);
    p[6] = protocol;
    p[7] = 64;
    p[8] = 0xfd, p[23] = 1, p[24] = 0xfd, p[39] = 2;
  } else {
    p[0] = 0x45;
    Write16(&p[2], p.size());
    Write16(&p[4], sequence);
    p[8] = 64, p[9] = protocol;
    p[12] = 10, p[15] = 1, p[16] = 10, p[19] = 2;
    WriteIpv4Checksum(p.data(), 20);
  }
  uint8_t* t = &p[ip];
  Write16(t, 1000);
  Write16(t + 2, 2000);
  if (protocol == kTcp) {
    Write32(t + 4, sequence);
    Write32(t + 8, 1);
    t[12] = 0x50, t[13] = 0x10;
    Write16(t + 14, 500);
    Write16(t + 16, 0);
    Write16(t + 18, 0);
  } else {
    Write16(t + 4, transport + payload);
    Write16(t + 6, 0);
  }
  return p;
}

void Mutate(std::vector<uint8_t>* bytes) {
  if (bytes->empty()) return;
  const uint64_t times = 1 + Pick(6);
  for (uint64_t i = 0; i < times; ++i) {
    const uint64_t kind = Pick(4);
    uint8_t& at = (*bytes)[Pick(bytes->size())];
    if (kind == 0) at ^= static_cast<uint8_t>(1 << Pick(8));
    else if (kind == 1) at = static_cast<uint8_t>(Pick(256));
    else if (kind == 2) at = Pick(2) ? 0xff : 0;
    else if (bytes->size() > 1 && Pick(4) == 0) bytes->resize(1 + Pick(bytes->size()));
  }
}

// Round trip and tampering; what is printed is opened by node:crypto in the test that runs this.
void Aeads() {
  uint8_t key[kKeyLength];
  for (size_t i = 0; i < sizeof key; ++i) key[i] = static_cast<uint8_t>(i);
  for (const Aead aead : {Aead::kAes256Gcm, Aead::kChaCha20Poly1305, Aead::kAegis128L}) {
    if (aead == Aead::kAegis128L && !HasAegis()) continue;
    const CipherNonce nonce = NonceOf(aead, 7);
    Cipher seal(aead, key, true), open(aead, key, false);
    Require(seal.ok() && open.ok(), "ciphers");
    for (const size_t length : {size_t{0}, size_t{1}, size_t{64}, size_t{1440}, size_t{9000}}) {
      std::vector<uint8_t> text(length + kTagLength), aad(kHeaderLength, 3);
      for (size_t i = 0; i < length; ++i) text[i] = static_cast<uint8_t>(i);
      const std::vector<uint8_t> plain = text;
      Require(seal.Seal(nonce, aad.data(), aad.size(), text.data(), length), "seal");
      std::vector<uint8_t> spoilt = text;
      spoilt[Pick(spoilt.size())] ^= 1;
      Require(!open.Open(nonce, aad.data(), aad.size(), spoilt.data(), length), "tampered text opens");
      spoilt = text;
      Require(!open.Open(NonceOf(aead, 8), aad.data(), aad.size(), spoilt.data(), length), "another counter opens");
      printf("sealed %d %zu ", static_cast<int>(aead), length);
      for (const uint8_t b : text) printf("%02x", b);
      printf("\n");
      Require(open.Open(nonce, aad.data(), aad.size(), text.data(), length), "open");
      Require(memcmp(text.data(), plain.data(), length) == 0, "plaintext");
    }
  }
}

void Replays() {
  ReplayWindow window;
  std::vector<bool> seen(60000);
  uint64_t highest = 0;
  int64_t missing = 0, accepted = 0;
  for (int i = 0; i < 200000; ++i) {
    uint64_t counter = Pick(3) == 0 ? highest + 1 + Pick(40) : (highest > 9000 ? highest - Pick(9000) : Pick(highest + 2));
    if (counter >= seen.size()) break;
    const bool expected = counter > 0 && !seen[counter] && (counter > highest || highest - counter < ReplayWindow::kWindow);
    Require(window.MayAccept(counter) == expected, "the window accepts what a list of all counters would");
    if (!expected) continue;
    missing += window.Accept(counter);
    seen[counter] = true;
    accepted += 1;
    if (counter > highest) highest = counter;
    Require(missing == static_cast<int64_t>(highest) - accepted, "missing are those never accepted");
  }
}

std::vector<uint8_t> PackSome(std::vector<std::vector<uint8_t>>* sent) {
  Packer packer;
  packer.Start(1440);
  const bool ipv6 = Pick(2) == 0;
  const uint8_t protocol = Pick(2) == 0 ? kTcp : kUdp;
  uint32_t sequence = static_cast<uint32_t>(Pick(1000));
  const uint64_t count = 1 + Pick(12);
  const size_t size = Pick(100);
  for (uint64_t i = 0; i < count; ++i) {
    const size_t payload = Pick(5) == 0 ? Pick(100) : size;
    std::vector<uint8_t> packet = MakePacket(ipv6, protocol, payload, sequence);
    sequence += protocol == kTcp ? static_cast<uint32_t>(payload) : 1;
    uint8_t* to = packer.Append(packet.size(), true, 0);
    Require(to != nullptr, "the arena has room");
    memcpy(to, packet.data(), packet.size());
    if (sent != nullptr) sent->push_back(packet);
  }
  std::vector<uint8_t> text;
  for (const auto& datagram : packer.datagrams()) {
    const uint8_t* at = packer.at(datagram.offset) + kHeaderLength;
    text.insert(text.end(), at, at + datagram.text);
  }
  return text;
}

// The transport checksum is open on the way; everything else comes out as it went in.
void Untouched() {
  std::vector<std::vector<uint8_t>> sent;
  std::vector<uint8_t> text = PackSome(&sent);
  Checker checker;
  Unpacker unpacker(&checker);
  const auto result = unpacker.Feed(text.data(), text.size(), 0);
  unpacker.Flush();
  Require(result.malformed == 0 && result.refused == 0, "our own datagrams are sound");
  Require(checker.delivered.size() == sent.size(), "every packet arrives");
  for (size_t i = 0; i < sent.size(); ++i) {
    auto& got = checker.delivered[i];
    Require(got.size() == sent[i].size(), "length");
    Packet packet;
    Require(ParsePacket(got.data(), got.size(), &packet), "packet");
    const size_t field = packet.header + ChecksumOffset(packet.protocol);
    got[field] = got[field + 1] = 0;
    if (packet.version == 4 && sent[i][4] != got[4]) return;
    if (packet.version == 4) {
      // Joined IPv4 packets are numbered from the first.
      memcpy(&got[4], &sent[i][4], 2);
      WriteIpv4Checksum(got.data(), 20);
    }
    Require(memcmp(got.data(), sent[i].data(), got.size()) == 0, "a packet arrives as it was sent");
  }
}

// More than an IP packet may hold becomes several frames, though datagram after datagram continues one flow.
void LongRuns() {
  Checker checker;
  Unpacker unpacker(&checker);
  std::vector<std::vector<uint8_t>> texts(3);
  uint32_t sequence = 0;
  for (auto& text : texts) {
    for (int i = 0; i < 30; ++i) {
      const std::vector<uint8_t> packet = MakePacket(false, kTcp, 1400, sequence);
      sequence += 1400;
      text.insert(text.end(), {static_cast<uint8_t>(packet.size()), static_cast<uint8_t>(packet.size() >> 8), 1, 0});
      text.insert(text.end(), packet.begin(), packet.end());
    }
    Require(unpacker.Feed(text.data(), text.size(), 0).malformed == 0, "sound records");
  }
  unpacker.Flush();
  Require(checker.delivered.size() == 90, "every packet arrives");
}

void FuzzText() {
  std::vector<uint8_t> text = PackSome(nullptr);
  Mutate(&text);
  // A copy of exactly that size, so that a read past its end is seen.
  auto* exact = static_cast<uint8_t*>(malloc(text.size()));
  memcpy(exact, text.data(), text.size());
  Checker checker;
  Unpacker unpacker(&checker);
  unpacker.Feed(exact, text.size(), static_cast<uint8_t>(Pick(4)));
  unpacker.Flush();
  free(exact);
}

void FuzzFrame() {
  std::vector<uint8_t> frame = MakePacket(Pick(2) == 0, Pick(2) == 0 ? kTcp : kUdp, Pick(9000), 5);
  const bool ipv6 = frame[0] == 0x60;
  const uint8_t protocol = ipv6 ? frame[6] : frame[9];
  VnetHeader header{};
  header.flags = kVnetNeedsCsum;
  header.csum_start = ipv6 ? 40 : 20;
  header.csum_offset = static_cast<uint16_t>(ChecksumOffset(protocol));
  header.gso_type = protocol == kUdp ? kGsoUdp : ipv6 ? kGsoTcp6 : kGsoTcp4;
  header.gso_size = static_cast<uint16_t>(1 + Pick(1400));
  if (Pick(2) == 0) {
    std::vector<uint8_t> raw(sizeof header);
    memcpy(raw.data(), &header, sizeof header);
    Mutate(&raw);
    raw.resize(sizeof header);
    memcpy(&header, raw.data(), sizeof header);
  }
  if (Pick(2) == 0) Mutate(&frame);
  auto* exact = static_cast<uint8_t*>(malloc(frame.size()));
  memcpy(exact, frame.data(), frame.size());
  Segmenter segments;
  if (segments.Load(header, exact, frame.size())) {
    for (size_t i = 0; i < segments.count(); ++i) {
      const Segment segment = segments.At(i);
      auto* out = static_cast<uint8_t*>(malloc(segment.length));
      segments.Write(i, out);
      Packet packet;
      Require(ParsePacket(out, segment.length, &packet), "what is cut from a frame is a packet");
      free(out);
    }
  }
  free(exact);
}

void Put32(std::vector<uint8_t>* to, uint32_t value) {
  for (int i = 0; i < 4; ++i) to->push_back(static_cast<uint8_t>(value >> (8 * i)));
}

std::vector<uint8_t> MakePolicy() {
  std::vector<uint8_t> bytes;
  for (int side = 0; side < 2; ++side) {
    Put32(&bytes, Pick(2) == 0 ? kNoService : 1);
    Put32(&bytes, 2);
    for (const uint8_t family : {uint8_t{4}, uint8_t{6}}) {
      const size_t address = family == 4 ? 4 : 16;
      const uint8_t kind = Pick(2) == 0 ? 0 : 2;
      bytes.insert(bytes.end(), {family, static_cast<uint8_t>(Pick(address * 8 + 1)), kAnyAddress, kind});
      const uint32_t routes = static_cast<uint32_t>(Pick(5));
      Put32(&bytes, routes);
      for (uint32_t r = 0; r < routes; ++r) {
        for (size_t i = 0; i < address; ++i) bytes.push_back(static_cast<uint8_t>(i == 0 ? r * 50 + Pick(50) : Pick(256)));
        Put32(&bytes, r);
        if (kind == 0) continue;
        // UDP to the ports from 1 to 32,767, with one exception.
        bytes.insert(bytes.end(), {kUdp, 1, 0, 1, 127, 255, 1, static_cast<uint8_t>(Pick(address * 8 + 1))});
        for (size_t i = 0; i < address; ++i) bytes.push_back(static_cast<uint8_t>(Pick(256)));
      }
    }
  }
  return bytes;
}

// Versions of one class in eight blocks, each kept or written anew, against a list of services by the first byte of the source.
void FuzzSharedBlocks() {
  std::shared_ptr<const Policy> policy;
  uint32_t services[32];
  std::vector<uint8_t> packet = MakePacket(false, kUdp, 8, 0);
  for (int version = 0; version < 3; ++version) {
    std::vector<uint8_t> bytes;
    Put32(&bytes, kNoService);
    Put32(&bytes, 8);
    for (uint8_t block = 0; block < 8; ++block) {
      const bool shared = policy && Pick(2) == 0;
      const auto routes = static_cast<uint32_t>(Pick(4));
      bytes.insert(bytes.end(), {4, 8, kAnyAddress, shared});
      Put32(&bytes, shared ? block : routes);
      if (shared) continue;
      for (uint32_t r = 0; r < 4; ++r) {
        services[block * 4 + r] = r < routes ? static_cast<uint32_t>(Pick(100)) : kNoService;
        if (r >= routes) continue;
        Put32(&bytes, block * 4 + r);
        Put32(&bytes, services[block * 4 + r]);
      }
    }
    Put32(&bytes, kNoService);
    Put32(&bytes, 0);
    policy = Policy::Parse(bytes.data(), bytes.size(), policy.get());
    Require(policy != nullptr, "shared blocks are taken");
    Mutate(&bytes);
    const auto mutated = Policy::Parse(bytes.data(), bytes.size(), policy.get());
    for (uint8_t first = 0; first < 32; ++first) {
      packet[12] = first;
      Packet parsed;
      Require(ParsePacket(packet.data(), packet.size(), &parsed) && policy->Outbound(parsed, packet.data(), packet.size()).service == services[first], "a route's service");
      if (mutated) mutated->Outbound(parsed, packet.data(), packet.size());
    }
  }
}

// A class with the two blocks of the common policy and one exception, ahead of a class of its own with the same lengths.
void FuzzCommonBlocks() {
  std::vector<uint8_t> list, bytes;
  for (const uint32_t word : {kNoService, 0u, kNoService, 2u}) Put32(&list, word);
  for (uint32_t block = 0; block < 2; ++block) {
    list.insert(list.end(), {4, kAnyAddress, 8, 0});
    for (const uint32_t word : {2u, 4 * block + 1, 0u, 4 * block + 3, 0u}) Put32(&list, word);
  }
  const auto excepted = static_cast<uint32_t>(Pick(9));
  for (const uint32_t word : {kNoService, 0u, kNoService, 2u}) Put32(&bytes, word);
  bytes.insert(bytes.end(), {4, kAnyAddress, 8, 3});
  for (const uint32_t word : {0u, 2u, 70u, 1u, excepted}) Put32(&bytes, word);
  bytes.insert(bytes.end(), {4, kAnyAddress, 8, 0});
  for (const uint32_t word : {1u, 3u, 80u}) Put32(&bytes, word);
  Require(Policy::Parse(bytes.data(), bytes.size()) == nullptr, "no blocks without a common policy");
  const auto policy = Policy::Parse(bytes.data(), bytes.size(), nullptr, Policy::Parse(list.data(), list.size()));
  Require(policy != nullptr, "common blocks are taken");
  Mutate(&bytes);
  const auto mutated = Policy::Parse(bytes.data(), bytes.size(), nullptr, Policy::Parse(list.data(), list.size()));
  std::vector<uint8_t> packet = MakePacket(false, kUdp, 8, 0);
  for (uint8_t first = 0; first < 10; ++first) {
    packet[16] = first;
    Packet parsed;
    Require(ParsePacket(packet.data(), packet.size(), &parsed), "packet");
    const uint32_t service = first % 2 == 1 && first < 8 && first != excepted ? 70 : first == 3 ? 80 : kNoService;
    Require(policy->Inbound(parsed, packet.data(), packet.size()).service == service, "the service of a common route");
    if (mutated) mutated->Inbound(parsed, packet.data(), packet.size());
  }
}

void FuzzPolicy() {
  FuzzCommonBlocks();
  std::vector<uint8_t> bytes = MakePolicy();
  Require(Policy::Parse(bytes.data(), bytes.size()) != nullptr, "a sound policy is taken");
  Mutate(&bytes);
  auto* exact = static_cast<uint8_t*>(malloc(bytes.size()));
  memcpy(exact, bytes.data(), bytes.size());
  if (const auto policy = Policy::Parse(exact, bytes.size())) {
    std::vector<uint8_t> packet = MakePacket(Pick(2) == 0, kUdp, Pick(60), 0);
    if (packet[0] == 0x60 && Pick(2) == 0) {
      // Extension headers of any length.
      const uint8_t values[] = {0, 1, 43, 44, 60, kUdp};
      packet[6] = values[Pick(sizeof values)];
      for (size_t i = 40; i < packet.size(); ++i) packet[i] = values[Pick(sizeof values)];
    } else if (Pick(2) == 0) {
      // An ICMP error that quotes something.
      const size_t at = packet[0] == 0x60 ? 40 : 20;
      packet[packet[0] == 0x60 ? 6 : 9] = packet[0] == 0x60 ? kIcmp6 : kIcmp;
      packet[at] = static_cast<uint8_t>(Pick(5));
      for (size_t i = at + 8; i < packet.size(); ++i) packet[i] = static_cast<uint8_t>(Pick(256));
    }
    Packet parsed;
    if (ParsePacket(packet.data(), packet.size(), &parsed)) {
      policy->MayArrive(parsed, packet.data(), packet.size());
      policy->Outbound(parsed, packet.data(), packet.size());
    }
  }
  free(exact);
}

void FuzzSnapshot() {
  TableBuilder builder;
  const std::vector<uint8_t> policy = MakePolicy();
  Require(builder.SetPolicy(1, policy.data(), policy.size()), "policy");
  std::vector<uint8_t> bytes;
  Put32(&bytes, 1);
  Put32(&bytes, 1);
  Put32(&bytes, 0xffffffff);
  Put32(&bytes, 0);
  Put32(&bytes, 1);
  bytes.insert(bytes.end(), {0xdc, 5, 0, 0, 1, 2, 0x80, 0xca});
  for (int i = 0; i < 16; ++i) bytes.push_back(static_cast<uint8_t>(i));
  Put32(&bytes, 0);
  Put32(&bytes, 1);
  bytes.push_back(0x21);
  for (const uint8_t number : {0x11, 0x21}) {
    bytes.insert(bytes.end(), {number, 1});
    bytes.insert(bytes.end(), 34, number);
  }
  bytes.push_back(1);
  Put32(&bytes, 1);
  Put32(&bytes, 77);
  bytes.push_back(1);
  bytes.insert(bytes.end(), 64, 9);
  Put32(&bytes, 1);
  Put32(&bytes, 2);
  Put32(&bytes, 78);
  bytes.insert(bytes.end(), 96, 8);
  Put32(&bytes, 1);
  Put32(&bytes, 3);
  Put32(&bytes, 1000000);
  Put32(&bytes, 0);
  Put32(&bytes, 3);
  bytes.insert(bytes.end(), {2, 1});
  std::shared_ptr<const Table> table;
  Require(builder.Build(bytes.data(), bytes.size(), &table) == 0, "a sound snapshot is taken");
  Require(table->treatments.at(3).avoids_standby, "with its treatments");
  SendKey* before = table->peers[0].send.get();
  Require(before->Reserve(0, 99) == 1 && before->Reserve(0, kLastCounter) == 0, "no counter passes the last");
  Require(builder.Build(bytes.data(), bytes.size(), &table) == 0 && table->peers[0].send->sent() == 99,
          "a key keeps its counter from table to table");
  Mutate(&bytes);
  // A device is only ever -1 here: descriptors are not the fuzzer's to take.
  if (bytes.size() >= 12) memset(&bytes[8], 0xff, 4);
  auto* exact = static_cast<uint8_t*>(malloc(bytes.size()));
  memcpy(exact, bytes.data(), bytes.size());
  builder.Build(exact, bytes.size(), &table);
  free(exact);
}

void FuzzPaths() {
  std::vector<uint8_t> bytes(randomness() % 2000);
  for (uint8_t& byte : bytes) byte = static_cast<uint8_t>(randomness());
  Spreading(bytes.data(), bytes.size());
  Numbering(bytes.data(), bytes.size());
}

// A path moves to a fresh port only by an answer there, returns by any datagram, and keeps no port that it does not use.
void Moving() {
  constexpr int64_t kMinute = 60'000'000;
  Path path(0, std::make_shared<Socket>(-1), std::make_shared<arctic::line::Ledger>());
  UdpPath seen;
  seen.remote.sin6_port = 1;
  path.Configure(seen.remote, 0);
  auto fresh = std::make_shared<Socket>(-1);
  const std::weak_ptr<Socket> open = fresh;
  path.Follow(seen, fresh, true);
  Require(!path.ends().fresh, "the port of another path is not taken");
  path.Try(fresh, 0);
  path.Follow(seen, fresh, false);
  Require(!path.ends().fresh, "only an answer proves a port");
  path.Follow(seen, std::exchange(fresh, nullptr), true);
  path.Expire(kMinute);
  Require(path.ends().fresh != nullptr, "the port in use stays");
  path.Follow(seen, nullptr, false);
  path.Expire(kMinute + 1);
  Require(!path.ends().fresh && !open.expired(), "the path returns, and datagrams under way still arrive");
  path.Expire(2 * kMinute);
  Require(open.expired(), "an unused port closes");
}

// A flow that sends little goes first; one that fills queues does not, until all it had under way has arrived.
void Overtaking() {
  Flows flows;
  uint8_t small[100] = {0x45}, large[1400] = {0x45};
  for (auto* bytes : {small, large}) bytes[9] = kUdp, bytes[12] = 10, bytes[16] = 10;
  Write16(small + 2, sizeof small), Write16(large + 2, sizeof large);
  Write16(large + 20, 7);
  Packet call, bulk;
  Require(ParsePacket(small, sizeof small, &call) && ParsePacket(large, sizeof large, &bulk), "packets");
  constexpr uint64_t kMs = 1'000'000;
  const auto may_overtake = [&flows](const Packet& packet, const uint8_t* bytes, size_t length, uint64_t at) {
    return flows.MayOvertake(flows.Note(1, packet, bytes, length, at), at);
  };
  uint64_t now = 1'000 * kMs;
  bool overtakes = true;
  for (int i = 0; i < 1000; ++i, now += kMs / 10) {
    const bool next = may_overtake(bulk, large, sizeof large, now);
    Require(overtakes || !next, "a flow that is large stays large");
    overtakes = next;
    if (i % 10 == 0) Require(may_overtake(call, small, sizeof small, now), "a call is not held up");
  }
  Require(!overtakes, "112 Mbit/s are much");
  Require(!may_overtake(bulk, large, sizeof large, now + 10 * kMs), "what it sent may be under way");
  Require(may_overtake(bulk, large, sizeof large, now + 200 * kMs), "it is small again");
}

// Bulk flows are held back beside a short queue, and left alone beside a queue that grows whatever they send.
void Contesting() {
  int64_t now = 1'000'000'000;
  Gauge gauge(SlowLine(now)->Of("peer"));
  Count sent;
  std::deque<std::pair<int64_t, Receipt>> coming;
  int64_t rtt = 30'000;
  const auto holds_after = [&](int64_t us, int64_t growth) {
    bool holds = false;
    for (const int64_t end = now + us; now < end; now += 1'000, rtt += growth) {
      for (; !coming.empty() && coming.front().first <= now; coming.pop_front()) gauge.OnReceipt(now, coming.front().second);
      gauge.Notice(now, Traffic::kBulk);
      const std::optional<Pace> pace = gauge.Allow(now, sent, 28, 1);
      holds = pace.has_value();
      // Flows that exceed their pace would explain the queue themselves.
      sent = {sent.datagrams + 2, sent.bytes + (holds ? std::min<uint64_t>(2'400, static_cast<uint64_t>(pace->rate / 1'000)) : 2'400)};
      if (!gauge.ProbeIsDue(now)) continue;
      const auto arrived = static_cast<uint32_t>(now + rtt - 15'000);
      coming.emplace_back(now + rtt, Receipt{gauge.Probe(now, sent, 28, false), sent, arrived, 0});
    }
    return holds;
  };
  holds_after(100'000, 0);
  Require(holds_after(400'000, 40), "a short queue is held");
  Require(!holds_after(2'000'000, 50), "a queue of others is not answered by holding back");
  rtt = 30'000;
  Require(holds_after(500'000, 0), "holding resumes when that queue is gone");
}

void FuzzRepair() {
  std::vector<uint8_t> bytes(Pick(1200));
  for (uint8_t& byte : bytes) byte = static_cast<uint8_t>(Pick(256));
  Repairing(bytes.data(), bytes.size());
  Decoding(bytes.data(), bytes.size());
}

}  // namespace

int main(int argc, char** argv) {
  const double seconds = argc > 1 ? atof(argv[1]) : 2;
  randomness.seed(argc > 2 ? strtoull(argv[2], nullptr, 10) : 1);
  Aeads();
  Replays();
  Moving();
  Overtaking();
  Contesting();
  LongRuns();
  for (int i = 0; i < 20; ++i) {
    const std::vector<uint8_t> text = PackSome(nullptr);
    printf("text ");
    for (const uint8_t b : text) printf("%02x", b);
    printf("\n");
  }
  const time_t end = time(nullptr) + static_cast<time_t>(seconds);
  uint64_t rounds = 0;
  do {
    for (int i = 0; i < 50; ++i, ++rounds) {
      Untouched();
      FuzzText();
      FuzzText();
      FuzzFrame();
      FuzzPolicy();
      FuzzSharedBlocks();
      FuzzSnapshot();
      FuzzPaths();
      FuzzRepair();
    }
  } while (time(nullptr) < end);
  printf("rounds %llu\n", static_cast<unsigned long long>(rounds));
  return 0;
}
