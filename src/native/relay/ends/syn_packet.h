// The SYNs that the relay itself gives to the kernel. Pure.
#pragma once

#include "../wire/frames.h"

namespace arctic::relay {

// The longest IP and TCP headers, without IPv6's extensions.
constexpr size_t kMaxSynHeaders = 120;
// The sequence number of a trial SYN (TRIAL_SEQUENCE of src/rules/tunnel/connections.ts).
constexpr uint32_t kTrialSequence = 0x41524354;

// Cuts the SYN's data off, and sets its length and its TCP checksum. Answers that length, or 0 if the headers are not whole.
size_t FinishSyn(uint8_t* packet, size_t length);

// Writes the SYN of this connection, with `serial` as its acknowledgement number. `packet` has room for kMaxSynHeaders.
size_t WriteTrial(const Open& open, uint32_t serial, uint8_t* packet);

// The checksum of RFC 1071, continued from `sum`.
uint16_t InternetChecksum(const uint8_t* bytes, size_t length, uint32_t sum = 0);

}  // namespace arctic::relay
