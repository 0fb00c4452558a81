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
  // The peer knows the frames that resume a flow.
  bool resumes = false;
  // The peer knows ChaCha20-Poly1305. An older one would close the link.
  bool chacha = false;
  // The peer tells paths apart by their numbers.
  bool paths = false;
  // The peer keeps the idle links and associations of a standby through long pauses (path/rest.h).
  bool rests = false;
  // The peer knows KCP's brief acknowledgement (kcp/datagram.h).
  bool brief_acks = false;
  // The peer leaves to the tunnel the connections that its relay cannot take.
  bool spills = false;
  bool retired = false;
  ~Session();

  // `fastest` is this host's FastestSuite.
  Suite Offer(Suite fastest) const { return fastest == Suite::kChaCha20Poly1305 && !chacha ? Suite::kAes256Gcm : fastest; }
  // ChaCha20-Poly1305 if either end wants it, AEGIS-128L if both do, else AES-256-GCM.
  Suite Choose(Suite fastest, Suite offered) const {
    const Suite own = Offer(fastest);
    if (own == Suite::kChaCha20Poly1305 || offered == Suite::kChaCha20Poly1305) return Suite::kChaCha20Poly1305;
    return own == offered ? own : Suite::kAes256Gcm;
  }
};

}  // namespace arctic
