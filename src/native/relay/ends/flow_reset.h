// The relay's part of `--reset-flows`. src/reconcilers/flow-reset.ts decides when, and what is spared.
#pragma once

#include <errno.h>

#include "../flow/flows.h"

namespace arctic::relay {

// A flow in any state ends here for good: the exit refuses its RESUME, and the other half of a junction sees its socket reset.
inline void ResetChosen(Thread& thread, Flows& flows, const ResetFlows& order) {
  size_t count = 0;
  for (Flow* flow : flows.Snapshot()) {
    const Open& open = flow->open;
    if (flow->dead || open.service != order.service || open.IsLineTest()) continue;
    if (!order.chosen.empty() && !AnyAllows(order.chosen, open)) continue;
    if (thread.now() - flow->begun_at < Micros(order.spared_ms) && AnyAllows(order.allowed, open)) continue;
    if (flow->fd >= 0) count += 1;
    // With this error a client whose SYN still waits repeats it, and takes the new path.
    flows.Reset(flow, ECONNABORTED);
  }
  if (count > 0) thread.Emit("reset", {{"service_id", order.service}, {"connections", count}});
}

}  // namespace arctic::relay
