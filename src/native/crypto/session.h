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
  bool retired = false;
  ~Session();
};

}  // namespace arctic
