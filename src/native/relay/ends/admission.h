// Decides when the entry answers a captured SYN. A destination that has lately accepted a connection is "known", and its SYNs pass
// at once. Any other SYN waits while the exit dials, and then gets the destination's own answer. If too many wait, it takes the tunnel.
#pragma once

#include <string>
#include <unordered_map>
#include <vector>

#include "../config/directory.h"
#include "syn_queue.h"

namespace arctic::relay {

struct Flow;

// The known destinations and the dials for waiting SYNs, shared by all threads.
class Destinations {
 public:
  // False if the firewall has never sent a SYN to the queue, as on a kernel without a rule for that.
  bool in_use() const { return in_use_; }
  // Whether a SYN may pass at once.
  bool Passes(const std::string& destination, int64_t now_us);
  // The outcome of every flow's dial, held or not.
  void Connected(const Open& open, const ServiceState& service, int64_t begun_at, int64_t now_us);
  void Failed(const Open& open, const ServiceState& service, int error, int64_t now_us);

  void AddDial(const Open& open, size_t thread);
  void RemoveDial(const Open& open, size_t thread);
  // The thread whose Admission holds a flow for this connection.
  std::optional<size_t> HolderOf(const Open& open);
  // Whether this client may have another of `most_dials`.
  bool HasRoom(const Open& open, size_t most_dials);

  // SYNs without a verdict.
  std::atomic<size_t> waiting{0};

 private:
  struct Known {
    // Moves closer when a SYN passes, and away again when the destination accepts.
    int64_t until = 0;
    int64_t took_us = 0;
    // The exit's firewall has passed some of its SYNs and not others, so each one waits for its own verdict until then.
    int64_t varies_until = 0;
  };

  std::atomic<bool> in_use_{false};
  std::atomic<bool> has_dials_{false};
  std::mutex mutex_;
  // By connection. Around a change of its service, two threads may hold one.
  std::unordered_multimap<std::string, size_t> holders_;
  std::unordered_map<std::string, size_t> dials_by_client_;
  std::unordered_map<std::string, Known> known_;
  int64_t pruned_at_ = 0;
};

// One thread's part of the waiting SYNs.
class Admission {
 public:
  Admission(std::shared_ptr<Descriptor> socket, uint16_t number, size_t thread, const int64_t* now_us, Destinations& destinations)
      : queue_(std::move(socket), number), thread_(thread), now_us_(*now_us), destinations_(destinations) {}

  SynQueue& queue() { return queue_; }

  // True if the SYN needs a dial of its own: the caller then holds it or fails it. Otherwise it is taken care of.
  bool NeedsDial(const Syn& syn, const ServiceState& service, size_t most_dials, bool crowded);
  void Hold(const Syn& syn, const ServiceState& service, Flow* flow);
  // The client has completed its handshake. Answers the flow that was dialed for it, or nullptr.
  Flow* Take(const Open& open);

  // The exit has connected a flow.
  void Connected(const Open& open);
  // A held flow ends before it was taken.
  void Release(const Open& open, int error);

 private:
  struct Dial {
    Flow* flow = nullptr;
    std::string destination;
    int64_t begun_at = 0;
    // The flow's own SYN, then those that share its outcome. Empty once they have passed.
    std::vector<Syn> syns;
  };

  // Gives the verdicts; 0 accepts.
  void Settle(Dial* dial, int error);
  Flow* Remove(const Open& open, int error);

  SynQueue queue_;
  const size_t thread_;
  const int64_t& now_us_;
  Destinations& destinations_;
  // By connection.
  std::unordered_map<std::string, Dial> dials_;
  // By destination: the newest dial without an outcome.
  std::unordered_map<std::string, Dial*> newest_;
};

}  // namespace arctic::relay
