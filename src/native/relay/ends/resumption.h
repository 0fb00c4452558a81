// Brings suspended flows and new links together, also across threads, and ends the flows that have waited in vain.
#pragma once

#include <set>

#include "entry.h"
#include "exit.h"

namespace arctic::relay {

class Resumption {
 public:
  Resumption(Thread& thread, Directory& directory, Links& links, Flows& flows, Pool& pool, Lines& lines, Entry& entry, Exit& exit,
             Mail& mail)
      : thread_(thread),
        directory_(directory),
        links_(links),
        flows_(flows),
        pool_(pool),
        lines_(lines),
        entry_(entry),
        exit_(exit),
        mail_(mail) {}

  // RESUME, MISSING or LOST. False if the format does not allow the frame now.
  bool OnFrame(Link* link, FrameType type, const uint8_t* payload);
  // The entry has just used this link, so it can be asked about the flows that have none.
  void AskForMissing(Link* link);
  void OnNews(const FlowNews& news);
  // A flow that a RESUME of this thread waits for has come from another.
  void OnArrived(Flow* flow);
  void OnClosed(Link* link);
  // Call at the end of each round: sends flows to the threads of their new links.
  void Exchange();
  // Call with each beat.
  void Review();

 private:
  void Serve(Link* link);
  void Route(const Roster::Place& place, FlowNews news);
  Flow* FindHere(const FlowNews& news);
  void CloseLinkOf(Flow* flow, const char* reason);
  bool IsMissed(Path* path);
  // `missed`: the exits that may have lost all their paths.
  void WatchFallbacks(const std::set<std::string>& missed);
  void ReviewWaiting(Flow* flow);
  void FollowTransport(Flow* flow);
  void SendLost(Link* link, uint64_t id);

  Thread& thread_;
  Directory& directory_;
  Links& links_;
  Flows& flows_;
  Pool& pool_;
  Lines& lines_;
  Entry& entry_;
  Exit& exit_;
  Mail& mail_;
  // Links whose RESUME waits for its flow, by the flow's id.
  std::unordered_multimap<uint64_t, Link*> pending_;
  std::vector<FlowNews> leaving_;
};

}  // namespace arctic::relay
