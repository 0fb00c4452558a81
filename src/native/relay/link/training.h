// A fresh link starts with ten segments in flight and takes a second to fill a long path. PAD of half a megabyte, answered
// with as much, opens the windows of both directions while nobody waits.
#pragma once

#include "links.h"

namespace arctic::relay {

class Training {
 public:
  Training(Thread& thread, Links& links) : thread_(thread), links_(links) {}

  void Start(Link* link);
  void Continue(Link* link);
  void OnReleased(const Link* link);

 private:
  void SendRound(Link* link);

  Thread& thread_;
  Links& links_;
};

}  // namespace arctic::relay
