// Sends the probes that path/port.h asks for, and moves a path's dials and links to the port that it has chosen.
#pragma once

#include "caller.h"

namespace arctic::relay {

class PortSearch {
 public:
  PortSearch(Thread& thread, Directory& directory, Links& links, Flows& flows, Pool& pool, Caller& caller)
      : thread_(thread), directory_(directory), links_(links), flows_(flows), pool_(pool), caller_(caller) {}

  // Call with each beat.
  void Review();
  void OnDialed(Link* link);
  void OnClosed(Link* link) { states_[link->path].probe = nullptr; }

 private:
  struct State {
    // As this thread last saw it.
    path::Port port = path::Port::kCarrier;
    Link* probe = nullptr;
  };

  void Probe(Path* path, State& state);
  void Follow(Path* path, State& state);
  void LeaveApiPort(Path* path);

  Thread& thread_;
  Directory& directory_;
  Links& links_;
  Flows& flows_;
  Pool& pool_;
  Caller& caller_;
  std::unordered_map<const Path*, State> states_;
};

}  // namespace arctic::relay
