// The caps on flows, links, handshakes and descriptors, for all threads together. Each Admit checks and counts in one step.
#pragma once

#include <mutex>
#include <unordered_map>

#include "directory.h"
#include "events.h"

namespace arctic::relay {

class Capacity {
 public:
  Capacity(Counters& counters, Events& events) : counters_(counters), events_(events) {}

  void SetLimits(const Limits& limits);
  // Flows that one service can have.
  size_t most_service_flows() const { return most_service_flows_; }

  // New connections should take the tunnel. The room that is left serves those that a relay has accepted already.
  bool IsCrowded(const ServiceState& service, Side side);
  // Counts and reports a refusal.
  bool AdmitFlow(const ServiceState& service, Side side);
  void EndFlow(const ServiceState& service, Side side);
  // The descriptor of a TCP link, or of a connection on its way to another thread.
  bool AdmitSocket();
  bool HasRoomForSocket();
  void AddSocket() { sockets_ += 1; }
  void RemoveSocket() { sockets_ -= 1; }
  // An accepted connection, until it is established or closed.
  bool AdmitHandshake(const std::string& source);
  void EndHandshake(const std::string& source);
  // An accepted link, from its HELLO on. Answers null, or the reason for the refusal.
  const char* AdmitLink(const std::string& peer);
  void EndLink(const std::string& peer);
  // An OPEN that waits for a decision.
  bool AdmitEarly(const std::string& peer, size_t most);
  void EndEarly(const std::string& peer);

 private:
  // A peer's use of this exit.
  struct Use {
    size_t links = 0, flows = 0, early = 0;
  };

  size_t Descriptors() const { return counters_.flows + sockets_; }

  Counters& counters_;
  Events& events_;
  std::atomic<size_t> sockets_{0}, most_service_flows_{0};
  std::mutex mutex_;
  Limits limits_;
  // Descriptors that links and flows may take together.
  size_t descriptors_ = SIZE_MAX;
  // Accepted links may go up to here, so that a full exit can still tell every peer that it is full.
  size_t link_descriptors_ = SIZE_MAX;
  size_t handshakes_ = 0;
  std::unordered_map<std::string, size_t> handshakes_by_source_;
  std::unordered_map<std::string, Use> peers_;
};

}  // namespace arctic::relay
