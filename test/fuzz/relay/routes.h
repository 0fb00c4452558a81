// Rules for tests, one class a route.
#pragma once

#include <optional>

#include "../../../src/native/relay/config/access.h"
#include "../../../src/native/relay/config/rules.h"

namespace arctic::relay {

struct Prefix {
  Address address;
  uint8_t length = 0;
};

inline Prefix Ipv4(uint8_t first, uint8_t last, uint8_t length) {
  Prefix prefix;
  prefix.address.bytes[0] = first;
  prefix.address.bytes[3] = last;
  prefix.length = length;
  return prefix;
}

inline RuleClass Route(const std::optional<Prefix>& source, const std::optional<Prefix>& destination) {
  RuleClass one;
  if (source) one.source = source->length;
  if (destination) one.destination = destination->length;
  for (const std::optional<Prefix>& side : {source, destination}) {
    if (!side) continue;
    uint8_t network[16];
    one.width = side->address.width;
    one.keys.insert(one.keys.end(), network, RuleClass::WriteNetwork(side->address, side->length, network));
  }
  return one;
}

inline SetRules Allow(const std::string& service, const Rules& rules = {Route({}, Ipv4(127, 0, 8))}) {
  SetRules change;
  change.services.emplace_back(service, std::make_shared<Rules>(rules));
  return change;
}

}  // namespace arctic::relay
