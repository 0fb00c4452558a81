// The entry's side of callbacks (ops/docs/carrier-format.md): it calls for its links over a link that the exit has dialed, for as
// long as its own dials fail. Any thread may hold that link. The first thread probes and decides.
#pragma once

#include "lines.h"
#include "pool.h"

namespace arctic::relay {

class Callbacks {
 public:
  Callbacks(Thread& thread, Directory& directory, Links& links, Pool& pool, Lines& lines, Mail& mail)
      : thread_(thread), directory_(directory), links_(links), pool_(pool), lines_(lines), mail_(mail) {}

  // Call with each beat.
  void Review();
  void OnCallLink(Link* link);
  // The probe has got through.
  void OnProbed(Link* link);
  void OnClosed(Link* link);
  // The exit has no room for so many of the links.
  void OnCall(Link* link, const Call& call) { pool_.FailCalls(link->path, INT64_MAX, call.links, true); }
  void OnNews(const CallNews& news);
  // The peer has a new address.
  void Renew(Path* path) { states_[path].probe_at = 0; }
  void AskForKnock(const path::Id& id, uint64_t token);

 private:
  struct State {
    Link* link = nullptr;
    uint64_t number = 0;
    // On the first thread only.
    Link* probe = nullptr;
    int64_t probe_at = 0;
    // The newest call link has yet to be put to use.
    bool fresh = false;
  };

  void Decide(Path* path, State& state);
  void Switch(Path* path, bool called);
  void Announce(CallNews::Kind kind, const Path* path);

  Thread& thread_;
  Directory& directory_;
  Links& links_;
  Pool& pool_;
  Lines& lines_;
  Mail& mail_;
  std::map<Path*, State> states_;
};

}  // namespace arctic::relay
