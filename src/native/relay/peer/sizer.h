// Makes the probes that path::Size orders, and replaces the links whose segments have another size than their path. The end that
// makes a TCP connection sets the size of both directions, so an exit that calls back probes too.
#pragma once

#include "../flow/flows.h"

namespace arctic::relay {

class Sizer {
 public:
  Sizer(Thread& thread, Directory& directory, Links& links, Flows& flows)
      : thread_(thread), directory_(directory), links_(links), flows_(flows) {}

  // Call with each beat.
  void Review();
  void OnDialed(Link* link);
  // False if the format does not allow the frame on a probe.
  bool OnFrame(Link* link, FrameType type);
  void OnClosed(Link* link);

 private:
  void Probe(Path* path);
  void Fit(Link* link);

  Thread& thread_;
  Directory& directory_;
  Links& links_;
  Flows& flows_;
  // Only the first thread has any.
  LinkSet probes_;
};

}  // namespace arctic::relay
