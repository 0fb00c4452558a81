// Events and lists of flows, on their way from the threads to TypeScript.
#pragma once

#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "../wire/sockets.h"
#include "json.h"

namespace arctic::relay {

class Events {
 public:
  // A list of flows has the largest ones only.
  static constexpr size_t kMostListed = 1000;
  struct Listed {
    uint64_t bytes;
    Json view;
  };

  explicit Events(size_t threads) : threads_(threads) {}

  // Readable when there are events.
  int fd() const { return signal_.fd(); }
  // An event of native-events.ts. It is dropped if too many wait.
  void Emit(const char* kind, Json fields = Json::Object());
  // The events since the last call, as an array.
  Json Drain();
  // Each thread answers a SampleFlows once. The last answer emits `flows`.
  void AddToSample(uint32_t token, std::vector<Listed> flows);
  // Keeps the agent's end of a line test's flow. False if too many wait.
  bool AddTestFlow(Descriptor socket, const std::string& peer, const std::string& service);
  // Keeps a link for the tunnel, or closes it if too many wait.
  void AddTunnelLink(Descriptor socket, Json fields);
  // Adds an event `test` or `tunnel-link` for each. The caller owns the descriptors in them.
  void TakeSockets(Json* events);

 private:
  struct Sample {
    size_t answers = 0;
    std::vector<Listed> flows;
  };

  const size_t threads_;
  Signal signal_;
  std::mutex mutex_, samples_mutex_;
  std::vector<Json> events_;
  std::map<uint32_t, Sample> samples_;
  std::vector<std::pair<Descriptor, Json>> test_flows_, tunnel_links_;
};

}  // namespace arctic::relay
