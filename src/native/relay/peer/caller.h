// The exit's side of callbacks (ops/docs/carrier-format.md): it dials an entry whose links do not arrive, and then dials the
// links that the entry calls for. Only the first thread does this.
//
// The entry cannot dial to see that this agent has ended, and a call link with an unread CALL ends with RST, as from a NAT. So
// the pool keeps one ordinary link to the entry as a witness. It carries nothing, and the kernel ends it with a bare FIN.
#pragma once

#include "lines.h"
#include "pool.h"

namespace arctic::relay {

class Caller {
 public:
  Caller(Thread& thread, Directory& directory, Capacity& capacity, Links& links, Lines& lines, Pool& pool)
      : thread_(thread), directory_(directory), capacity_(capacity), links_(links), lines_(lines), pool_(pool) {}

  // Call with each beat.
  void Review();
  // The peer has a new session or address. Its links have to arrive anew.
  void Renew(Path* path);
  void OnDialed(Link* link);
  void OnClosed(Link* link);
  void OnCall(Link* link, const Call& call);
  // It has a call link on the path, and it needs one.
  bool HasCallLink(const Path* path) const { return states_.count(path) > 0 && states_.at(path).link != nullptr; }
  bool IsCalling(const Path* path) const { return states_.count(path) > 0 && states_.at(path).missed_since != 0; }
  void Stop() { stopped_ = true; }

 private:
  struct State {
    Link* link = nullptr;
    // Call links whose handshake is under way, and the same for the links that were called for.
    LinkSet dials;
    size_t turning = 0;
    // A link of the entry has to arrive after this time. 0 while they do.
    int64_t missed_since = 0;
    int64_t dial_at = 0, backoff_us = 0;
    // The entry has answered a call link since its own links last arrived.
    bool answered = false;
    // The entry's links arrive at this host's API port. Only a call link to its carrier port would be better.
    bool is_served_by_api = false;
    // The call link leads to an old address, or has an old session.
    bool stale = false;
    // Of its last failed dial.
    path::Cause cause = path::Cause::kSilent;
  };

  void Review(Path* path, State& state);
  void Judge(Path* path, const State& state, int64_t patience);
  bool IsOverdue(const Path* path) const;
  bool IsUrgent(const Path* path, const State& state) const;
  bool Works(Path* path, Link* link);
  void Dial(Path* path, State& state);
  void SetWitness(Path* path, bool wanted);
  void HangUp(Path* path, State& state);

  Thread& thread_;
  Directory& directory_;
  Capacity& capacity_;
  Links& links_;
  Lines& lines_;
  Pool& pool_;
  std::unordered_map<const Path*, State> states_;
  bool stopped_ = false;
};

}  // namespace arctic::relay
