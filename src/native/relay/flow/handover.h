// Moves the flows of one thread into a parcel, and those of a parcel onto a thread.
#pragma once

#include "../core/parcel.h"
#include "flows.h"

namespace arctic::relay {

// Closes all links. The resumable flows go into the parcel, and the others stay for the caller to reset.
void HandOver(Thread& thread, Links& links, Flows& flows, ParcelWriter& parcel);

// Continues the flow, suspended. Null if its service has changed or has no room; the caller then closes its socket.
Flow* TakeOver(Inheritance::Heir& heir, FlowOwner* owner, Directory& directory, Capacity& capacity, Flows& flows);

}  // namespace arctic::relay
