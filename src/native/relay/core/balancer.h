// Spreads busy links evenly over the threads. The thread that accepts a connection cannot know how much it will carry, and an exit
// cannot choose the links that its peers use. So each thread measures its links, and sends some to threads with less work.
//
// Links of one thread take turns, so a link delays another by at most the smaller work of the two. A link moves to the thread where
// the sum of these delays is clearly smaller. Each move lowers the sum over all pairs of links, so steady links come to rest.
#pragma once

#include <array>

#include "flow.h"

namespace arctic::relay {

// The work of one thread's links, in classes by its power of two.
class Load {
 public:
  void Add(uint64_t work);
  void Remove(uint64_t work);
  uint64_t DelayFor(uint64_t work) const;

 private:
  struct Class {
    uint64_t links = 0, work = 0;
  };
  Class& ClassOf(uint64_t work);

  std::array<Class, 24> classes_;
};

struct Loads {
  explicit Loads(size_t threads) : by_thread(threads) {}
  std::mutex mutex;
  std::vector<Load> by_thread;
};

class Balancer {
 public:
  struct Move {
    Link* link;
    size_t to;
  };

  Balancer(Thread& thread, Loads& loads) : thread_(thread), loads_(loads), alone_(thread.count() == 1) {}

  // The link has sent or received so many bytes at once.
  void Note(Link* link, size_t bytes) {
    if (alone_) return;
    if (link->work == 0) Add(link);
    link->work += bytes + kCallWork;
  }
  void Add(Link* link);
  void Remove(Link* link) { active_.erase(link); }
  // Call at the end of each round.
  std::vector<Move> Plan() { return std::exchange(due_, false) ? Review() : std::vector<Move>(); }
  // A planned move has not happened.
  void Cancel(const Move& move);

 private:
  // Relaying the smallest message takes about 10 us, as long as this much bulk.
  static constexpr size_t kCallWork = 16 * 1024;

  std::vector<Move> Review();
  void Schedule();

  Thread& thread_;
  Loads& loads_;
  const bool alone_;
  LinkSet active_;
  Timer timer_;
  bool due_ = false;
};

}  // namespace arctic::relay
