// Sizes the socket buffers of links and of their flows. Buffers follow a flow's rate, because a fast sender fills all of them in
// front of a slow line or a reader that pauses. All buffers stay smaller while much data waits in them, under one budget.
#pragma once

#include "../core/flow.h"

namespace arctic::relay {

class Memory {
 public:
  // `waiting` is the sum over all threads.
  Memory(Thread& thread, std::atomic<uint64_t>& waiting) : thread_(thread), waiting_(waiting) {}

  // Before the connection is made, when the largest buffer decides the window's scale.
  void Prepare(int fd) const;
  // Lets the buffer hold a few round trips of so many bytes each. It never shrinks.
  void Resize(Link* link, uint64_t in_flight) const;
  void OnRead(Link* link, size_t bytes) const;
  // Before a read from the flow's own socket. Answers how many bytes the read may take.
  size_t Allow(Flow* flow) const;
  // The flow's link has taken these bytes.
  void OnSent(Flow* flow, size_t bytes) const;
  // Before a write to the flow's own socket.
  void LimitOutput(Flow* flow) const;
  // Returns the receive buffer of the flow's own socket to the kernel's tuning.
  static void Unlock(Flow* flow);
  void Review(const LinkSet& links);

 private:
  void FollowRate(Link* link, size_t bytes) const;

  Thread& thread_;
  std::atomic<uint64_t>& waiting_;
  uint64_t waiting_here_ = 0;
  uint32_t most_ = 0;
};

}  // namespace arctic::relay
