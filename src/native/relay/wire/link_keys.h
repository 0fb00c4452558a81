// Key schedule and sealing of a link (ops/docs/carrier-format.md), on the OpenSSL the node binary exports.
#pragma once

#include <cstdint>
#include <memory>

#include "../../crypto/traffic_key.h"
#include "../../path/number.h"
#include "frames.h"

namespace arctic::relay {

constexpr size_t kHelloLength = 4 + kSessionIdLength + kNonceLength;
constexpr size_t kWelcomeLength = 4 + kNonceLength;

// `best` is what the dialer can and is ready for, and `path` is its number for the path.
void EncodeHello(const SessionId& id, const Nonce& nonce, Suite best, uint8_t* bytes, path::Number path = 0);
bool DecodeHello(const uint8_t* bytes, SessionId* id, Nonce* nonce, Suite* best, path::Number* path);
void EncodeWelcome(const Nonce& nonce, Suite suite, uint8_t* bytes);
bool DecodeWelcome(const uint8_t* bytes, Nonce* nonce, Suite* suite);

struct Secrets {
  Key to_acceptor, to_dialer, transcript;
  ~Secrets();
};

// The transcript is of HELLO and WELCOME as they were sent, so neither offer nor choice can be changed on the way.
void DeriveSecrets(const SessionId& id, const Key& key, bool dialer_is_initiator, const Nonce& dialer, const Nonce& acceptor,
                   Suite offered, Suite chosen, Secrets* secrets, path::Number path = 0);

// One direction of a link: key, IV and counter. A nonce is used once because the counter only moves on, and a key ends
// with its counter (kHardLimit).
class Direction {
 public:
  enum class Use { kSeal, kOpen };
  Direction(const Key& secret, Use use, Suite suite)
      : key_(std::make_unique<TrafficKey>("arctic v1 carrier", secret, use == Use::kSeal, suite)) {}

  // Frames sealed or opened under the key in force.
  uint64_t counter() const { return counter_; }
  // Seals `length` bytes at `frame + kHeaderLength` in place and writes header and tag around them.
  bool Seal(FrameType type, uint8_t* frame, uint32_t length) { return Seal(type, frame + kHeaderLength, frame, length); }
  // The same for bytes that lie elsewhere, and stay as they are.
  bool Seal(FrameType type, const uint8_t* plain, uint8_t* frame, uint32_t length);
  // Opens the payload behind a header of `length` in place; false when the tag does not fit.
  bool OpenFrame(uint8_t* frame, uint32_t length);
  // The old key cannot be had from the new one.
  void Rekey();

 private:
  static constexpr uint64_t kHardLimit = 1u << 22;

  std::unique_ptr<TrafficKey> key_;
  uint64_t counter_ = 0;
};

}  // namespace arctic::relay
