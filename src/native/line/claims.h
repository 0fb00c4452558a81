// A full line is shared between classes by their weights, then equally between the clients of each class, and then between each
// client's flows, as in CAKE's tins and host isolation. Only flows that some sender holds back count.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <map>

namespace arctic::line {

// `CLASS_NUMBER` of src/engines/contract.ts.
enum class Class : uint8_t { kNormal, kHigh, kLow };
constexpr size_t kClasses = 3;
// What a byte costs in each class. A class thus gets ten times the share of the next lower one.
constexpr std::array<uint64_t, kClasses> kClassCost = {10, 1, 100};

// The host that has opened a flow, with the flow's class in the highest two bits.
using Client = uint64_t;
constexpr int kClassShift = 62;

// FNV-1a. `width` is 4 or 16.
inline Client ClientOf(const uint8_t* address, size_t width, Class of = Class::kNormal) {
  Client hash = 14695981039346656037u;
  for (size_t at = 0; at < width; ++at) hash = (hash ^ address[at]) * 1099511628211u;
  return hash >> (64 - kClassShift) | Client{static_cast<uint8_t>(of)} << kClassShift;
}

// Below kClasses.
inline size_t ClassOf(Client client) { return (client >> kClassShift) % kClasses; }

// The flows that one sender holds back. A client without such a flow takes no memory.
class Claims {
 public:
  void Add(Client client) {
    if (clients_[client].here++ == 0) classes_[ClassOf(client)].here += 1;
  }
  void Remove(Client client) {
    const auto found = clients_.find(client);
    if (--found->second.here > 0) return;
    clients_.erase(found);
    classes_[ClassOf(client)].here -= 1;
  }
  // The client's flows, at least 1. Those of other senders count as of the last Share::Weigh.
  size_t Crowd(Client client) const {
    const auto found = clients_.find(client);
    return found == clients_.end() ? 1 : found->second.all();
  }
  // What a byte of one of the client's flows costs. The flows' shares of the line are inverse to their prices.
  uint64_t Price(Client client) const {
    return kClassCost[ClassOf(client)] * std::max<size_t>(classes_[ClassOf(client)].all(), 1) * Crowd(client);
  }
  size_t clients() const { return clients_.size(); }
  // Takes over the flows that another sender weighs on its own line. Does nothing while the last weight holds.
  void Follow(const Claims& other, int64_t now_us) {
    if (now_us < weighed_until_) return;
    clients_ = other.clients_;
    classes_ = other.classes_;
  }

 private:
  friend class Share;
  struct Number {
    size_t here = 0, elsewhere = 0;
    size_t all() const { return here + elsewhere; }
  };

  // The flows of each client, and the clients of each class.
  std::map<Client, Number> clients_;
  std::array<Number, kClasses> classes_{};
  // The answer of Share::Weigh, and the time for which it holds.
  double weight_ = 0;
  int64_t weighed_until_ = 0;
};

}  // namespace arctic::line
