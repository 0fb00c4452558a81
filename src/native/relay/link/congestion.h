// Keeps links quick: chooses their congestion control, and discards estimates of the kernel that are wrong.
//
// On a short path without loss BBR costs a quarter of what a core can carry, because it paces by
// timers, and it has nothing to win there; on any other one its search for the bandwidth is what makes a link quick.
// TypeScript says which kind the path to a peer is (src/engines/tproxy/path-kind.ts); until it does, a link's own handshake does.
#pragma once

#include "../core/flow.h"
#include "../wire/path_sample.h"

namespace arctic::relay {

class Congestion {
 public:
  explicit Congestion(Thread& thread) : thread_(thread) {}

  void Set(int fd, bool short_path);
  void OnEstablished(Link* link);
  void Choose(Link* link);
  // Notices paths that have become longer, and segments of another size. Call it about twice a second.
  void Review(const LinkSet& links);
  // Adds the link's sending to its peer's counters.
  bool Count(Link* link, PathSample* sample = nullptr);
  // A flow begins.
  void RenewEstimate(Link* link);
  void NoteSent(Link* link, size_t bytes);
  void NoteWorth(Link* link, const Flow* flow);
  // Whether a link has sent bulk data on a long path since the last call.
  bool TakeBulk() { return std::exchange(bulk_, false); }

 private:
  void Follow(Link* link);
  void NoteBulk(Link* link);

  Thread& thread_;
  bool bulk_ = false;
};

}  // namespace arctic::relay
