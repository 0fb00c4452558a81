// The exit: decides on each OPEN, and connects to its destination.
#pragma once

#include "../config/own_host.h"
#include "../flow/flows.h"
#include "dialer.h"
#include "dials.h"
#include "junction.h"
#include "trials.h"

namespace arctic::relay {

class Exit : public FlowOwner {
 public:
  // `dialed` has the `ends` of the flows of all threads.
  Exit(Thread& thread, Directory& directory, Capacity& capacity, Links& links, Flows& flows, OwnHost& own_host, Dials& dialed,
       Junction& junction, Trials& trials)
      : thread_(thread),
        directory_(directory),
        capacity_(capacity),
        links_(links),
        flows_(flows),
        own_host_(own_host),
        dialed_(dialed),
        junction_(junction),
        trials_(trials) {}

  // Both answer false for a frame that the format does not allow.
  bool HandleOpen(Link* link, const uint8_t* payload, size_t length);
  bool OnRefusedFrame(Link* link, FrameType type, const uint8_t* payload, size_t length);
  // Decides again on the OPENs that wait.
  void ServeEarly();
  void Set(const SetRules& change);
  void Set(const SetAccess& change) { access_ = change; }
  // Ends the wait of the link's OPEN, if it has one.
  std::unique_ptr<Open> TakeEarly(Link* link);
  void FinishConnect(Flow* flow);
  // Events of a flow that waits for its outcome from the junction.
  void OnJunction(Flow* flow);
  // Answers an OPEN or RESUME with RESET, and waits for the entry to end its direction.
  void Refuse(Link* link, int error);
  void AppendOpened(Link* link);
  // Whether this exit has dialed an accepted connection itself, for a service of this peer.
  bool HasDialed(int fd, const std::string& peer) const;

 private:
  void OnClosing(Flow* flow, int error) override;
  void OnEnded(Flow* flow) override;
  bool Allowed(const Link* link, const Open& open) const;
  bool ServeOpen(Link* link, Open* open);
  // Serves the link's waiting OPEN if it can be decided now.
  void ServeEarly(Link* link);
  void RefuseEarlyAfter(Link* link, int64_t wait_us);
  // The verdict of this host's forward rules. Without one yet, it has set the link's timer to ask again.
  std::optional<bool> PassesTrial(Link* link, const Open& open);
  // Null if the flow is in no loop.
  const char* LoopOf(const Open& open, const Ruling& ruling);
  void Opened(Flow* flow);
  void ServeTest(Link* link, Open open);
  void RefuseOpen(Link* link, const Open& open);
  void SendOpened(Flow* flow);

  Thread& thread_;
  Directory& directory_;
  Capacity& capacity_;
  Links& links_;
  Flows& flows_;
  OwnHost& own_host_;
  Dials& dialed_;
  Junction& junction_;
  Trials& trials_;
  RuleBook rules_;
  SetAccess access_;
  bool settling_ = false;
  Dialer dialer_;
  LinkSet early_;
};

}  // namespace arctic::relay
