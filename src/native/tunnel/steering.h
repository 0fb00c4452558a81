// The program by which the kernel gives a datagram to the listener of its peer's thread (SO_ATTACH_REUSEPORT_CBPF). Pure.
//
// Both ends derive a receiver index from the key, so it cannot name a thread. The program therefore knows each index.
#pragma once

#include <linux/filter.h>

#include <vector>

#include "table.h"

namespace arctic::tunnel {

// The kernel compiles the program again after each change of a key, and before Linux 6.9 it takes only 20 KiB.
constexpr size_t kMaxSteeredPeers = 128;

// With more peers than that, it is SteerBySource.
std::vector<sock_filter> SteerByIndex(const Table& table, size_t threads);
// It also keeps a path on one thread, but divides evenly only among many peers.
std::vector<sock_filter> SteerBySource(size_t threads);

}  // namespace arctic::tunnel
