// Makes the TCP links of one thread a sender of their path's line: reports what the kernel has measured, and divides the allowed
// rate among them by their weights. The kernel's BBR stays in charge below that cap. It grows by only a quarter in eight round
// trips, so a link that lags behind its share searches again, which the cap makes harmless.
#pragma once

#include "congestion.h"

namespace arctic::relay {

class Pacing {
 public:
  Pacing(Thread& thread, const LinkSet& links) : thread_(thread), links_(links) {}

  // A link on a long path has sent bulk data. The samples go on until none does.
  void Wake();

 private:
  struct Sender {
    Link* link;
    PathSample path;
    // The line holds it back, not its source or its receiver.
    bool backlogged;
  };
  struct Group {
    explicit Group(const Path& path) : share(path.ledger, true) {}
    line::Share share;
    std::vector<Sender> senders;
    line::Feedback feedback;
    // Of the senders that are not backlogged, in bytes a microsecond.
    double others = 0;
    line::Allowance allowance;
    int64_t idle_at = 0;
  };

  void Tick();
  void Sample(Link* link, Group* group);
  void Divide(Group* group, int64_t period_us);
  void Hasten(const Sender& sender, double least);
  // Bytes a second; 0 removes the cap.
  static void CapRate(Link* link, uint64_t bytes_per_second);

  Thread& thread_;
  const LinkSet& links_;
  std::unordered_map<Path*, Group> groups_;
  Timer timer_;
};

}  // namespace arctic::relay
