// The relay's limits and timeouts.
#pragma once

#include "../../crypto/keys.h"

namespace arctic::relay {

// For a connection to a destination.
constexpr int64_t kConnectUs = 10'000'000;
// The wait after a failed dial doubles from the first value to the second.
constexpr int64_t kLeastBackoffUs = 50'000, kMostBackoffUs = 2'000'000;

// src/engines/tproxy/relay-options.ts describes each. Times in milliseconds, sizes in bytes.
struct Limits {
  uint32_t warm = 0, most_links = 0, wait_timeout = 0, idle_timeout = 0, ping_every = 0;
  uint32_t idle_warm = 0, idle_after = UINT32_MAX;
  uint32_t handshake_timeout = 0, rekey_frames = 0, rekey_after = 0, user_timeout = 0, silence_timeout = 0;
  uint32_t most_flows = 0, most_service_flows = 0, most_peer_flows = 0, flow_idle_timeout = 0, keepalive = 0;
  // The operator has set a limit of flows, so those beyond it are refused.
  bool refuses = true;
  uint32_t most_handshakes = 0, most_source_handshakes = 0;
  uint32_t resume_timeout = 0, own_mark = 0;
  uint64_t socket_budget = 0, resume_budget = 0;
  // The fastest on this host.
  Suite suite = Suite::kAes256Gcm;
  // Only for the fuzzer, which fails a dial with most of its inputs.
  int64_t most_backoff_us = kMostBackoffUs;
};

}  // namespace arctic::relay
