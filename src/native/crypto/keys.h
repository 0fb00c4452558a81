// The keys of a session, and the derivation that links and KCP share.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>

namespace arctic {

constexpr size_t kSessionIdLength = 16;
constexpr size_t kNonceLength = 32;

using SessionId = std::array<uint8_t, kSessionIdLength>;
using Key = std::array<uint8_t, 32>;
using Nonce = std::array<uint8_t, kNonceLength>;

// RFC 5869 with SHA-256; `info` has at most 128 bytes, `length` at most 64.
void Hkdf(const uint8_t* ikm, size_t ikm_length, const uint8_t* salt, size_t salt_length, const uint8_t* info, size_t info_length,
          uint8_t* out, size_t length);

// How frames are sealed. The dialer makes an offer in HELLO, and the acceptor chooses in WELCOME (session.h).
enum class Suite : uint8_t { kAes256Gcm = 1, kAegis128L = 2, kChaCha20Poly1305 = 3 };

// The fastest on this host. `aegis`: AEGIS-128L is allowed.
Suite FastestSuite(bool aegis);

}  // namespace arctic
