// Flows to one peer share one path. BBR shares slowly: a flow that comes late finds the queue full, loses its first window,
// ends its search at a hundredth of its share and grows by a quarter in eight round trips. So twice a second those that the
// network limits are paced at little more than their share of what the path has carried, which empties the queue; and
// those far below their share search again, under the same ceiling. So does one alone, which may have a link that shared the
// path with others a moment ago and still believes in that share.
#pragma once

#include "paths.h"

namespace arctic::relay {

// The path to one peer, as all threads see it together. They sample their links at the same times, in numbered rounds.
class SharedPath {
 public:
  // Rates are bytes a second.
  struct Report {
    int64_t round = 0;
    // Of all the thread's senders, and of those that the network does not limit.
    double total = 0, others = 0;
    size_t limited = 0;
  };
  struct Share {
    double rate;
    // No other sender is limited by the network.
    bool alone;
  };

  // `proved` is a bandwidth that one flow has just reached, or 0.
  Share Divide(size_t thread, const Report& report, double proved);

 private:
  std::mutex mutex_;
  std::map<size_t, Report> reports_;
  int64_t round_ = 0;
  // The rate that all flows together have been seen to get.
  double carries_ = 0;
};

class Fairness {
 public:
  // Call Share at the multiples of this time.
  static constexpr int64_t kEveryUs = 500 * 1000;

  Fairness(Thread& thread, Paths& paths, ByPeer<SharedPath>& shared) : thread_(thread), paths_(paths), shared_(shared) {}

  void Share(const LinkSet& links);
  // Bytes a second; 0 removes the cap.
  static void CapRate(Link* link, uint64_t bytes_per_second);

 private:
  void Share(Peer* peer, const std::vector<Link*>& senders);

  Thread& thread_;
  Paths& paths_;
  ByPeer<SharedPath>& shared_;
};

}  // namespace arctic::relay
