// Keeps links quick: chooses their congestion control, and discards estimates of the kernel that are wrong.
//
// On a short path without loss BBR costs a quarter of what a core can carry, because it paces by
// timers, and it has nothing to win there; on any other one its search for the bandwidth is what makes a link quick.
// TypeScript says which kind the path to a peer is (src/engines/tproxy/path-kind.ts); until it does, a link's own handshake does.
#pragma once

#include "flow.h"
#include "locked.h"
#include "path_sample.h"

namespace arctic::relay {

// The highest bandwidth that a long flow to one peer has proved lately, on any thread.
class BestBandwidth {
 public:
  struct Proof {
    uint64_t bytes_per_second = 0;
    int64_t at = 0;
  };
  void Offer(Proof proof);
  Proof Get() const;

 private:
  mutable std::mutex mutex_;
  Proof best_;
};

class Paths {
 public:
  Paths(Thread& thread, ByPeer<BestBandwidth>& best) : thread_(thread), best_(best) {}

  void SetCongestion(int fd, bool short_path);
  void OnEstablished(Link* link);
  void ChooseCongestion(Link* link);
  // Notices a path that has become longer.
  void Follow(Link* link);
  // Adds the link's sending to its peer's counters.
  void Count(Link* link);
  // A flow begins.
  void RenewEstimate(Link* link);
  void NoteSent(Link* link, size_t bytes);
  void NoteWorth(Link* link, const Flow* flow);
  BestBandwidth::Proof Best(const Peer* peer) { return best_.Of(peer->id).Get(); }

 private:
  Thread& thread_;
  ByPeer<BestBandwidth>& best_;
};

}  // namespace arctic::relay
