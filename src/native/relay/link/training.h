// A fresh link starts with ten segments in flight and takes a second to fill a long path. PAD of half a megabyte, answered
// with as much, opens the windows of both directions while nobody waits.
#pragma once

#include "links.h"

namespace arctic::relay {

// Limits the trainings of links to one peer, for all threads together.
class TrainingQuota {
 public:
  // Without `needed`, only the peer's first links are trained.
  bool Take(bool needed, int64_t now_us);

 private:
  std::mutex mutex_;
  uint32_t taken_ = 0;
  uint64_t ever_ = 0;
  int64_t since_ = 0;
};

class Training {
 public:
  Training(Thread& thread, Links& links, ByPeer<TrainingQuota>& quotas) : thread_(thread), links_(links), quotas_(quotas) {}

  void Start(Link* link);
  void Continue(Link* link);
  void OnReleased(const Link* link);

 private:
  void SendRound(Link* link);

  Thread& thread_;
  Links& links_;
  ByPeer<TrainingQuota>& quotas_;
};

}  // namespace arctic::relay
