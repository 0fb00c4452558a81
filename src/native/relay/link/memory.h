// Sizes the socket buffers of links. A receive buffer follows the rate of its link, because a reader that pauses pulls a whole
// buffer over the line. That data waits in the memory that the kernel allows TCP on the whole host (net.ipv4.tcp_mem), so buffers
// also stay smaller while much of it waits.
#pragma once

#include "../core/link.h"

namespace arctic::relay {

class Memory {
 public:
  // `unread` is the sum over all threads.
  Memory(Thread& thread, std::atomic<uint64_t>& unread) : thread_(thread), unread_(unread) {}

  // Before the connection is made, when the largest buffer decides the window's scale.
  void Prepare(int fd) const;
  // Lets the buffer hold a few round trips of so many bytes each. It never shrinks.
  void Resize(Link* link, uint64_t in_flight) const;
  void OnRead(Link* link, size_t bytes) const;
  void Review(const LinkSet& links);

 private:
  Thread& thread_;
  std::atomic<uint64_t>& unread_;
  uint64_t unread_here_ = 0;
  uint32_t most_ = 0;
};

}  // namespace arctic::relay
