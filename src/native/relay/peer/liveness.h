// Tells path::Tcp what the links of one thread show, and carries out its verdicts. TCP would back off for minutes on a dead
// link, and a new one costs only round trips.
#pragma once

#include "../core/mail.h"
#include "lines.h"

namespace arctic::relay {

class Liveness {
 public:
  Liveness(Thread& thread, Links& links, Flows& flows, Congestion& congestion, Mail& mail)
      : thread_(thread), links_(links), flows_(flows), congestion_(congestion), mail_(mail) {}

  // Call with each beat. Also sends the acknowledgements that are owed.
  void Check();
  void OnSilent(Path* path, const LinksSilent& silent);

 private:
  void CheckStream(Link* link);
  void CheckLink(Link* link);
  bool OwesAnswer(const Link* link) const;
  void Judge(Link* link, const PathSample& sample, int64_t since);
  void Report(const Link* link, path::Verdict verdict, int64_t since);
  bool IsReplaceable(const Link* link) const;
  void Ping(Link* link);

  Thread& thread_;
  Links& links_;
  Flows& flows_;
  Congestion& congestion_;
  Mail& mail_;
};

}  // namespace arctic::relay
