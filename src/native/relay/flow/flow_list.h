// The view of flows for operators.
#pragma once

#include "flows.h"

namespace arctic::relay {

// The largest flows of a service, or of all services if its id is empty.
std::vector<Events::Listed> ListFlows(const Flows& all, const std::string& service, int64_t now_us);

}  // namespace arctic::relay
