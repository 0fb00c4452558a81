// Sizes the receive buffers of links. Data for slow readers waits there, in the memory that the kernel allows TCP on the whole host
// (net.ipv4.tcp_mem), and a few dozen full buffers take all of it. So new links get smaller buffers while much data waits.
#pragma once

#include "../core/link.h"

namespace arctic::relay {

class Memory {
 public:
  // `unread` is the sum over all threads.
  Memory(Thread& thread, std::atomic<uint64_t>& unread) : thread_(thread), unread_(unread) {}

  // For a link that begins now.
  uint32_t receive_buffer() const { return receive_buffer_; }
  // True if there is room for larger buffers again.
  bool Review(const LinkSet& links);

 private:
  Thread& thread_;
  std::atomic<uint64_t>& unread_;
  uint64_t unread_here_ = 0;
  uint32_t receive_buffer_ = 0;
};

}  // namespace arctic::relay
