// Feeds bytes to every decoder of the native relay. `LLVMFuzzerTestOneInput` is libFuzzer's entry; driver.cc calls the
// same function where there is no clang.
#include <stdlib.h>
#include <string.h>

#include <vector>

#include "../../../src/native/relay/commands.h"
#include "../../../src/native/relay/frames.h"
#include "../../../src/native/relay/link_keys.h"
#include "../../../src/native/relay/syn_queue.h"
#include "routes.h"

using namespace arctic::relay;

namespace {

void Require(bool holds) {
  if (!holds) abort();
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  // A copy of exactly this size: a read past its end is found.
  const std::vector<uint8_t> bytes(data, data + size);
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
  if (size >= kHelloLength && DecodeHello(bytes.data(), &id, &nonce, &suite)) {
    uint8_t again[kHelloLength];
    EncodeHello(id, nonce, suite, again);
    Require(memcmp(again, bytes.data(), sizeof again) == 0);
  }
  if (size >= kWelcomeLength && DecodeWelcome(bytes.data(), &nonce, &suite)) {
    uint8_t again[kWelcomeLength];
    EncodeWelcome(nonce, suite, again);
    Require(memcmp(again, bytes.data(), sizeof again) == 0);
  }
  if (const std::optional<Command> command = DecodeCommand(bytes.data(), size); command && std::holds_alternative<SetRules>(*command)) {
    for (const auto& service : std::get<SetRules>(*command).services) {
      for (const RuleClass& one : *service.second) {
        Open dial;
        dial.source.width = dial.destination.width = one.width;
        dial.destination.bytes[0] = 10;
        Require(!one.Allows(dial) || !one.keys.empty());
      }
    }
  }
  Syn syn;
  if (DecodeSyn(bytes.data(), size, &syn) && syn.mark != 0) Require(syn.quoted >= 40 && syn.quoted <= sizeof syn.quote);
  if (size >= kHeaderLength + kTagLength && size <= kMaxFrame) {
    // A forged frame never opens.
    for (const Suite one : {Suite::kAes256Gcm, Suite::kAegis128L}) {
      Direction direction(Key{}, Direction::Use::kOpen, one);
      std::vector<uint8_t> frame = bytes;
      Require(!direction.OpenFrame(frame.data(), static_cast<uint32_t>(size - kHeaderLength - kTagLength)));
    }
  }
  return 0;
}
