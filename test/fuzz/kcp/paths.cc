// Associations on paths that carry only short datagrams, from the beginning or from some time on, and on hosts that are busy.
#include "parts.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "virtual_link.h"

using namespace arctic::kcp;
using namespace arctic::kcp::test;

namespace {

constexpr int64_t kSecond = 1'000'000;
// Bytes in 20 s: a third of what a path takes.
constexpr uint64_t kMuch = 6'000'000;
constexpr char kNarrow[] = "the path drops long datagrams";

void Check(bool holds, const char* what) {
  if (holds) return;
  fprintf(stderr, "failed: %s\n", what);
  abort();
}

LinkSettings Path(uint64_t seed) {
  LinkSettings link;
  // 8 Mbit/s: what takes time here is bytes.
  link.bytes_per_us = 1;
  link.delay_us = static_cast<int64_t>(500 << seed % 8);
  link.loss = static_cast<double>(seed % 5) * 0.05;
  return link;
}

// One flow that never ends, and its reader.
class Bulk {
 public:
  Bulk(const LinkSettings& link, uint64_t seed) : pair(link, seed), stream_(pair.end(0).Open()) { stream_->owner = &pair; }

  // Bytes that arrived in so much time.
  uint64_t Run(int64_t us) {
    const int64_t until = pair.now() + us;
    const uint64_t before = received_;
    do {
      Solo &from = pair.end(0), &to = pair.end(1);
      if (from.dead() || to.dead()) break;
      while (from.Writable(stream_)) from.Write(stream_, bytes_, sizeof bytes_);
      stream_->told_writable = false;
      from.writable.clear();
      for (Stream* stream : to.opened) stream->owner = &pair;
      to.opened.clear();
      for (Stream* stream : to.readable) {
        stream->told_readable = false;
        while (const size_t got = to.Peek(stream, into_, sizeof into_)) {
          to.Consume(stream, got, pair.now());
          received_ += got;
        }
      }
      to.readable.clear();
    } while (pair.Step(until));
    return received_ - before;
  }

  VirtualPair pair;

 private:
  Stream* stream_;
  uint64_t received_ = 0;
  uint8_t bytes_[16384] = {}, into_[65536];
};

void TestOpenPath(uint64_t seed) {
  Bulk bulk(Path(seed), seed);
  Check(bulk.Run(20 * kSecond) > kMuch, "a path that carries everything is used");
  // Some datagram of full size is among so many.
  const Totals before = bulk.pair.end(0).totals();
  bulk.Run(kSecond);
  const Totals& after = bulk.pair.end(0).totals();
  Check((after.sent_bytes - before.sent_bytes) / (after.sent - before.sent) > kBaseDatagram, "and with datagrams of full size");
}

void TestNarrowPath(uint64_t seed) {
  LinkSettings link = Path(seed);
  link.longest = kBaseDatagram + 99;
  Bulk bulk(link, seed);
  Check(bulk.Run(20 * kSecond) > kMuch, "a path that drops datagrams of full size is used with shorter ones");
  Check(!bulk.pair.end(0).dead() && !bulk.pair.end(1).dead(), "for as long as one likes");
}

void TestPathThatNarrows(uint64_t seed) {
  Bulk bulk(Path(seed), seed);
  bulk.Run(5 * kSecond);
  bulk.pair.link().longest = kBaseDatagram + 99;
  bulk.Run(20 * kSecond);
  const Solo& from = bulk.pair.end(0);
  Check(from.dead() && strcmp(from.reason(), kNarrow) == 0, "one that comes to drop them is given up");
  Check(!from.unusable(), "and the next association can use it");
}

void TestUselessPath(uint64_t seed) {
  LinkSettings link = Path(seed);
  link.longest = 500;
  Bulk bulk(link, seed);
  Check(bulk.Run(20 * kSecond) == 0 && bulk.pair.end(0).unusable(), "one that carries less than any should is told apart");
}

void TestBlackout(uint64_t seed) {
  Bulk bulk(Path(seed), seed);
  bulk.Run(3 * kSecond);
  for (int times = 0; times < 12; times += 1) {
    bulk.pair.link().longest = 0;
    bulk.Run(2 * kSecond);
    bulk.pair.link().longest = kMostDatagram;
    bulk.Run(5 * kSecond);
    const Solo& from = bulk.pair.end(0);
    Check(!from.dead() || strcmp(from.reason(), kNarrow) != 0, "blackouts are not taken for it");
  }
}

void TestBusyHost(uint64_t seed) {
  LinkSettings link = Path(seed);
  link.bytes_per_us = 5;
  Bulk bulk(link, seed);
  bulk.Run(kSecond);
  const uint64_t before = bulk.Run(2 * kSecond);
  bulk.pair.link().turn_us = 20'000;
  bulk.Run(2 * kSecond);
  Check(bulk.Run(2 * kSecond) > before / 2, "a loop that takes 20 ms for a turn carries on");
}

}  // namespace

void arctic::kcp::test::TestPaths(uint64_t first) {
  for (uint64_t seed = first; seed < first + 5; seed += 1) {
    for (const auto test : {TestOpenPath, TestNarrowPath, TestPathThatNarrows, TestUselessPath, TestBlackout, TestBusyHost}) test(seed);
  }
}
