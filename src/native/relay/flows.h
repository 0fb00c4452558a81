// The flows of one thread: moves their bytes between the local connection and the link, and ends them.
#pragma once

#include "limiter.h"
#include "links.h"

namespace arctic::relay {

class Flows {
 public:
  Flows(Thread& thread, Links& links, Paths& paths, Capacity& capacity)
      : thread_(thread), links_(links), paths_(paths), capacity_(capacity), limiter_(thread) {}

  const FlowSet& all() const { return flows_; }
  // For a loop that may end flows.
  std::vector<Flow*> Snapshot() const { return {flows_.begin(), flows_.end()}; }

  // Capacity has admitted the flow. The caller watches its socket.
  Flow* Begin(int fd, Side side, FlowOwner* owner, std::shared_ptr<ServiceState> service);
  void Join(Flow* flow, Link* link);
  // Joins an entry's flow with the link, and sends OPEN together with the first data.
  void Attach(Flow* flow, Link* link);
  void NoteOpened(Flow* flow);

  void OnEvents(Flow* flow, uint32_t events);
  bool OnFrame(Flow* flow, FrameType type, const uint8_t* payload, size_t length);
  void Read(Flow* flow);
  void ReadAndFlush(Flow* flow);
  bool AwaitsReader(Flow* flow);
  void Reset(Flow* flow, int error);
  // Applies a change of the services to their flows.
  void Review();

  // For a move between threads.
  void Detach(Flow* flow);
  void Adopt(Flow* flow, FlowOwner* owner, std::shared_ptr<ServiceState> service);

 private:
  void Write(Flow* flow, const uint8_t* bytes, size_t length);
  void FlushParked(Flow* flow);
  void NoteFailed(Flow* flow, int error);
  // With FIN if `error` is 0, else with RST. A client whose SYN still waits gets the error itself.
  void CloseLocal(Flow* flow, int error);
  void ReleaseWhenDone(Flow* flow);
  // The flow is over on both sides.
  void End(Flow* flow);
  void Count() { thread_.counters().threads[thread_.index()].flows.store(flows_.size(), std::memory_order_relaxed); }

  Thread& thread_;
  Links& links_;
  Paths& paths_;
  Capacity& capacity_;
  Limiter limiter_;
  FlowSet flows_;
};

}  // namespace arctic::relay
