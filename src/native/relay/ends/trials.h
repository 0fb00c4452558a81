// Asks the kernel whether this host would forward a peer's connection. A trial SYN with the client's addresses enters by the
// peer's tunnel device, and the last rule before it would leave queues it (src/rules/tunnel/connections.ts). The kernel usually
// does all of that within the write. Receive packet steering or another program's queue makes a trial arrive later.
#pragma once

#include <array>
#include <memory>
#include <mutex>
#include <string>
#include <unordered_map>

#include "syn_queue.h"

namespace arctic::relay {

// All threads share it.
class Trials {
 public:
  // kBarred: NAT has changed the destination, or this host has no queue for trials.
  enum class Outcome { kMissing, kPassed, kBarred };

  // Owns `fd`, a socket of SynQueue::Bind.
  void Listen(int fd, uint16_t queue);
  // The caller keeps the descriptor, and passes -1 before it closes it.
  void SetDevice(const std::string& peer, int fd);
  // Gives the trial's serial number, never 0. A repeat passes the number of its first trial, so that either one counts.
  uint32_t Send(const std::string& peer, const Open& open, uint32_t serial);
  Outcome Check(uint32_t serial, const Open& open);

 private:
  struct Arrival {
    uint32_t serial = 0;
    std::string destination;
  };

  std::mutex mutex_;
  std::unique_ptr<SynQueue> queue_;
  std::unordered_map<std::string, int> devices_;
  uint32_t serial_ = 0;
  // By serial number, because one thread may read the trial of another. An overwritten arrival counts as a lost packet.
  std::array<Arrival, 4096> arrivals_;
};

}  // namespace arctic::relay
