// Tells each peer the model of the line towards it, because only the sender can measure a direction.
#pragma once

#include "links.h"

namespace arctic::relay {

class LineReports {
 public:
  LineReports(Thread& thread, Links& links) : thread_(thread), links_(links) {}

  // Call it a few times a second.
  void Send();
  // Call it with each configuration.
  void Follow(const Directory& directory);
  void OnFrame(Link* link, const uint8_t* payload);

 private:
  bool IsCpuBound();

  Thread& thread_;
  Links& links_;
  int64_t looked_at_ = 0;
  uint64_t busy_us_ = 0;
};

}  // namespace arctic::relay
