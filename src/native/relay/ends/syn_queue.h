// The kernel's packet queue (NFQUEUE), in which captured SYNs wait for a verdict. The firewall's side is
// src/rules/capture/admission.ts.
#pragma once

#include <errno.h>

#include <memory>
#include <optional>
#include <vector>

#include "../wire/sockets.h"
#include "syn_packet.h"

namespace arctic::relay {

// MARK.refused and MARK.spilled of src/rules/state.ts.
constexpr uint32_t kRefusedMark = 0x41a00000, kSpilledMark = 0x41b00000;

// Errors that send a waiting SYN through the tunnel: a relay is nearly full, or this connection is not for the relay.
constexpr int kCrowdedError = ENFILE, kTunnelError = EXDEV;

// An exit repeats a lost trial SYN after this time at the earliest (ends/trials.h).
constexpr int64_t kRepeatTrialUs = 750 * 1000;

struct Syn {
  // The queue's number for the packet.
  uint32_t id = 0;
  // 0 for a packet that is not plain TCP over IP.
  uint32_t mark = 0;
  // Addresses and ports.
  Open open;
  uint8_t ttl = 0;
  uint32_t acknowledged = 0;
  // It waits behind the forward chain, on its way into a tunnel. Any other waits in input.
  bool forwarded = false;
  // The tunnel can carry its connection. Set by the entry.
  bool may_spill = false;
  // The IP and TCP headers, which an ICMP error quotes.
  uint8_t quote[kMaxSynHeaders] = {};
  size_t quoted = 0;
};

// False for a netlink message that is not a queued packet.
bool DecodeSyn(const uint8_t* message, size_t length, Syn* syn);

class SynQueue {
 public:
  // A socket bound to that queue, or -errno. A full queue drops packets.
  static int Bind(uint16_t number);

  // Each thread that gives verdicts has its own. The kernel drops the packets that still wait when the socket is closed.
  SynQueue(std::shared_ptr<Descriptor> socket, uint16_t number) : socket_(std::move(socket)), number_(number) {}
  SynQueue(const SynQueue&) = delete;
  SynQueue& operator=(const SynQueue&) = delete;

  // Each SYN needs one verdict. From Read until Flush, verdicts are collected for one system call.
  std::vector<Syn> Read();
  void Flush();
  // Gives the SYN to the relay's listener.
  void Accept(const Syn& syn);
  // Leaves the SYN on its way.
  void Pass(const Syn& syn);
  void Drop(const Syn& syn);
  // Leaves the connection to the tunnel. `crowded`: also the next ones of its service.
  void Spill(const Syn& syn, bool crowded);
  // Makes the client's connect(2) fail with `error`, or with ECONNREFUSED if no packet can express that error.
  void Fail(const Syn& syn, int error);

 private:
  void Verdict(uint32_t id, uint32_t verdict, uint32_t mark);
  bool SendToListener(Syn syn);

  const std::shared_ptr<Descriptor> socket_;
  const uint16_t number_;
  std::vector<uint8_t> verdicts_;
  bool collecting_ = false;
  // Raw sockets for IPv4 and IPv6, made on first use.
  std::optional<Descriptor> loopbacks_[2];
};

}  // namespace arctic::relay
