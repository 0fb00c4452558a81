// Asks the kernel whether this host would forward a peer's connection. A trial SYN with the client's addresses enters by the
// peer's tunnel device, and the last rule before it would leave queues it (src/rules/tunnel/connections.ts). The kernel does all
// of that within the write, so a trial that is not in the queue afterwards has been dropped, rejected or delayed.
#pragma once

#include <memory>
#include <mutex>
#include <string>
#include <unordered_map>

#include "syn_queue.h"

namespace arctic::relay {

// All threads share it.
class Trials {
 public:
  // Owns `fd`, a socket of SynQueue::Bind.
  void Listen(int fd, uint16_t queue);
  // The caller keeps the descriptor, and passes -1 before it closes it.
  void SetDevice(const std::string& peer, int fd);
  // False also if NAT has changed the destination.
  bool Passes(const std::string& peer, const Open& open);

 private:
  std::mutex mutex_;
  std::unique_ptr<SynQueue> queue_;
  std::unordered_map<std::string, int> devices_;
  uint32_t serial_ = 0;
};

}  // namespace arctic::relay
