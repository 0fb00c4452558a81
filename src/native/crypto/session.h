// What two peers have agreed on before any carrier: a public name and a secret.
#pragma once

#include <string>

#include "keys.h"

namespace arctic {

struct Session {
  SessionId id;
  Key key;
  std::string peer;
  bool initiator = false;
  bool retired = false;
  ~Session();
};

// ChaCha20-Poly1305 if either end wants it, AEGIS-128L if both do, else AES-256-GCM. `own` is this host's FastestSuite.
inline Suite ChooseSuite(Suite own, Suite offered) {
  if (own == Suite::kChaCha20Poly1305 || offered == Suite::kChaCha20Poly1305) return Suite::kChaCha20Poly1305;
  return own == offered ? own : Suite::kAes256Gcm;
}

}  // namespace arctic
