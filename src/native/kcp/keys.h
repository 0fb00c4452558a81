// Handshake and key schedule of an association (ops/docs/carrier-format.md). Carrier keys, session ids and nonces are
// those of the TCP links; labels differ, so no key is ever shared with one.
#pragma once

#include <memory>

#include "../crypto/replay_window.h"
#include "../crypto/traffic_key.h"
#include "../path/number.h"
#include "datagram.h"

namespace arctic::kcp {

constexpr size_t kMac = 16;
constexpr size_t kHelloLength = 8 + kSessionIdLength + kNonceLength + kMac;
constexpr size_t kWelcomeLength = 12 + kNonceLength + kMac;

struct Hello {
  // The dialer's name for the association.
  uint32_t association = 0;
  SessionId session{};
  Nonce nonce{};
  // As the dialer numbers it. Unless it is 0, both nonces begin with the name of their sender's bundle.
  path::Number path = 0;
};

// A dialer offers a suite other than AES-256-GCM inside its nonce, where an acceptor that does not know the suite sees random
// bytes: the last 8 are a MAC of the others under a key for that suite. The other 24 stay random.
void WriteOffer(Suite suite, const Key& carrier_key, bool initiator, Hello* hello);
Suite ReadOffer(const Hello& hello, const Key& carrier_key, bool initiator);

struct Welcome {
  uint32_t dialer = 0, acceptor = 0;
  Nonce nonce{};
  // What both seal with; AEGIS-128L only when HELLO offers it.
  Suite suite = Suite::kAes256Gcm;
};

// `initiator`: the dialer of the association is the initiator of the session.
void EncodeHello(const Hello& hello, const Key& carrier_key, bool initiator, uint8_t* to);
// Which session it names, before it is believed. False when it cannot be a HELLO.
bool PeekHello(const uint8_t* bytes, size_t length, Hello* hello);
// Whether it was made by one who has the key. In constant time.
bool ProveHello(const uint8_t* bytes, const Key& carrier_key, bool initiator);

// A secret for each direction, and one that proves WELCOME.
struct Secrets {
  Key to_acceptor, to_dialer, confirm;
  ~Secrets();
};
void DeriveSecrets(const Key& carrier_key, const SessionId& id, bool initiator, const Nonce& dialer, const Nonce& acceptor,
                   Secrets* secrets);

// `hello` are the kHelloLength bytes that it answers.
void EncodeWelcome(const Welcome& welcome, const uint8_t* hello, const Secrets& secrets, uint8_t* to);
bool PeekWelcome(const uint8_t* bytes, size_t length, Welcome* welcome);
bool ProveWelcome(const uint8_t* bytes, const uint8_t* hello, const Secrets& secrets);

constexpr std::string_view kKeyLabel = "arctic v1 kcp";

class Sealer {
 public:
  Sealer(const Key& secret, Suite suite) : key_(std::make_unique<TrafficKey>(kKeyLabel, secret, true, suite)) {}
  // Writes the header, too. Counts datagrams under the key in force.
  bool Seal(DatagramHeader header, uint8_t* datagram, size_t text);
  void Rekey();
  uint64_t sealed() const { return sealed_; }

 private:
  std::unique_ptr<TrafficKey> key_;
  uint8_t epoch_ = 0;
  uint64_t sealed_ = 0;
};

// Follows the sender's changes of key, keeps the last one for stragglers, and lets no datagram pass twice.
class Opener {
 public:
  Opener(const Key& secret, Suite suite);
  // The text behind the header is decrypted in place; false for anything forged, repeated or too old.
  bool Open(const DatagramHeader& header, uint8_t* datagram, size_t text, int64_t now_us);
  uint64_t highest() const { return data_.highest(); }
  // Datagrams the peer has sent, as far as is known here.
  uint64_t expected() const { return data_.highest() + control_.highest(); }

 private:
  static constexpr int64_t kStragglersUs = 5'000'000;
  std::unique_ptr<TrafficKey> current_, next_, previous_;
  uint8_t epoch_ = 0;
  int64_t changed_at_ = 0;
  ReplayWindow data_, control_;
};

}  // namespace arctic::kcp
