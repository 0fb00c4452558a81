// A full line is shared between clients first, and then between each client's flows, as in CAKE's host isolation. So a flow's
// weight is one over its crowd: the number of its client's flows that are held back, by any sender.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>

namespace arctic::line {

// The host that has opened a flow.
using Client = uint64_t;

// FNV-1a. `width` is 4 or 16.
inline Client ClientOf(const uint8_t* address, size_t width) {
  Client hash = 14695981039346656037u;
  for (size_t at = 0; at < width; ++at) hash = (hash ^ address[at]) * 1099511628211u;
  return hash;
}

// The flows that one sender holds back. A client without such a flow takes no memory.
class Claims {
 public:
  void Add(Client client) { clients_[client].here += 1; }
  void Remove(Client client) {
    const auto found = clients_.find(client);
    if (--found->second.here == 0) clients_.erase(found);
  }
  // At least 1. The flows of other senders count as of the last Share::Weigh.
  size_t Crowd(Client client) const {
    const auto found = clients_.find(client);
    return found == clients_.end() ? 1 : found->second.here + found->second.elsewhere;
  }
  size_t clients() const { return clients_.size(); }
  // Takes over the flows that another sender weighs on its own line. Does nothing while the last weight holds.
  void Follow(const Claims& other, int64_t now_us) {
    if (now_us >= weighed_until_) clients_ = other.clients_;
  }

 private:
  friend class Share;
  struct Flows {
    size_t here = 0, elsewhere = 0;
  };

  std::map<Client, Flows> clients_;
  // The answer of Share::Weigh, and the time for which it holds.
  double weight_ = 0;
  int64_t weighed_until_ = 0;
};

}  // namespace arctic::line
