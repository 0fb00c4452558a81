// Payload by account and by client, as both engines count it. Each thread fills a table of its own, and TypeScript empties them
// all.
#pragma once

#include <arpa/inet.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstring>
#include <map>
#include <mutex>
#include <random>
#include <string>
#include <utility>
#include <vector>

namespace arctic {

// One side of a service, with one peer at the other end. The engine gives the numbers.
struct Account {
  uint32_t service = 0, peer = 0;
  bool exit = false;

  uint64_t key() const { return uint64_t{service} << 32 | peer << 1 | (exit ? 1 : 0); }
  static Account Of(uint64_t key) { return {static_cast<uint32_t>(key >> 32), static_cast<uint32_t>(key) >> 1, (key & 1) != 0}; }
};

// The accounts are exact. The clients are a Space-Saving table (Metwally, Agrawal and El Abbadi, 2005), cut into small sets so
// that each step takes constant time. A newcomer replaces the lightest client of its set and inherits that weight, but not its
// bytes. So bytes are lower bounds, and a scan displaces no client that has more than about 1/2000 of all bytes.
class Usage {
 public:
  struct Bytes {
    uint64_t sent = 0, received = 0;

    uint64_t sum() const { return sent + received; }
    void operator+=(const Bytes& more) {
      sent += more.sent;
      received += more.received;
    }
  };
  // An account's key, then the address. IPv4 is mapped.
  using Client = std::array<uint64_t, 3>;
  struct Taken {
    std::map<uint64_t, Bytes> accounts;
    std::map<Client, Bytes> clients;
  };

  // For the table's thread. Successive bytes of one client cost no lock, and show only after Commit. `width` is 4 or 16.
  void Note(Account account, const uint8_t* address, size_t width, Bytes bytes) {
    Client client{account.key(), 0, 0};
    if (width == 4) {
      const uint8_t mapped[8] = {0, 0, 0xff, 0xff, address[0], address[1], address[2], address[3]};
      memcpy(&client[2], mapped, sizeof mapped);
    } else {
      memcpy(&client[1], address, 16);
    }
    if (!Same(client, noted_client_)) Commit();
    noted_client_ = client;
    noted_ += bytes;
  }

  void Commit() {
    if (noted_.sum() == 0) return;
    const Bytes bytes = std::exchange(noted_, {});
    const std::lock_guard lock(mutex_);
    Slot& slot = SlotOf(noted_client_);
    slot.weight += bytes.sum();
    slot.bytes += bytes;
    *slot.account += bytes;
  }

  // For any thread. Moves the committed bytes into `to`.
  void Take(Taken* to) {
    std::unique_lock lock(mutex_);
    const auto accounts = std::exchange(accounts_, {});
    const auto slots = std::exchange(slots_, {});
    lock.unlock();
    for (const auto& [key, bytes] : accounts) to->accounts[key] += bytes;
    for (const Slot& slot : slots) {
      if (slot.weight != 0) to->clients[slot.client] += slot.bytes;
    }
  }

 private:
  // With 1,000 clients, one set in 300 overflows.
  static constexpr size_t kSets = 128, kWays = 16;

  struct Slot {
    Client client{};
    // 0 while the slot is free.
    uint64_t weight = 0;
    Bytes bytes;
    Bytes* account = nullptr;
  };

  static bool Same(const Client& a, const Client& b) { return a[2] == b[2] && a[0] == b[0] && a[1] == b[1]; }

  Slot& SlotOf(const Client& client) {
    if (slots_.empty()) slots_.resize(kSets * kWays);
    uint64_t hash = seed_;
    for (const uint64_t word : client) {
      hash = (hash ^ word) * 0x9e3779b97f4a7c15;
      hash ^= hash >> 32;
    }
    Slot* const set = &slots_[(hash * 0x9e3779b97f4a7c15 >> 32) % kSets * kWays];
    Slot* lightest = set;
    for (Slot* slot = set; slot != set + kWays && lightest->weight != 0; ++slot) {
      if (slot->weight != 0 && Same(slot->client, client)) return *slot;
      if (slot->weight < lightest->weight) lightest = slot;
    }
    return *lightest = {client, lightest->weight, {}, &accounts_[client[0]]};
  }

  // Secret, so that no sender can aim at the set of another.
  const uint64_t seed_ = std::random_device()();
  Client noted_client_{};
  Bytes noted_;
  std::mutex mutex_;
  std::map<uint64_t, Bytes> accounts_;
  std::vector<Slot> slots_;
};

// `UsageRow[]` of src/engines/contract.ts: all accounts, then the largest clients. `name` gives the JSON of a service's or peer's
// number.
template <typename Name>
std::string UsageJson(const Usage::Taken& taken, Name name) {
  constexpr size_t kMostClients = 1024;
  std::string text;
  const auto write = [&](uint64_t key, const Usage::Bytes& bytes, const std::string& address) {
    const Account account = Account::Of(key);
    text += (text.empty() ? "[" : ",[") + name(account.service) + ',' + name(account.peer) +
            (account.exit ? ",\"exit\"," : ",\"entry\",") + std::to_string(bytes.sent) + ',' + std::to_string(bytes.received) +
            ',' + address + ']';
  };
  for (const auto& [key, bytes] : taken.accounts) write(key, bytes, "null");
  std::vector<std::pair<Usage::Client, Usage::Bytes>> clients(taken.clients.begin(), taken.clients.end());
  const auto end = clients.begin() + static_cast<long>(std::min(clients.size(), kMostClients));
  std::nth_element(clients.begin(), end, clients.end(),
                   [](const auto& a, const auto& b) { return a.second.sum() > b.second.sum(); });
  for (auto one = clients.begin(); one != end; ++one) {
    in6_addr address;
    memcpy(&address, &one->first[1], sizeof address);
    const bool four = IN6_IS_ADDR_V4MAPPED(&address);
    char written[INET6_ADDRSTRLEN] = {};
    inet_ntop(four ? AF_INET : AF_INET6, address.s6_addr + (four ? 12 : 0), written, sizeof written);
    write(one->first[0], one->second, '"' + std::string(written) + '"');
  }
  return '[' + text + ']';
}

}  // namespace arctic
