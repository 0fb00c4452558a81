// Looks after the links and flows of one thread that are idle, and ends flows whose client or server has vanished.
#pragma once

#include "flows.h"

namespace arctic::relay {

class Watchdog {
 public:
  Watchdog(Thread& thread, Links& links, Flows& flows, Congestion& congestion) : thread_(thread), links_(links), flows_(flows), congestion_(congestion) {}

  // Checks now, and from then on at an interval that follows from the limits.
  void Check();

 private:
  void CheckFlows();
  void CloseSurplus(Path* path, std::vector<Link*>* links);
  void PingIdle(Path* path, const std::vector<Link*>& links);
  void SendHeartbeat(Link* link);
  int64_t MovedAt(Flow* flow);

  Thread& thread_;
  Links& links_;
  Flows& flows_;
  Congestion& congestion_;
  Timer timer_;
  // Most flows of all threads since memory was given back.
  size_t peak_flows_ = 0;
};

}  // namespace arctic::relay
