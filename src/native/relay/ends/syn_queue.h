// The kernel's packet queue (NFQUEUE), in which captured SYNs wait for a verdict. The firewall's side is
// src/rules/capture/admission.ts.
#pragma once

#include <vector>

#include "../wire/frames.h"

namespace arctic::relay {

// MARK.refused of src/rules/state.ts.
constexpr uint32_t kRefusedMark = 0x41a00000;

struct Syn {
  // The queue's number for the packet.
  uint32_t id = 0;
  // 0 for a packet that is not plain TCP over IP.
  uint32_t mark = 0;
  // Addresses and ports.
  Open open;
  uint8_t ttl = 0;
  // The IP and TCP headers, which an ICMP error quotes.
  uint8_t quote[80] = {};
  size_t quoted = 0;
};

// False for a netlink message that is not a queued packet.
bool DecodeSyn(const uint8_t* message, size_t length, Syn* syn);

class SynQueue {
 public:
  // A socket bound to that queue, or -errno. A full queue lets packets pass.
  static int Bind(uint16_t number);

  // Owns `fd`. The kernel drops the packets that still wait when it is closed.
  SynQueue(int fd, uint16_t number) : fd_(fd), number_(number) {}
  ~SynQueue();
  SynQueue(const SynQueue&) = delete;
  SynQueue& operator=(const SynQueue&) = delete;

  // Each SYN needs one verdict. From Read until Flush, verdicts are collected for one system call.
  std::vector<Syn> Read();
  void Flush();
  void Accept(const Syn& syn);
  void Drop(const Syn& syn);
  // Makes the client's connect(2) fail with `error`, or with ECONNREFUSED if no packet can express that error.
  void Fail(const Syn& syn, int error);

 private:
  void Verdict(uint32_t id, uint32_t verdict, uint32_t mark);

  const int fd_;
  const uint16_t number_;
  std::vector<uint8_t> verdicts_;
  bool collecting_ = false;
};

}  // namespace arctic::relay
