// Resets flows on request, and when their access is withdrawn. For `--reset-flows`, src/reconcilers/flow-reset.ts decides what is
// spared.
#pragma once

#include <errno.h>

#include "../flow/flows.h"

namespace arctic::relay {

// A flow in any state ends here for good: the exit refuses its RESUME, and the other half of a junction sees its socket reset.
inline void ResetChosen(Thread& thread, Flows& flows, const ResetFlows& order) {
  size_t count = 0;
  for (Flow* flow : flows.Snapshot()) {
    const Open& open = flow->open;
    if (flow->dead || flow->service->config->account() != order.service || open.IsLineTest()) continue;
    if (!order.chosen.empty() && !AnyAllows(order.chosen, open)) continue;
    if (thread.now() - flow->begun_at < Micros(order.spared_ms) && AnyAllows(order.allowed, open)) continue;
    if (flow->fd >= 0) count += 1;
    // With this error a client whose SYN still waits repeats it, and takes the new path.
    flows.Reset(flow, ECONNABORTED);
  }
  if (count > 0) thread.Emit("reset", {{"service_id", order.service}, {"connections", count}});
}

// The entry does not wait for the exit, which may be out of reach. At a hub the exit's half of a junction decides for both.
inline void ResetDenied(Thread& thread, Flows& flows, const AccessPolicy& policy) {
  size_t count = 0;
  for (Flow* flow : flows.Snapshot()) {
    if (flow->dead) continue;
    const Open& open = flow->open;
    const Service& service = *flow->service->config;
    const bool denied = flow->side == Side::kExit
                            ? policy.Denial(service.peer, open.source, open) != nullptr
                            : open.way.hubs == 0 && policy.Denial("", service.ShownSource(open), open) != nullptr;
    if (!denied) continue;
    if (flow->fd >= 0) count += 1;
    flows.Reset(flow, ECONNABORTED);
  }
  if (count > 0) thread.Emit("withdrawn", {{"connections", count}});
}

}  // namespace arctic::relay
