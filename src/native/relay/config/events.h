// Events and lists of flows, on their way from the threads to TypeScript.
#pragma once

#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "../wire/sockets.h"

namespace arctic::relay {

class Events {
 public:
  // A list of flows has the largest ones only.
  static constexpr size_t kMostListed = 1000;
  struct Listed {
    uint64_t bytes;
    std::string line;
  };

  explicit Events(size_t threads) : threads_(threads) {}

  // Readable when there are events.
  int fd() const { return signal_.fd(); }
  // A line of tab-separated fields. It is dropped if too many wait.
  void Emit(std::string line);
  std::string Drain();
  // Each thread answers a SampleFlows once. The last answer emits `flows`.
  void AddToSample(uint32_t token, std::vector<Listed> flows);
  std::string TakeSample(uint32_t token);
  // Keeps the agent's end of a line test's flow, and emits `test`. False if too many wait.
  bool AddTestFlow(Descriptor socket, const std::string& peer, const std::string& service);
  // Lines of descriptor, peer and service. The caller owns the descriptors.
  std::string TakeTestFlows();

 private:
  struct Sample {
    size_t answers = 0;
    std::vector<Listed> flows;
  };

  const size_t threads_;
  Signal signal_;
  std::mutex mutex_, samples_mutex_;
  std::vector<std::string> lines_;
  std::map<uint32_t, Sample> samples_;
  std::vector<std::pair<Descriptor, std::string>> test_flows_;
};

}  // namespace arctic::relay
