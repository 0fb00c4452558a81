// A flow as one agent leaves it to the next (ops/docs/carrier-format.md, "The parcel"). It holds no key. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "../config/roster.h"

namespace arctic::relay {

struct StoredFlow {
  Side side = Side::kEntry;
  std::string peer;
  Open open;
  // See Flow and Continuity.
  bool has_socket = false, transparent = false, connecting = false, connected = false, urgent = false;
  bool sent_finish = false, received_finish = false;
  std::string ends;
  SessionId opened_under{};
  int64_t begun_at = 0, suspended_at = 0;
  uint64_t bytes_in = 0, bytes_out = 0, acknowledged = 0, open_us = 0;
  uint32_t attempt = 0, resumes = 0;
  // `retained` ends at `bytes_in`. Both are views of the caller's bytes.
  std::string_view parked, retained;
};

struct StoredState {
  std::vector<StoredFlow> flows;
  // By peer.
  std::vector<std::pair<std::string, Recollection>> recollections;
};

// The first bytes of the state. The last is its version.
constexpr std::string_view kStoredStateMagic = "ARF1";

// The record without `parked` and `retained`, which follow it in this order. Only their lengths are read.
std::string EncodeStoredFlow(const StoredFlow& flow);
std::string EncodeRecollection(const std::string& peer, const Recollection& recollection);
// Nothing for another version, or for bytes that no agent would have written.
std::optional<StoredState> DecodeStoredState(const uint8_t* bytes, size_t length);

}  // namespace arctic::relay
