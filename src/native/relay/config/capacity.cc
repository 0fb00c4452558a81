#include "capacity.h"

#include <sys/resource.h>

namespace arctic::relay {
namespace {

// Descriptors for the log, the API, the kernel's sockets and whatever else the process has.
constexpr size_t kReserve = 512;
// Its epoll, its mailbox and its routing socket.
constexpr size_t kDescriptorsOfThread = 3;
// Links without a flow that a peer may have at a full exit: twice its warm links.
constexpr size_t kSpareLinks = 16;
// Descriptors for fewer flows are worth a warning on any host.
constexpr uint32_t kUsualFlows = 8192;

}  // namespace

void Capacity::SetLimits(const Limits& limits) {
  const std::lock_guard lock(mutex_);
  limits_ = limits;
  rlimit files{};
  if (getrlimit(RLIMIT_NOFILE, &files) == 0 && files.rlim_cur != RLIM_INFINITY) {
    const size_t all = files.rlim_cur - kDescriptorsOfThread * (counters_.threads.size() - 1);
    descriptors_ = all > 2 * kReserve ? all - kReserve : all / 2;
    link_descriptors_ = (descriptors_ + all) / 2;
  }
  // A flow is a connection and a link.
  const size_t flows = descriptors_ / 2;
  if (flows < (limits.refuses ? limits.most_flows : kUsualFlows)) events_.Emit("budget", {{"flows", flows}, {"wanted", limits.refuses ? limits.most_flows : kUsualFlows}});
  most_service_flows_ = std::min<size_t>({limits.most_flows, limits.most_service_flows, flows});
}

bool Capacity::IsCrowded(const ServiceState& service, Side side) {
  const std::lock_guard lock(mutex_);
  if (limits_.refuses) return false;
  const size_t from_peer = side == Side::kExit ? peers_[service.config->peer].flows : 0;
  return 2 * counters_.flows >= descriptors_ / 4 * 3 || counters_.flows >= limits_.most_flows / 2 ||
         service.counters->active >= limits_.most_service_flows / 2 || from_peer >= limits_.most_peer_flows / 2;
}

bool Capacity::AdmitFlow(const ServiceState& service, Side side) {
  const char* limit = nullptr;
  {
    const std::lock_guard lock(mutex_);
    Use* from = side == Side::kExit ? &peers_[service.config->peer] : nullptr;
    // A flow over KCP needs its second descriptor when UDP fails.
    if (std::max<size_t>(Descriptors(), 2 * counters_.flows) >= descriptors_) limit = "the process's file descriptors";
    if (service.counters->active >= limits_.most_service_flows) limit = "one service";
    if (counters_.flows >= limits_.most_flows) limit = "all services together";
    if (from != nullptr && from->flows >= limits_.most_peer_flows) limit = "one peer";
    if (limit == nullptr) {
      service.counters->active += 1;
      counters_.flows += 1;
      if (from != nullptr) from->flows += 1;
      return true;
    }
  }
  service.counters->refused += 1;
  events_.Emit("full", {{"limit", limit}, {"service", service.config->account()}});
  return false;
}

void Capacity::EndFlow(const ServiceState& service, Side side) {
  if (side == Side::kExit) {
    const std::lock_guard lock(mutex_);
    peers_[service.config->peer].flows -= 1;
  }
  service.counters->active -= 1;
  counters_.flows -= 1;
}

bool Capacity::AdmitSocket() {
  const std::lock_guard lock(mutex_);
  if (Descriptors() >= link_descriptors_) return false;
  AddSocket();
  return true;
}

bool Capacity::HasRoomForSocket() {
  const std::lock_guard lock(mutex_);
  return Descriptors() < link_descriptors_;
}

bool Capacity::AdmitHandshake(const std::string& source) {
  const std::lock_guard lock(mutex_);
  if (handshakes_ >= limits_.most_handshakes || Descriptors() >= link_descriptors_) return false;
  // One source must not keep the others out.
  const auto found = handshakes_by_source_.find(source);
  if ((found == handshakes_by_source_.end() ? 0 : found->second) >= limits_.most_source_handshakes) return false;
  handshakes_ += 1;
  handshakes_by_source_[source] += 1;
  return true;
}

void Capacity::EndHandshake(const std::string& source) {
  const std::lock_guard lock(mutex_);
  handshakes_ -= 1;
  if (--handshakes_by_source_[source] == 0) handshakes_by_source_.erase(source);
}

const char* Capacity::AdmitLink(const std::string& peer) {
  const std::lock_guard lock(mutex_);
  Use& use = peers_[peer];
  if (use.links >= limits_.most_links) return "the peer has dialed too many links";
  if (Descriptors() > descriptors_ && use.links >= use.flows + kSpareLinks) return "this host is at its limit of open files";
  use.links += 1;
  return nullptr;
}

void Capacity::EndLink(const std::string& peer) {
  const std::lock_guard lock(mutex_);
  peers_[peer].links -= 1;
}

bool Capacity::AdmitEarly(const std::string& peer, size_t most) {
  const std::lock_guard lock(mutex_);
  Use& use = peers_[peer];
  if (use.early >= most) return false;
  use.early += 1;
  return true;
}

void Capacity::EndEarly(const std::string& peer) {
  const std::lock_guard lock(mutex_);
  peers_[peer].early -= 1;
}

}  // namespace arctic::relay
