// The native relay: threads that accept, carry and dial TCP flows (loop.h). It knows nothing of V8; TypeScript posts commands,
// drains events and reads counters, all from one thread.
#pragma once

#include <pthread.h>

#include <memory>
#include <vector>

#include "config/changes.h"
#include "config/directory.h"
#include "config/events.h"

namespace arctic::relay {

class Loop;
struct Shared;
class Inheritance;
class ParcelWriter;
class Trials;

class Relay {
 public:
  // The tunnel may share `atlas`.
  explicit Relay(size_t threads, std::shared_ptr<line::Atlas> atlas = std::make_shared<line::Atlas>());
  // Stops and joins.
  ~Relay();

  // 0 or -errno.
  int Start();
  // Closes every socket and joins the threads. Flows that are left are reset.
  void Stop();
  // Keeps the carrier listeners open beyond StopAccepting, for HandOver.
  void HoldListeners();
  // As Stop, but answers a parcel with the resumable flows (parcel.h), -ENOENT if there are none, or another -errno.
  int HandOver();
  // Reads the flows of a parcel. Their peers are told to wait until Adopt.
  void Inherit(int parcel);
  void Adopt();
  // Each thread obeys the commands in order, at once.
  void Post(Command command);
  // Enters the service of this mark with a flow of a line test. Answers the caller's end of it, or -errno.
  int OpenTestFlow(uint32_t mark);
  // Takes a duplicate of a connection to the API's port, from which `head` has been read. 0 or -errno.
  int AcceptLink(int fd, std::vector<uint8_t> head);
  // The `ServiceClient` for which the exit has dialed this accepted connection, or null.
  Json ClientOf(int fd, const sockaddr_storage& destination);
  Counters& counters();
  Trials& trials();
  // The counters that have changed since the last call.
  Json Stats();
  Events& events();

 private:
  void Join(ParcelWriter* parcel);

  const std::unique_ptr<Shared> shared_;
  std::vector<std::unique_ptr<Loop>> loops_;
  std::vector<pthread_t> threads_;
  ServiceTable entries_, exits_;
  uint32_t own_mark_ = 0;
  ToldStats told_;
  // The threads take turns at the links of the API's port.
  size_t api_links_ = 0;
  std::vector<std::weak_ptr<Descriptor>> carrier_listeners_;
  std::vector<std::shared_ptr<Descriptor>> held_listeners_;
  std::unique_ptr<Inheritance> inheritance_;
};

}  // namespace arctic::relay
