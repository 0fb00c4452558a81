// The parcel: a local socket whose queue holds the descriptors that one agent leaves to the next. Reading consumes them, so no
// flow can be continued twice. When the last copy of the parcel closes, the kernel closes all that it holds.
#pragma once

#include <vector>

#include "../wire/sockets.h"
#include "stored_flow.h"

namespace arctic::relay {

class ParcelWriter {
 public:
  // Takes over the socket, which is -1 for a flow without one.
  void AddFlow(const StoredFlow& flow, int socket);
  // After the last flow.
  void AddRecollection(const std::string& peer, const Recollection& recollection);
  size_t connections() const { return sockets_.size(); }
  // An idle link. Its FIN tells the exit when the parcel is dropped.
  void AddWitness(Descriptor link);
  // The parcel, -ENOENT if it has no flow, or another -errno. While it holds the listeners, no dial of a peer is refused.
  int Seal(const std::vector<int>& listeners);

 private:
  void Write(std::string_view bytes);

  std::optional<Descriptor> state_;
  int error_ = 0;
  std::vector<Descriptor> sockets_, witnesses_;
};

// The first part of a parcel.
std::vector<Descriptor> TakeListeners(int parcel);

// The rest of a parcel.
class Inheritance {
 public:
  struct Heir {
    StoredFlow flow;
    Descriptor socket;
  };

  // An unreadable parcel leaves no heirs, and its connections are reset.
  explicit Inheritance(int parcel);
  ~Inheritance();
  Inheritance(const Inheritance&) = delete;
  Inheritance& operator=(const Inheritance&) = delete;

  std::vector<Heir>& heirs() { return heirs_; }
  const std::vector<std::pair<std::string, Recollection>>& recollections() const { return recollections_; }
  // Ends the idle links with RST, which tells the exit nothing.
  void DismissWitnesses();

 private:
  void* state_ = nullptr;
  size_t length_ = 0;
  std::vector<Heir> heirs_;
  std::vector<std::pair<std::string, Recollection>> recollections_;
  std::vector<Descriptor> witnesses_;
};

}  // namespace arctic::relay
