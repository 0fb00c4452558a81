// The access rules, for the TCP connections that the relay carries. projections/access/policy.ts defines their meaning.
#pragma once

#include <algorithm>
#include <memory>
#include <string>
#include <tuple>
#include <unordered_map>
#include <vector>

#include "../../base/reader.h"
#include "../../base/route_choice.h"
#include "../wire/frames.h"

namespace arctic::relay {

// Ranges of addresses of both families.
class AddressRanges {
 public:
  // The width of an address, and its bytes as two numbers.
  using Point = std::tuple<uint8_t, uint64_t, uint64_t>;

  static Point PointOf(const Address& address) {
    uint64_t halves[2] = {};
    for (size_t at = 0; at < address.width && at < 16; at += 1) halves[at / 8] = halves[at / 8] << 8 | address.bytes[at];
    return {address.width, halves[0], halves[1]};
  }

  // Encoding of each range: u8 width, the first address, the last address. False unless they are sorted and apart.
  bool Read(Reader in) {
    while (!in.done()) {
      Address ends[2];
      ends[0].width = ends[1].width = in.U8();
      if (ends[0].width != 4 && ends[0].width != 16) return false;
      for (Address& end : ends) std::generate_n(end.bytes, end.width, [&in] { return in.U8(); });
      const Range range{PointOf(ends[0]), PointOf(ends[1])};
      if (!in.ok() || range.last < range.first || (!ranges_.empty() && range.first <= ranges_.back().last)) return false;
      ranges_.push_back(range);
    }
    return true;
  }

  bool Has(const Point& point) const {
    const auto found =
        std::partition_point(ranges_.begin(), ranges_.end(), [&point](const Range& one) { return one.last < point; });
    return found != ranges_.end() && found->first <= point;
  }

 private:
  struct Range {
    Point first, last;
  };
  std::vector<Range> ranges_;
};

struct AccessRule {
  uint32_t counter = 0;
  bool denies = false;
  RouteChoice ports;
  AddressRanges sources, destinations;
  // Sorted. The rule also matches a source of these sites that is in no site's list.
  std::vector<uint32_t> origins;
};

// A peer, or with an empty id this host.
struct AccessSender {
  std::string peer;
  // 0 if it is no site's gateway.
  uint32_t site = 0;
  // A limited member may show only `own` of the listed addresses.
  bool limited = false;
  AddressRanges own;
};

class AccessPolicy {
 public:
  AccessPolicy() = default;
  AccessPolicy(std::vector<AccessRule> rules, AddressRanges listed, const std::vector<AccessSender>& senders)
      : rules_(std::move(rules)), listed_(std::move(listed)) {
    for (const AccessSender& sender : senders) senders_[sender.peer] = sender;
  }

  // The rule that denies the connection, or null.
  const AccessRule* Denial(const std::string& peer, const Address& client, const Open& open) const {
    if (rules_.empty() || open.IsLineTest()) return nullptr;
    const AddressRanges::Point source = AddressRanges::PointOf(client), destination = AddressRanges::PointOf(open.destination);
    const auto sender = senders_.find(peer);
    const bool known = sender != senders_.end(), listed = listed_.Has(source);
    const bool forged = known && listed && sender->second.limited && !sender->second.own.Has(source);
    const uint32_t origin = known && (forged || !listed) ? sender->second.site : 0;
    const auto found = std::find_if(rules_.begin(), rules_.end(), [&](const AccessRule& rule) {
      return (rule.denies || !forged) && rule.destinations.Has(destination) &&
             (rule.sources.Has(source) || std::binary_search(rule.origins.begin(), rule.origins.end(), origin)) &&
             rule.ports.Takes(open.destination.bytes, IPPROTO_TCP, open.destination_port);
    });
    return found != rules_.end() && found->denies ? &*found : nullptr;
  }

 private:
  std::vector<AccessRule> rules_;
  AddressRanges listed_;
  std::unordered_map<std::string, AccessSender> senders_;
};

// Replaces the rules, and resets the flows that they deny. All threads share the policy.
struct SetAccess {
  std::shared_ptr<const AccessPolicy> policy = std::make_shared<AccessPolicy>();
};

}  // namespace arctic::relay
