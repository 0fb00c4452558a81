// Finds dead links under resumable flows within seconds. TCP would back off for minutes, and a new link costs only round trips.
#pragma once

#include "../core/mail.h"
#include "lines.h"

namespace arctic::relay {

class Pulse {
 public:
  // The period of Check.
  static constexpr int64_t kEveryUs = 250 * 1000;
  // With two round trips, the time without any answer that means an outage. TCP gets over a shorter one within 3 s by itself.
  static constexpr int64_t kOutageUs = 1250 * 1000;
  // An exit asks so much later. Its entry may be content with other signs of life, such as links in the other direction.
  static constexpr int64_t kExitWaitsUs = 3 * kEveryUs;
  // An entry with flows asks a peer that has been silent for so long.
  static int64_t QuietFor(const Presence& presence, int64_t now_us);

  Pulse(Thread& thread, Links& links, Flows& flows, Mail& mail) : thread_(thread), links_(links), flows_(flows), mail_(mail) {}

  // Also sends the acknowledgements that are owed.
  void Check();
  void OnSilent(Peer* peer, const LinksSilent& silent);

 private:
  void CheckStream(Link* link);
  void CheckLink(Link* link);
  void Judge(Link* link, int64_t rtt_us);
  void Report(const Link* link, bool all);
  bool IsReplaceable(const Link* link) const;
  void Ping(Link* link);
  void AskEntry(Link* link);

  Thread& thread_;
  Links& links_;
  Flows& flows_;
  Mail& mail_;
};

}  // namespace arctic::relay
