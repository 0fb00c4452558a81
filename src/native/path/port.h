// Chooses the TCP port at which a path's links are dialed: the peer's carrier port, or its API's port while only that one
// answers. It has no socket and no clock. All threads share it, and the first one probes. Times are in microseconds.
//
// A dial that stays unanswered causes a probe of the other port, and the dials move there if the probe is answered first. From
// the API's port, the carrier port is probed at once, because an outage of both may have ended between two dials.
#pragma once

#include <atomic>
#include <cstdint>

#include "../base/latest.h"

namespace arctic::path {

enum class Port : uint8_t { kCarrier, kApi };

class PortChoice {
 public:
  // With three round trips, the time that a dial gets alone. It covers the repetition of a lost SYN.
  static constexpr int64_t kLeadUs = 1'100'000;
  // Between probes of the carrier port while the API's port is in use.
  static constexpr int64_t kReturnEveryUs = 30'000'000;

  static int64_t Lead(int64_t rtt_us) { return kLeadUs + 3 * rtt_us; }

  Port port() const { return port_; }
  Port other() const { return port_ == Port::kApi ? Port::kCarrier : Port::kApi; }

  // A dial begins at `port()`.
  void OnDial(int64_t now) {
    int64_t none = 0;
    unanswered_since_.compare_exchange_strong(none, now);
  }
  // A dial at that port has ended its handshake.
  void OnAnswer(Port at) {
    if (at == Port::kCarrier) port_ = at;
    if (at != port_) return;
    unanswered_since_ = 0;
    is_answered_ = true;
  }

  // `makes_links`: this host makes the path's links.
  bool IsProbeDue(int64_t now, int64_t rtt_us, bool makes_links) const {
    const int64_t since = unanswered_since_;
    if (since != 0 && now - since >= Lead(rtt_us)) return true;
    return port_ == Port::kApi && makes_links && api_links > 0 && now >= return_at_;
  }
  // The dials have moved to the API's port, and the carrier port has not been tried since.
  bool IsUnconfirmed() const { return port_ == Port::kApi && return_at_ == 0; }
  // A probe begins at `other()`.
  void OnProbe(int64_t now) {
    unanswered_since_ = 0;
    is_answered_ = false;
    return_at_ = now + kReturnEveryUs;
  }
  // A probe of the API's port has ended its handshake.
  void OnApiProbed() {
    if (is_answered_) return;
    port_ = Port::kApi;
    unanswered_since_ = 0;
    return_at_ = 0;
  }
  // The API's port is not needed, or the path leads elsewhere now.
  void Reset() {
    port_ = Port::kCarrier;
    unanswered_since_ = 0;
  }

  // Established links at the API's port of either host.
  std::atomic<uint64_t> api_links{0};
  // When the peer was last heard on a link that it has dialed at this host's API port, and when the API last learnt its address.
  Latest dialed_in, vouched;

 private:
  std::atomic<Port> port_{Port::kCarrier};
  std::atomic<int64_t> unanswered_since_{0};
  // The port in use has answered since the last probe began.
  std::atomic<bool> is_answered_{false};
  int64_t return_at_ = 0;
};

}  // namespace arctic::path
