// The connections that the exit has dialed, with the client of each. All threads share it.
#pragma once

#include <mutex>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "../wire/frames.h"
#include "../wire/sockets.h"

namespace arctic::relay {

class Dials {
 public:
  struct Client {
    std::string service;
    Address address;
    uint8_t hubs;
  };

  explicit Dials(size_t threads) : dialing_(threads) {}

  // A transparent dial has the ends of its client, so it needs another key than the one that reveals a loop.
  static std::string Key(const Address& from, uint16_t from_port, const Address& to, uint16_t to_port, bool transparent) {
    return KeyOf(from, from_port) + KeyOf(to, to_port) + (transparent ? "t" : "");
  }

  // A thread holds this from before its connect(2) until Add. A server on this host can accept the connection in between.
  std::unique_lock<std::mutex> Begin(size_t thread) { return std::unique_lock(dialing_[thread]); }
  void Add(const std::string& key, const Open& open) {
    const std::lock_guard lock(mutex_);
    clients_.emplace(key, Client{open.service, open.source, open.way.hubs});
  }
  // Undoes one Add: another thread may have added the same key again meanwhile.
  void Remove(const std::string& key) {
    const std::lock_guard lock(mutex_);
    if (const auto found = clients_.find(key); found != clients_.end()) clients_.erase(found);
  }
  bool Has(const std::string& key) const {
    const std::lock_guard lock(mutex_);
    return clients_.count(key) > 0;
  }

  // The client of a connection that a server on this host has accepted. Waits for the dials that are under way.
  std::optional<Client> Find(const Address& from, uint16_t from_port, const Address& to, uint16_t to_port) {
    for (std::mutex& dialing : dialing_) const std::lock_guard wait(dialing);
    const std::lock_guard lock(mutex_);
    std::optional<Client> client;
    for (const bool transparent : {false, true}) {
      const auto [first, end] = clients_.equal_range(Key(from, from_port, to, to_port, transparent));
      // A flow outlives its socket for a moment. If two flows have these ends, the client is not known: it gets no service.
      for (auto one = first; one != end; ++one) client = client ? Client{"", one->second.address, 0} : one->second;
    }
    return client;
  }

 private:
  std::vector<std::mutex> dialing_;
  mutable std::mutex mutex_;
  std::unordered_multimap<std::string, Client> clients_;
};

}  // namespace arctic::relay
