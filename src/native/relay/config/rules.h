// The dials that the routes of a service allow at its exit. Rules are immutable, so all threads share them, and a change swaps
// one pointer.
#pragma once

#include <string.h>

#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "../../base/reader.h"
#include "../../base/route_choice.h"
#include "../../base/sorted_keys.h"
#include "../wire/frames.h"

namespace arctic::relay {

// For loopback, unspecified and multicast addresses the length of their prefix, else -1. A rule has to name these: `0.0.0.0/0`
// does not include the exit's loopback.
inline int SpecialPrefix(const Address& address) {
  const uint8_t first = address.bytes[0];
  if (address.width == 4) {
    if (first == 127 || first == 0) return 8;
    return first >= 224 ? 3 : -1;
  }
  if (first == 0xff) return 8;
  for (int index = 0; index < 15; index += 1) {
    if (address.bytes[index] != 0) return -1;
  }
  return address.bytes[15] <= 1 ? 128 : -1;
}

// The routes with one address width and one pair of prefix lengths.
struct RuleClass {
  // In place of a length: the routes do not look at that side.
  static constexpr uint8_t kAny = 0xff;

  uint8_t width = 4, source = kAny, destination = kAny;
  // The networks of each route, source first. Sorted.
  std::vector<uint8_t> keys;
  // One for each key if the routes are narrowed, else none.
  std::vector<RouteChoice> choices;
  // Sorted keys that many services share, or null. With it the class allows these, and `keys` are the exceptions.
  std::shared_ptr<const std::vector<uint8_t>> list = nullptr;

  size_t key_length() const { return (source == kAny ? 0 : width) + (destination == kAny ? 0 : width); }

  // Reads the choices, if there are any. False if the class is malformed.
  bool Complete(Reader in) {
    if ((width != 4 && width != 16) || key_length() == 0 || keys.size() % key_length() != 0) return false;
    if ((source != kAny && source > width * 8) || (destination != kAny && destination > width * 8)) return false;
    while (!in.done()) {
      if (!choices.emplace_back().Read(in, width)) return false;
    }
    if (list) return choices.empty() && list->size() % key_length() == 0;
    return choices.empty() || choices.size() == keys.size() / key_length();
  }

  bool Allows(const Open& open) const {
    const size_t length = key_length();
    if (length == 0 || open.source.width != width || open.destination.width != width) return false;
    const int min_prefix = std::max<int>(SpecialPrefix(open.destination), MinPrefixTo(open.destination.bytes, width));
    if ((destination == kAny ? 0 : destination) < min_prefix) return false;
    uint8_t wanted[32];
    WriteNetwork(open.destination, destination, WriteNetwork(open.source, source, wanted));
    if (list) return HasKey(*list, wanted, length) && !HasKey(keys, wanted, length);
    for (size_t at = FirstKey(keys, wanted, length); IsKeyAt(keys, at, wanted, length); at += 1) {
      if (choices.empty() || choices[at].Takes(open.destination.bytes, IPPROTO_TCP, open.destination_port)) return true;
    }
    return false;
  }

  // Returns the end of the bytes written.
  static uint8_t* WriteNetwork(const Address& address, uint8_t prefix, uint8_t* out) {
    if (prefix == kAny) return out;
    for (int index = 0; index < address.width && index < 16; index += 1) {
      const int bits = prefix - index * 8;
      *out++ = static_cast<uint8_t>(address.bytes[index] & (bits >= 8 ? 0xff : bits <= 0 ? 0 : 0xff00 >> bits));
    }
    return out;
  }
};

using Rules = std::vector<RuleClass>;

inline bool AnyAllows(const Rules& rules, const Open& open) {
  return std::any_of(rules.begin(), rules.end(), [&open](const RuleClass& one) { return one.Allows(open); });
}

using ServiceRules = std::pair<std::string, std::shared_ptr<const Rules>>;

// Replaces the rules of these services, by id.
struct SetRules {
  std::vector<ServiceRules> services;
  // The tunnel's device and table may not have these rules yet, so no trial SYN can be trusted.
  bool settling = false;
};

// The rules in force on one thread.
class RuleBook {
 public:
  void Set(const SetRules& change) {
    for (const auto& [id, rules] : change.services) {
      if (rules->empty()) {
        services_.erase(id);
      } else {
        services_[id] = rules;
      }
    }
  }

  bool Allows(const Open& open) const { return Matches(open.service, open); }
  // A hub's own routes have the empty id, which no service has.
  bool MatchesOwnRoute(const Open& open) const { return Matches("", open); }

 private:
  bool Matches(const std::string& id, const Open& open) const {
    const auto found = services_.find(id);
    return found != services_.end() && AnyAllows(*found->second, open);
  }

  std::unordered_map<std::string, std::shared_ptr<const Rules>> services_;
};

}  // namespace arctic::relay
