// Guards the exit's own services. A dial to this host goes over loopback, which firewalls trust. So the relay first asks
// TypeScript how the firewall would treat the client itself (src/host/firewall/own-services.ts).
// A hub also asks about a dial that matches one of its own routes (src/desired-state/hub.ts).
#pragma once

#include <optional>
#include <string>
#include <unordered_map>

#include "commands.h"
#include "events.h"

namespace arctic::relay {

// The errno for the client, or the mark of the service that carries the flow on. With neither, the destination is dialed.
struct Ruling {
  int error = 0;
  uint32_t onward = 0;
};

class OwnHost {
 public:
  explicit OwnHost(Events& events);

  // Whether the kernel routes the address to this host. True if it cannot be asked.
  bool Has(const Address& address) const;
  // Whether a packet to the address would meet the forward chain.
  bool Forwards(const Address& address, int64_t now_us);
  // Nothing until `Note` has the answer.
  std::optional<Ruling> Verdict(const Open& open, bool matches_own_route, int64_t now_us);
  void Note(const OwnVerdict& verdict, int64_t now_us);

 private:
  struct Answer {
    std::optional<Ruling> ruling;
    int64_t until = 0;
  };

  Events& events_;
  const Descriptor routes_;
  std::unordered_map<std::string, Answer> answers_;
  // The last destination that was not on this host. The other OPENs of that round of the loop need not ask the kernel again.
  std::string foreign_;
  int64_t foreign_at_ = 0;
};

}  // namespace arctic::relay
