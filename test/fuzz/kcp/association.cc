// What an association owes those who use it, and what it bears from its peer.
#include <stdio.h>
#include <stdlib.h>

#include "parts.h"
#include "virtual_link.h"

using namespace arctic;
using namespace arctic::kcp;
using namespace arctic::kcp::test;

namespace {

constexpr int64_t kSecond = 1'000'000;

void Check(bool holds, const char* what) {
  if (holds) return;
  fprintf(stderr, "failed: %s\n", what);
  abort();
}

// Takes what came for everybody; answers how much.
uint64_t ReadAll(VirtualPair* pair, int which) {
  static uint8_t into[65536];
  Solo& end = pair->end(which);
  uint64_t read = 0;
  for (Stream* stream : end.opened) stream->owner = pair;
  end.opened.clear();
  while (!end.readable.empty()) {
    Stream* stream = end.readable.back();
    end.readable.pop_back();
    stream->told_readable = false;
    while (const size_t got = end.Peek(stream, into, sizeof into)) {
      end.Consume(stream, got, pair->now());
      read += got;
    }
  }
  return read;
}

// Bytes of one bulk flow in so much time, beside conversations that have said a word and rest.
uint64_t Bulk(const LinkSettings& link, int resting, int64_t us) {
  static const uint8_t bytes[16384] = {};
  VirtualPair pair(link, 1);
  Solo& from = pair.end(0);
  for (int i = 0; i < resting; i += 1) {
    Stream* stream = from.Open();
    stream->owner = &pair;
    from.Write(stream, bytes, 1);
  }
  Stream* stream = from.Open();
  stream->owner = &pair;
  uint64_t received = 0;
  do {
    while (from.Writable(stream)) from.Write(stream, bytes, sizeof bytes);
    stream->told_writable = false;
    from.writable.clear();
    received += ReadAll(&pair, 1);
  } while (pair.Step(us));
  return received;
}

void TestResting() {
  LinkSettings link;
  link.bytes_per_us = 2;
  Check(Bulk(link, 1000, 10 * kSecond) > Bulk(link, 0, 10 * kSecond) / 2, "conversations at rest do not hold up the others");
}

void TestWrongRoundTrip() {
  LinkSettings link;
  link.bytes_per_us = 2;
  link.delay_us = 150'000;
  const uint64_t right = Bulk(link, 0, 10 * kSecond);
  link.guess_us = 50'000;
  Check(Bulk(link, 0, 10 * kSecond) > right / 10 * 9, "a round trip that the handshake took for shorter costs nothing");
}

void TestUnread() {
  static const uint8_t bytes[60'000] = {};
  VirtualPair pair(LinkSettings{}, 1);
  Solo &from = pair.end(0), &to = pair.end(1);
  Stream* whole = from.Open();
  whole->owner = &pair;
  from.Write(whole, bytes, sizeof bytes);
  Stream* silent = from.Open();
  silent->owner = &pair;
  from.Write(silent, bytes, 1);
  while (pair.Step(kSecond)) {
  }
  for (Stream* stream : to.opened) stream->owner = &pair;
  to.opened.clear();
  Check(to.readable.size() == 2, "both have something to read");
  Batch batch;
  from.Close(pair.now(), &batch);
  std::vector<uint8_t> end(batch.bytes(), batch.bytes() + batch.length(0));
  Check(to.Receive(end.data(), end.size(), pair.now()) && to.ended() && !to.dead(), "END waits for what is to be read");
  Check(to.Open() == nullptr && to.NextAt(pair.now()) == kNever, "and begins nothing");
  Check(ReadAll(&pair, 1) == sizeof bytes + 1, "all of it is there");
  Check(to.killed.size() == 2, "then their owners hear that no more comes");
  while (!to.killed.empty()) {
    Stream* stream = to.killed.back();
    to.killed.pop_back();
    to.Kill(stream);
  }
  Check(to.dead(), "and it is over");
}

// A peer that names conversations far apart has each of those between remembered.
void TestFarApart() {
  Solo victim(false, KeyOf(1), KeyOf(2), 7, 0, 1000, Settings{});
  Sealer sealer(KeyOf(2), Suite::kAes256Gcm);
  uint32_t last = 0;
  int taken = 0;
  for (uint64_t counter = 1; !victim.dead(); counter += 1) {
    uint8_t datagram[kMostDatagram];
    SegmentHeader segment;
    segment.command = Command::kKill;
    segment.conversation = last += 8192;
    EncodeSegment(segment, datagram + kHeader);
    DatagramHeader header;
    header.type = Type::kControl;
    header.counter = kControlBit | counter;
    Check(sealer.Seal(header, datagram, kSegmentHeader), "sealed");
    victim.Receive(datagram, kHeader + kSegmentHeader + kTag, 0);
    taken += 1;
    Check(taken < 10, "one that does so is not a peer for long");
  }
}

// What a peer may hold it may not hold once for each association.
void TestHoldings() {
  Settings settings;
  settings.most_streams = 10;
  settings.holdings = std::make_shared<Holdings>();
  static const uint8_t byte = 0;
  int opened = 0;
  std::vector<std::unique_ptr<VirtualPair>> pairs;
  for (int i = 0; i < 3; i += 1) {
    pairs.push_back(std::make_unique<VirtualPair>(LinkSettings{}, 1, settings));
    VirtualPair& pair = *pairs.back();
    for (int flow = 0; flow < 10; flow += 1) {
      Stream* stream = pair.end(0).Open();
      stream->owner = &pair;
      pair.end(0).Write(stream, &byte, 1);
    }
    while (pair.Step(kSecond)) {
    }
    opened += static_cast<int>(pair.end(1).opened.size());
  }
  Check(opened == 10, "all associations of a peer have as many conversations as one");
  pairs.clear();
  Check(settings.holdings->conversations == 0 && settings.holdings->segments == 0 && settings.holdings->promised == 0,
        "nothing is counted that is gone");
}

}  // namespace

void arctic::kcp::test::TestAssociation() {
  TestResting();
  TestWrongRoundTrip();
  TestUnread();
  TestFarApart();
  TestHoldings();
}
