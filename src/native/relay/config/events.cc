#include "events.h"

#include <algorithm>
#include <utility>

namespace arctic::relay {
namespace {

constexpr size_t kMostEvents = 1024;
// Complete samples that TypeScript has not taken.
constexpr size_t kMostSamples = 8;
// A line test opens one flow at a time.
constexpr size_t kMostTestFlows = 8;

}  // namespace

void Events::Emit(std::string line) {
  {
    const std::lock_guard lock(mutex_);
    if (lines_.size() >= kMostEvents) return;
    lines_.push_back(std::move(line));
  }
  signal_.Raise();
}

std::string Events::Drain() {
  signal_.Clear();
  const std::lock_guard lock(mutex_);
  std::string text;
  for (const std::string& line : std::exchange(lines_, {})) text += line + '\n';
  if (!test_flows_.empty()) text += "test\n";
  return text;
}

bool Events::AddTestFlow(Descriptor socket, const std::string& peer, const std::string& service) {
  {
    const std::lock_guard lock(mutex_);
    if (test_flows_.size() >= kMostTestFlows) return false;
    test_flows_.emplace_back(std::move(socket), peer + '\t' + service);
  }
  signal_.Raise();
  return true;
}

std::string Events::TakeTestFlows() {
  const std::lock_guard lock(mutex_);
  std::string text;
  for (auto& [socket, names] : std::exchange(test_flows_, {})) text += std::to_string(socket.Release()) + '\t' + names + '\n';
  return text;
}

void Events::AddToSample(uint32_t token, std::vector<Listed> flows) {
  const std::lock_guard lock(samples_mutex_);
  Sample& sample = samples_[token];
  std::move(flows.begin(), flows.end(), std::back_inserter(sample.flows));
  std::sort(sample.flows.begin(), sample.flows.end(), [](const Listed& one, const Listed& other) { return one.bytes > other.bytes; });
  sample.flows.resize(std::min(sample.flows.size(), kMostListed));
  if (++sample.answers < threads_) return;
  // Tokens count up, and samples complete in that order.
  samples_.erase(static_cast<uint32_t>(token - kMostSamples));
  Emit("flows\t" + std::to_string(token));
}

std::string Events::TakeSample(uint32_t token) {
  const std::lock_guard lock(samples_mutex_);
  std::string text;
  if (const auto sample = samples_.extract(token)) {
    for (const Listed& flow : sample.mapped().flows) text += flow.line + '\n';
  }
  return text;
}

}  // namespace arctic::relay
