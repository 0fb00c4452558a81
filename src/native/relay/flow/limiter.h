// Holds flows to the bandwidth limit of their service. A flow that has to wait is not read, so TCP slows its sender down.
// A small message of a flow that has sent little lately does not wait.
#pragma once

#include "../core/flow.h"

namespace arctic::relay {

class Limiter {
 public:
  explicit Limiter(Thread& thread) : thread_(thread) {}

  // Bytes that a flow of a limited service may read now. With 0, the flow gets a turn when its time has come.
  size_t Allow(Flow* flow, size_t most);
  // `drained`: the flow had less than it was allowed, which ends its turn.
  void Spend(Flow* flow, size_t read, bool drained);
  // Gives the rest of the flow's ration back.
  void Settle(Flow* flow);
  // After a change of the configuration: a flow does not wait for a limit that was replaced.
  void Review(Flow* flow);
  // The flow leaves this thread. It keeps its place in the line, and Allow on the other thread resumes the wait.
  void Suspend(Flow* flow) { flow->ration.timer.Cancel(); }

 private:
  void EndWait(Flow* flow);

  Thread& thread_;
};

}  // namespace arctic::relay
