// The flows of one thread: moves their bytes between the local connection and the link, and ends them (flows.cc). Keeps
// them when their link is lost (flow_resume.cc).
#pragma once

#include "../link/links.h"
#include "limiter.h"

namespace arctic::relay {

class Flows {
 public:
  Flows(Thread& thread, Links& links, Congestion& congestion, const Memory& memory, Capacity& capacity, ReplayMemory& replays)
      : thread_(thread), links_(links), congestion_(congestion), memory_(memory), capacity_(capacity), replays_(replays), limiter_(thread) {}

  const FlowSet& all() const { return flows_; }
  // For a loop that may end flows.
  std::vector<Flow*> Snapshot() const { return {flows_.begin(), flows_.end()}; }

  // Capacity has admitted the flow. The caller watches its socket.
  Flow* Begin(int fd, Side side, FlowOwner* owner, std::shared_ptr<ServiceState> service);
  void Join(Flow* flow, Link* link);
  // Joins an entry's flow with the link, and sends RESUME, or OPEN together with the first data.
  void Attach(Flow* flow, Link* link);
  // Exit: resets the flow unless its dial succeeds in time.
  void AwaitConnection(Flow* flow);
  void NoteOpened(Flow* flow);
  // The destination has not accepted a connection. An exit that cannot even dial has no flow.
  void NoteFailed(const ServiceState& service, const Open& open, int error, int64_t waited_us);
  // The flow is about to be reset for lack of a link.
  void NoteBroken(Flow* flow, const char* reason);

  void OnEvents(Flow* flow, uint32_t events);
  bool OnFrame(Flow* flow, FrameType type, const uint8_t* payload, size_t length);
  void Read(Flow* flow);
  void ReadAndFlush(Flow* flow);
  void FlushParked(Flow* flow);
  bool AwaitsReader(Flow* flow);
  void Reset(Flow* flow, int error);
  // Applies a change of the services to their flows.
  void Review();

  // For a move between threads. `service` may be null for a tail.
  void Detach(Flow* flow);
  // With its flow and its tail.
  void Detach(Link* link);
  void Adopt(Flow* flow, FlowOwner* owner, std::shared_ptr<ServiceState> service, Peer* peer);

  ReplayMemory& replays() { return replays_; }
  // Enters a joined flow in its peer's roster. An entry's flow gets its id.
  void Enlist(Flow* flow);
  // Makes a suspended flow of the entry a new one, which keeps its data.
  void Unopen(Flow* flow);
  // Whether both ends could resume the flow now, as far as this one knows.
  bool CanResume(const Flow* flow) const;
  void Acknowledge(Flow* flow, bool at_once);
  void ReportFragility(Flow* flow);
  bool OnAck(Link* link, const Ack& ack);
  void EndTail(Link* link, bool delivered);
  // The link is lost. False if the flow has to end. `reason` is for the log, and may be null.
  bool Suspend(Flow* flow, const char* reason);
  void SuspendTail(Link* link);
  // The peer has our direction up to `offset`. Resets the flow, and answers false, if it cannot continue from there.
  bool Rewind(Flow* flow, uint64_t offset);
  // The suspended flow continues on its link.
  void Proceed(Flow* flow);
  void GiveUp(Flow* flow, const char* reason);
  // The thread ends: no flow gets another link.
  void Freeze() { frozen_ = true; }

 private:
  // The places of one read, one for each frame. A null piece stands for the links' payload.
  struct Rooms {
    size_t count = 0, each = 0;
    Piece* pieces[kFramesAtOnce] = {};
  };

  ssize_t Receive(int fd, const Rooms& rooms);
  // Bytes count where they pass the local connection, so those that a resumed flow sends again count once.
  void NoteUsage(const Flow* flow, Usage::Bytes bytes);
  void SendFinish(Flow* flow);
  void SendReset(Link* link, int error);
  void Write(Flow* flow, const uint8_t* bytes, size_t length);
  // With FIN if `error` is 0, else with RST. A client whose SYN still waits gets the error itself.
  void CloseLocal(Flow* flow, int error);
  void ReleaseWhenDone(Flow* flow);
  // The flow is over on both sides.
  void End(Flow* flow);
  void Uncount(Flow* flow);

  void Delist(Flow* flow);
  // Room for up to so many frames of `record` bytes. Forward takes it back.
  Rooms TakeRooms(Flow* flow, size_t record, size_t frames);
  // Retains the bytes that a read has put into the rooms, and sends them.
  void Forward(Flow* flow, const Rooms& rooms, size_t bytes);
  // Answers where the bytes are now.
  const uint8_t* Retain(Flow* flow, Piece* room, size_t length);
  bool Repeat(Flow* flow);
  bool IsFragile(const Flow* flow) const;
  void KeepTail(Flow* flow, Link* link);
  void EndSuspension(Flow* flow);
  void SendResume(Flow* flow);
  bool OnResumeRefused(Flow* flow, int error);
  void NoteNotResumed(Flow* flow, const char* reason);
  void Count() { thread_.counters().threads[thread_.index()].flows.store(flows_.size(), std::memory_order_relaxed); }

  Thread& thread_;
  Links& links_;
  Congestion& congestion_;
  const Memory& memory_;
  Capacity& capacity_;
  ReplayMemory& replays_;
  Limiter limiter_;
  // Without the tails, which belong to their links.
  FlowSet flows_;
  uint64_t next_id_ = 0;
  bool frozen_ = false;
};

}  // namespace arctic::relay
