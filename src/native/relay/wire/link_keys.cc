#include "link_keys.h"

#include <openssl/crypto.h>
#include <openssl/sha.h>
#include <string.h>

#include <string_view>

namespace arctic::relay {
namespace {

// Then one digit: the suite.
constexpr char kMagic[3] = {'A', 'R', 'C'};
constexpr size_t kMagicLength = sizeof kMagic + 1;
// In HELLO, a path other than 0 takes the place of the C, with this bit.
constexpr uint8_t kPathBit = 0x80;

void EncodeMagic(Suite suite, uint8_t* bytes) {
  memcpy(bytes, kMagic, sizeof kMagic);
  bytes[sizeof kMagic] = static_cast<uint8_t>('0' + static_cast<uint8_t>(suite));
}

bool DecodeMagic(const uint8_t* bytes, Suite* suite) {
  const uint8_t digit = bytes[sizeof kMagic];
  if (memcmp(bytes, kMagic, sizeof kMagic) != 0 || digit < '1' || digit > '3') return false;
  *suite = static_cast<Suite>(digit - '0');
  return true;
}

}  // namespace

void EncodeHello(const SessionId& id, const Nonce& nonce, Suite best, uint8_t* bytes, path::Number path) {
  EncodeMagic(best, bytes);
  if (path != 0) bytes[2] = kPathBit | path;
  memcpy(bytes + kMagicLength, id.data(), id.size());
  memcpy(bytes + kMagicLength + id.size(), nonce.data(), nonce.size());
}

bool DecodeHello(const uint8_t* bytes, SessionId* id, Nonce* nonce, Suite* best, path::Number* path) {
  *path = bytes[2] > kPathBit ? bytes[2] - kPathBit : 0;
  const uint8_t magic[] = {bytes[0], bytes[1], *path == 0 ? bytes[2] : uint8_t{'C'}, bytes[3]};
  if (!path::IsValid(*path) || !DecodeMagic(magic, best)) return false;
  memcpy(id->data(), bytes + kMagicLength, id->size());
  memcpy(nonce->data(), bytes + kMagicLength + id->size(), nonce->size());
  return true;
}

void EncodeWelcome(const Nonce& nonce, Suite suite, uint8_t* bytes) {
  EncodeMagic(suite, bytes);
  memcpy(bytes + kMagicLength, nonce.data(), nonce.size());
}

bool DecodeWelcome(const uint8_t* bytes, Nonce* nonce, Suite* suite) {
  if (!DecodeMagic(bytes, suite)) return false;
  memcpy(nonce->data(), bytes + kMagicLength, nonce->size());
  return true;
}

Secrets::~Secrets() {
  OPENSSL_cleanse(to_acceptor.data(), to_acceptor.size());
  OPENSSL_cleanse(to_dialer.data(), to_dialer.size());
}

void DeriveSecrets(const SessionId& id, const Key& key, bool dialer_is_initiator, const Nonce& dialer, const Nonce& acceptor,
                   Suite offered, Suite chosen, Secrets* secrets, path::Number path) {
  constexpr std::string_view kLabel = "arctic v1 carrier link";
  uint8_t info[kLabel.size() + 1 + kSessionIdLength];
  memcpy(info, kLabel.data(), kLabel.size());
  info[kLabel.size()] = dialer_is_initiator ? 1 : 0;
  memcpy(info + kLabel.size() + 1, id.data(), id.size());
  uint8_t salt[2 * kNonceLength], out[64];
  memcpy(salt, dialer.data(), kNonceLength);
  memcpy(salt + kNonceLength, acceptor.data(), kNonceLength);
  Hkdf(key.data(), key.size(), salt, sizeof salt, info, sizeof info, out, sizeof out);
  memcpy(secrets->to_acceptor.data(), out, 32);
  memcpy(secrets->to_dialer.data(), out + 32, 32);
  OPENSSL_cleanse(out, sizeof out);
  uint8_t first[kHelloLength + kWelcomeLength];
  EncodeHello(id, dialer, offered, first, path);
  EncodeWelcome(acceptor, chosen, first + kHelloLength);
  SHA256(first, sizeof first, secrets->transcript.data());
}

void Direction::Rekey() {
  key_ = key_->Next();
  counter_ = 0;
}

bool Direction::Seal(FrameType type, const uint8_t* plain, uint8_t* frame, uint32_t length) {
  EncodeHeader(type, length, frame);
  const bool sealed = counter_ < kHardLimit && key_->Seal(counter_++, plain, frame, kHeaderLength, length);
  if (sealed && type == FrameType::kRekey) Rekey();
  return sealed;
}

bool Direction::OpenFrame(uint8_t* frame, uint32_t length) {
  const bool opened = counter_ < kHardLimit && key_->Open(counter_++, frame, kHeaderLength, length);
  if (opened && frame[0] == static_cast<uint8_t>(FrameType::kRekey)) Rekey();
  return opened;
}

}  // namespace arctic::relay
