#include "keys.h"

#include <openssl/crypto.h>
#include <openssl/hmac.h>
#include <string.h>

#include "aead.h"
#include "aegis128l.h"
#include "session.h"

namespace arctic {
namespace {

void Hmac(const uint8_t* key, size_t key_length, const uint8_t* data, size_t length, uint8_t* out) {
  unsigned written = 32;
  HMAC(EVP_sha256(), key, static_cast<int>(key_length), data, length, out, &written);
}

}  // namespace

void Hkdf(const uint8_t* ikm, size_t ikm_length, const uint8_t* salt, size_t salt_length, const uint8_t* info, size_t info_length,
          uint8_t* out, size_t length) {
  static constexpr uint8_t kNoSalt[32] = {};
  uint8_t prk[32];
  Hmac(salt_length == 0 ? kNoSalt : salt, salt_length == 0 ? sizeof kNoSalt : salt_length, ikm, ikm_length, prk);
  uint8_t block[32] = {}, input[32 + 128 + 1];
  size_t previous = 0;
  for (uint8_t round = 1; length > 0; round += 1) {
    memcpy(input, block, previous);
    memcpy(input + previous, info, info_length);
    input[previous + info_length] = round;
    Hmac(prk, sizeof prk, input, previous + info_length + 1, block);
    previous = sizeof block;
    const size_t take = length < sizeof block ? length : sizeof block;
    memcpy(out, block, take);
    out += take;
    length -= take;
  }
  OPENSSL_cleanse(prk, sizeof prk);
  OPENSSL_cleanse(block, sizeof block);
  OPENSSL_cleanse(input, sizeof input);
}

Suite FastestSuite(bool aegis) {
  if (aegis && HasAegis()) return Suite::kAegis128L;
  return HasAesInstructions() ? Suite::kAes256Gcm : Suite::kChaCha20Poly1305;
}

Session::~Session() { OPENSSL_cleanse(key.data(), key.size()); }

}  // namespace arctic
