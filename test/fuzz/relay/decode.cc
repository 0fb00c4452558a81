// Feeds bytes to every decoder of the native relay. `LLVMFuzzerTestOneInput` is libFuzzer's entry; driver.cc calls the
// same function where there is no clang.
#include <stdlib.h>
#include <string.h>

#include <vector>

#include "../../../src/native/relay/config/commands.h"
#include "../../../src/native/relay/core/replay.h"
#include "../../../src/native/relay/core/stored_flow.h"
#include "../../../src/native/relay/ends/syn_queue.h"
#include "../../../src/native/relay/wire/frames.h"
#include "../../../src/native/relay/wire/link_keys.h"
#include "routes.h"

using namespace arctic;
using namespace arctic::relay;

namespace {

void Require(bool holds) {
  if (!holds) abort();
}

void CheckResumeFrames(const std::vector<uint8_t>& bytes) {
  std::vector<uint8_t> again = bytes;
  Ack ack;
  if (bytes.size() == kAckLength && DecodeAck(bytes.data(), &ack)) EncodeAck(ack, again.data());
  if (bytes.size() == kResumeLength) EncodeResume(DecodeResume(bytes.data()), again.data());
  if (bytes.size() == kMissingLength) EncodeMissing(DecodeMissing(bytes.data()), again.data());
  Require(again == bytes);
}

std::string Encode(const StoredState& state) {
  std::string out(kStoredStateMagic);
  for (const StoredFlow& flow : state.flows) out.append(EncodeStoredFlow(flow)).append(flow.parked).append(flow.retained);
  for (const auto& [peer, recollection] : state.recollections) out += EncodeRecollection(peer, recollection);
  return out;
}

void CheckStoredState(const std::vector<uint8_t>& bytes) {
  const std::optional<StoredState> state = DecodeStoredState(bytes.data(), bytes.size());
  if (!state) return;
  const std::string written = Encode(*state);
  const std::optional<StoredState> again = DecodeStoredState(reinterpret_cast<const uint8_t*>(written.data()), written.size());
  Require(written.size() == bytes.size() && again && Encode(*again) == written);
}

// The bytes are steps of a replay under a small budget. The whole stream, kept beside it, is the model.
void CheckReplay(const std::vector<uint8_t>& steps) {
  static const std::vector<uint8_t> stream = [] {
    std::vector<uint8_t> all(16 * kMaxPayload);
    for (size_t at = 0; at < all.size(); at += 1) all[at] = static_cast<uint8_t>(at * 2654435761u >> 13);
    return all;
  }();
  static std::vector<uint8_t> copy(kMaxPayload);
  RetainedCounters counters;
  counters.budget = steps.empty() ? 0 : steps[0] * 1024;
  ReplayMemory memory(counters);
  {
    Replay replay;
    for (size_t at = 1; at + 2 <= std::min<size_t>(steps.size(), 33); at += 2) {
      const size_t amount = size_t{steps[at + 1]} << (steps[at] % 9), end = replay.end();
      if (steps[at] < 192) replay.Append(&memory, stream.data() + end, amount);
      if (steps[at] >= 192) replay.DropBefore(std::min(replay.start() + amount, replay.end()));
      Require(replay.end() == end + (steps[at] < 192 ? amount : 0) && counters.bytes <= counters.budget);
      const uint64_t from = std::min(replay.start() + steps[at], replay.end());
      const size_t got = replay.Copy(from, copy.data(), copy.size());
      Require(got == std::min<size_t>(replay.end() - from, copy.size()) && memcmp(copy.data(), stream.data() + from, got) == 0);
    }
  }
  Require(counters.bytes == 0);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  // A copy of exactly this size: a read past its end is found.
  const std::vector<uint8_t> bytes(data, data + size);
  CheckResumeFrames(bytes);
  CheckStoredState(bytes);
  CheckReplay(bytes);
  Header header;
  if (size >= kHeaderLength && DecodeHeader(bytes.data(), &header)) {
    Require(header.length <= kMaxPayload);
    uint8_t again[kHeaderLength];
    EncodeHeader(header.type, header.length, again);
    Require(memcmp(again, bytes.data(), sizeof again) == 0);
  }
  Open open;
  if (DecodeOpen(bytes.data(), size, &open)) {
    uint8_t again[kMaxOpen];
    Require(EncodeOpen(open, again) == size && memcmp(again, bytes.data(), size) == 0);
    Service service;
    service.id = open.service;
    service.peer = "peer";
    const RuleClass exact = Route({}, Prefix{open.destination, static_cast<uint8_t>(open.destination.width * 8)});
    Require(exact.Allows(open) == (open.destination.width == open.source.width));
    Require(service.Allows("peer", open) == (open.destination_port != 0 && open.destination.width == open.source.width));
    Require(!service.Allows("other", open));
  }
  SessionId id;
  Nonce nonce;
  Suite suite;
  arctic::path::Number number = 0;
  if (size >= kHelloLength && DecodeHello(bytes.data(), &id, &nonce, &suite, &number)) {
    uint8_t again[kHelloLength];
    EncodeHello(id, nonce, suite, again, number);
    Require(memcmp(again, bytes.data(), sizeof again) == 0);
  }
  if (size >= kWelcomeLength && DecodeWelcome(bytes.data(), &nonce, &suite)) {
    uint8_t again[kWelcomeLength];
    EncodeWelcome(nonce, suite, again);
    Require(memcmp(again, bytes.data(), sizeof again) == 0);
  }
  if (size >= 4 && size >= 4u + bytes[3]) {
    // Width, prefix lengths and the length of the keys; then the keys and the choices.
    const uint8_t *keys = bytes.data() + 4, *choices = keys + bytes[3];
    RuleClass one{bytes[0], bytes[1], bytes[2], {keys, choices}, {}};
    if (one.Complete(Reader(choices, size - 4 - bytes[3]))) {
      Open dial;
      dial.source.width = dial.destination.width = one.width;
      dial.destination.bytes[0] = 10;
      Require(!one.Allows(dial) || !one.keys.empty());
    }
  }
  if (AddressRanges ranges; size > 0 && ranges.Read(Reader(bytes.data(), size))) {
    Address first{bytes[0]};
    memcpy(first.bytes, bytes.data() + 1, first.width);
    Require(ranges.Has(AddressRanges::PointOf(first)));
  }
  Syn syn;
  if (DecodeSyn(bytes.data(), size, &syn) && syn.mark != 0) Require(syn.quoted >= 40 && syn.quoted <= sizeof syn.quote);
  std::vector<uint8_t> packet = bytes;
  if (const size_t length = FinishSyn(packet.data(), size)) {
    const std::vector<uint8_t> finished = packet;
    Require(length <= kMaxSynHeaders && FinishSyn(packet.data(), length) == length && packet == finished);
  }
  if (size >= kHeaderLength + kTagLength && size <= kMaxFrame) {
    // A forged frame never opens.
    for (const Suite one : {Suite::kAes256Gcm, Suite::kAegis128L, Suite::kChaCha20Poly1305}) {
      Direction direction(Key{}, Direction::Use::kOpen, one);
      std::vector<uint8_t> frame = bytes;
      Require(!direction.OpenFrame(frame.data(), static_cast<uint32_t>(size - kHeaderLength - kTagLength)));
    }
  }
  return 0;
}
