// Bundles whose lanes come, fall silent and fail at random. Every byte arrives once and in order, and nothing is left.
#include <cstdio>
#include <cstdlib>
#include <list>

#include "parts.h"
#include "virtual_link.h"

namespace arctic::kcp::test {
namespace {

void Check(bool holds, const char* what, uint64_t seed) {
  if (holds) return;
  fprintf(stderr, "bundles, seed %lu: %s\n", seed, what);
  exit(1);
}

struct Way {
  std::unique_ptr<Association> ends[2];
  std::multimap<int64_t, std::pair<int, std::vector<uint8_t>>> wire;
  int64_t delay = 0, silent_until = 0;
  uint64_t loss_percent = 0;
};

uint8_t ByteOf(uint32_t conversation, size_t offset) { return static_cast<uint8_t>(conversation * 31 + offset + (offset >> 8)); }
size_t LengthOf(uint32_t conversation, uint64_t seed) { return 1 + (conversation * 7919 + seed) * 104729 % 150'000; }

}  // namespace

void TestBundles(uint64_t seed) {
  std::mt19937_64 random(seed);
  const auto holdings = std::make_shared<Holdings>();
  std::shared_ptr<Bundle> bundles[2];
  for (int end : {0, 1}) (bundles[end] = std::make_shared<Bundle>(end == 0, 100, holdings, nullptr))->name = 1;
  std::list<Way> ways;
  std::map<uint32_t, size_t> read[2];
  Batch batch;
  uint32_t opened = 0, finished = 0;
  const auto write = [&](int end, Stream* stream) {
    std::vector<uint8_t> bytes(LengthOf(stream->conversation, seed));
    for (size_t at = 0; at < bytes.size(); at += 1) bytes[at] = ByteOf(stream->conversation, at);
    bundles[end]->Write(stream, bytes.data(), bytes.size());
  };
  int64_t now = 1'000'000;
  for (; finished < 12 || bundles[0]->streams() + bundles[1]->streams() > 0; now += 2000) {
    Check(now < 300'000'000, "the conversations end", seed);
    const bool wild = now < 6'000'000;
    if (ways.empty() || (wild && ways.size() < 4 && random() % 100 == 0)) {
      Way& way = ways.emplace_back();
      way.delay = 1000 + static_cast<int64_t>(random() % 300'000);
      way.loss_percent = random() % 2 * (random() % 10);
      const bool standby = random() % 4 == 0;
      for (int end : {0, 1}) {
        Settings settings;
        settings.bundle = bundles[end];
        way.ends[end] = std::make_unique<Association>(end == 0, KeyOf(1 + end), KeyOf(2 - end), 7, now, 2 * way.delay, settings);
        way.ends[end]->standby = standby;
        way.ends[end]->Ping();
      }
    }
    if (opened < 12 && random() % 200 == 0) {
      Stream* stream = bundles[0]->Open();
      stream->owner = &ways;
      write(0, stream);
      opened += 1;
    }
    for (Way& way : ways) {
      if (wild && random() % 500 == 0) way.silent_until = now + static_cast<int64_t>(random() % 3'000'000);
      for (; !way.wire.empty() && way.wire.begin()->first <= now; way.wire.erase(way.wire.begin())) {
        auto& [to, bytes] = way.wire.begin()->second;
        if (now >= way.silent_until) way.ends[to]->Receive(bytes.data(), bytes.size(), now);
      }
      for (int end : {0, 1}) {
        batch.Clear();
        if (end == 0 || way.ends[1]->totals().received > 0) way.ends[end]->Send(now, &batch);
        const uint8_t* at = batch.bytes();
        for (size_t index = 0; index < batch.count(); at += batch.length(index++)) {
          if (random() % 100 < way.loss_percent) continue;
          const int64_t arrives = now + way.delay + static_cast<int64_t>(random() % 3000);
          way.wire.emplace(arrives, std::pair(1 - end, std::vector(at, at + batch.length(index))));
        }
      }
      if (wild && random() % 600 == 0) way.ends[random() % 2]->Fail("cut");
    }
    ways.remove_if([](const Way& way) { return way.ends[0]->dead() || way.ends[1]->dead(); });
    for (int end : {0, 1}) {
      Bundle& bundle = *bundles[end];
      Check(bundle.killed.empty() && !bundle.ended(), "no conversation is killed", seed);
      bundle.opened.clear();
      bundle.writable.clear();
      for (Stream* stream : std::exchange(bundle.readable, {})) {
        stream->told_readable = false;
        size_t& offset = read[end][stream->conversation];
        uint8_t bytes[8192];
        while (const size_t got = bundle.Peek(stream, bytes, sizeof bytes)) {
          for (size_t at = 0; at < got; at += 1)
            Check(bytes[at] == ByteOf(stream->conversation, offset++), "the same bytes", seed);
          bundle.Consume(stream, got, now);
        }
        Check(offset <= LengthOf(stream->conversation, seed), "no byte twice", seed);
        if (offset < LengthOf(stream->conversation, seed)) continue;
        if (end == 1) write(1, stream);
        finished += end == 0 ? 1 : 0;
        bundle.Finish(stream);
      }
    }
  }
  Check(holdings->segments + holdings->promised + holdings->conversations == 0, "nothing is held", seed);
}

}  // namespace arctic::kcp::test
