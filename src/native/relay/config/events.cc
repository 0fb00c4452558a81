#include "events.h"

#include <algorithm>
#include <utility>

namespace arctic::relay {
namespace {

constexpr size_t kMostEvents = 1024;
// A line test opens one flow at a time.
constexpr size_t kMostTestFlows = 8;
constexpr size_t kMaxTunnelLinks = 256;

}  // namespace

void Events::Emit(const char* kind, Json fields) {
  fields.Set("kind", kind);
  {
    const std::lock_guard lock(mutex_);
    if (events_.size() >= kMostEvents) return;
    events_.push_back(std::move(fields));
  }
  signal_.Raise();
}

Json Events::Drain() {
  signal_.Clear();
  const std::lock_guard lock(mutex_);
  Json all = Json::Array();
  for (const Json& event : std::exchange(events_, {})) all.Push(event);
  return all;
}

bool Events::AddTestFlow(Descriptor socket, const std::string& peer, const std::string& service) {
  {
    const std::lock_guard lock(mutex_);
    if (test_flows_.size() >= kMostTestFlows) return false;
    test_flows_.emplace_back(std::move(socket), Json{{"kind", "test"}, {"peerId", peer}, {"serviceId", service}});
  }
  signal_.Raise();
  return true;
}

void Events::AddTunnelLink(Descriptor socket, Json fields) {
  fields.Set("kind", "tunnel-link");
  {
    const std::lock_guard lock(mutex_);
    if (tunnel_links_.size() >= kMaxTunnelLinks) return;
    tunnel_links_.emplace_back(std::move(socket), std::move(fields));
  }
  signal_.Raise();
}

void Events::TakeSockets(Json* events) {
  const std::lock_guard lock(mutex_);
  for (auto* waiting : {&test_flows_, &tunnel_links_}) {
    for (auto& [socket, event] : std::exchange(*waiting, {})) {
      event.Set("fd", socket.Release());
      events->Push(event);
    }
  }
}

void Events::AddToSample(uint32_t token, std::vector<Listed> flows) {
  const std::lock_guard lock(samples_mutex_);
  Sample& sample = samples_[token];
  std::move(flows.begin(), flows.end(), std::back_inserter(sample.flows));
  std::sort(sample.flows.begin(), sample.flows.end(), [](const Listed& one, const Listed& other) { return one.bytes > other.bytes; });
  if (sample.flows.size() > kMostListed) sample.flows.erase(sample.flows.begin() + kMostListed, sample.flows.end());
  if (++sample.answers < threads_) return;
  Json views = Json::Array();
  for (const Listed& flow : sample.flows) views.Push(flow.view);
  samples_.erase(token);
  Emit("flows", {{"token", token}, {"flows", views}});
}

}  // namespace arctic::relay
