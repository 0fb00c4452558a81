#include "traffic_key.h"

#include <openssl/crypto.h>

#include <string>

#include "../base/byte_order.h"

namespace arctic {

TrafficKey::TrafficKey(std::string_view label, const Key& secret, bool sealing, Suite suite)
    : label_(label), sealing_(sealing), suite_(suite), secret_(secret) {
  const bool aegis = suite == Suite::kAegis128L, chacha = suite == Suite::kChaCha20Poly1305;
  const std::string name = aegis ? " aegis" : chacha ? " chacha" : "";
  Key key{};
  Expand(name + " key", key.data(), aegis ? 16 : key.size());
  Expand(name + " iv", iv_.bytes, aegis ? 16 : 12);
  cipher_ = std::make_unique<Cipher>(aegis    ? Aead::kAegis128L
                                     : chacha ? Aead::kChaCha20Poly1305
                                              : Aead::kAes256Gcm,
                                     key.data(), sealing);
  OPENSSL_cleanse(key.data(), key.size());
}

TrafficKey::~TrafficKey() { OPENSSL_cleanse(secret_.data(), secret_.size()); }

void TrafficKey::Expand(std::string_view name, uint8_t* out, size_t length) const {
  const std::string info = std::string(label_).append(name);
  Hkdf(secret_.data(), secret_.size(), nullptr, 0, reinterpret_cast<const uint8_t*>(info.data()), info.size(), out, length);
}

std::unique_ptr<TrafficKey> TrafficKey::Next() const {
  Key next;
  Expand(" next", next.data(), next.size());
  auto key = std::make_unique<TrafficKey>(label_, next, sealing_, suite_);
  OPENSSL_cleanse(next.data(), next.size());
  return key;
}

CipherNonce TrafficKey::NonceOf(uint64_t counter) const {
  CipherNonce nonce = iv_;
  uint8_t* last = nonce.bytes + (suite_ == Suite::kAegis128L ? 8 : 4);
  Store64(last, Load64(last) ^ counter);
  return nonce;
}

}  // namespace arctic
