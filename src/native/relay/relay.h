// The native relay: threads that accept, carry and dial TCP flows (loop.h). It knows nothing of V8; TypeScript posts commands,
// drains events and reads counters, all from one thread.
#pragma once

#include <pthread.h>

#include <memory>
#include <vector>

#include "directory.h"
#include "events.h"

namespace arctic::relay {

class Loop;
struct Shared;

class Relay {
 public:
  explicit Relay(size_t threads);
  // Stops and joins.
  ~Relay();

  // 0 or -errno.
  int Start();
  // Closes every socket and joins the threads. Flows that are left are reset.
  void Stop();
  // Each thread obeys the commands in order, at once.
  void Post(Command command);
  // Enters the service of this mark with a flow of a line test. Answers the caller's end of it, or -errno.
  int OpenTestFlow(uint32_t mark);
  Counters& counters();
  Events& events();

 private:
  const std::unique_ptr<Shared> shared_;
  std::vector<std::unique_ptr<Loop>> loops_;
  std::vector<pthread_t> threads_;
  ServiceTable entries_, exits_;
};

}  // namespace arctic::relay
