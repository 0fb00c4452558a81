// Spreads the entry's flows on TCP links over a peer's paths: measures the paths, and asks path/choice.h. A flow moves by losing
// its link.
#pragma once

#include "../flow/flows.h"

namespace arctic::relay {

class Spreader {
 public:
  Spreader(Thread& thread, Directory& directory, Links& links, Flows& flows)
      : thread_(thread), directory_(directory), links_(links), flows_(flows) {}

  // The path on which the flow gets its next link. Null if the flow may take none of the peer's paths.
  Path* Choose(Peer* peer, Flow* flow);
  // Whether the peer has a path of a better rank than this one.
  bool HasBetter(const Path* path, bool avoids_standby = false) const {
    return (path->standby && avoids_standby) || path->Rank(thread_.now()) > path->peer->BestRank(thread_.now(), avoids_standby);
  }
  // Call with each beat.
  void Review();

 private:
  // This thread's busy flows on a path.
  struct Load {
    int64_t flows = 0;
    Flow* fastest = nullptr;
    uint64_t most = 0;
  };

  std::vector<Path*> BestOf(Peer* peer, const Flow* flow) const;
  void Measure(Path* path);
  void Relieve(Path* path, Flow* flow);
  bool MayMove(const Flow* flow, int64_t stay_us) const;

  Thread& thread_;
  Directory& directory_;
  Links& links_;
  Flows& flows_;
  int64_t reviewed_at_ = 0;
  // As this thread has added them to the paths' counters.
  std::unordered_map<Path*, int64_t> counted_;
};

}  // namespace arctic::relay
