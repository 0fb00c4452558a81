// Payload by account, by client and by flow, as both engines count it. Each thread fills a table of its own, and TypeScript
// empties them all.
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
#include <unordered_map>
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
  struct Server {
    const uint8_t* address = nullptr;
    uint8_t protocol = 0;
    uint16_t port = 0;
  };
  struct Taken {
    std::map<uint64_t, Bytes> accounts;
    std::map<Client, Bytes> clients;
    // By account: `flows` of UsageRow.
    std::map<uint64_t, std::string> flows;
  };

  // For the table's thread. Successive bytes of one flow cost no lock, and show only after Commit. `width` is 4 or 16. An entry
  // also keeps the server, by which TypeScript finds the route. A flow counts as used even without bytes.
  void Note(Account account, const uint8_t* client, Server server, size_t width, Bytes bytes) {
    Flow flow{{account.key(), 0, 0}, {}};
    Map(client, width, &flow.client[1]);
    if (!account.exit) {
      flow.server[0] = uint64_t{server.protocol} << 16 | server.port;
      Map(server.address, width, &flow.server[1]);
    }
    if (!(flow == noted_flow_)) Commit();
    noted_flow_ = flow;
    noted_ += bytes;
    is_noted_ = true;
  }

  void Commit() {
    if (!std::exchange(is_noted_, false)) return;
    const Bytes bytes = std::exchange(noted_, {});
    const std::lock_guard lock(mutex_);
    if (!Account::Of(noted_flow_.client[0]).exit) BytesOf(noted_flow_) += bytes.sum();
    if (bytes.sum() == 0) return;
    Slot& slot = SlotOf(noted_flow_.client);
    slot.weight += bytes.sum();
    slot.bytes += bytes;
    *slot.account += bytes;
  }

  // For any thread. Moves the committed bytes into `to`.
  void Take(Taken* to) {
    std::unique_lock lock(mutex_);
    const auto accounts = std::exchange(accounts_, {});
    const auto slots = std::exchange(slots_, {});
    const auto flows = std::exchange(flows_, Flows(0, Hash{seed_}));
    lock.unlock();
    for (const auto& [flow, bytes] : flows) {
      to->accounts.try_emplace(flow.client[0]);
      Write(flow, bytes, &to->flows[flow.client[0]]);
    }
    for (const auto& [key, bytes] : accounts) to->accounts[key] += bytes;
    for (const Slot& slot : slots) {
      if (slot.weight != 0) to->clients[slot.client] += slot.bytes;
    }
  }

 private:
  // With 1,000 clients, one set in 300 overflows.
  static constexpr size_t kSets = 128, kWays = 16;
  // Between two readings, which is 16,000 different flows a second on one thread. They take 3 MB.
  static constexpr size_t kMaxFlows = 32'768;
  // In place of the protocol and port: all flows of the account that found the table full.
  static constexpr uint64_t kOverflow = ~uint64_t{0};

  struct Flow {
    Client client;
    // The protocol and port, then the address. Zero at an exit.
    Client server;

    bool operator==(const Flow& other) const { return Same(client, other.client) && Same(server, other.server); }
  };
  struct Hash {
    uint64_t seed;

    size_t operator()(const Flow& flow) const noexcept { return Mix(Mix(seed, flow.client), flow.server); }
  };
  using Flows = std::unordered_map<Flow, uint64_t, Hash>;

  struct Slot {
    Client client{};
    // 0 while the slot is free.
    uint64_t weight = 0;
    Bytes bytes;
    Bytes* account = nullptr;
  };

  static bool Same(const Client& a, const Client& b) { return a[2] == b[2] && a[0] == b[0] && a[1] == b[1]; }

  static void Map(const uint8_t* address, size_t width, uint64_t* to) {
    if (width == 4) {
      const uint8_t mapped[8] = {0, 0, 0xff, 0xff, address[0], address[1], address[2], address[3]};
      memcpy(to + 1, mapped, sizeof mapped);
    } else {
      memcpy(to, address, 16);
    }
  }

  static uint64_t Mix(uint64_t hash, const Client& words) {
    for (const uint64_t word : words) {
      hash = (hash ^ word) * 0x9e3779b97f4a7c15;
      hash ^= hash >> 32;
    }
    return hash;
  }

  static void Write(const Flow& flow, uint64_t bytes, std::string* to) {
    if (flow.server[0] == kOverflow) return void(*to += "?,");
    in6_addr ends[2];
    memcpy(&ends[0], &flow.client[1], sizeof ends[0]);
    memcpy(&ends[1], &flow.server[1], sizeof ends[1]);
    const size_t first = IN6_IS_ADDR_V4MAPPED(&ends[0]) && IN6_IS_ADDR_V4MAPPED(&ends[1]) ? 12 : 0;
    for (const in6_addr& end : ends) {
      for (size_t at = first; at < sizeof end; ++at) {
        for (const int shift : {4, 0}) *to += "0123456789abcdef"[end.s6_addr[at] >> shift & 15];
      }
      *to += ' ';
    }
    for (const uint64_t number : {flow.server[0] >> 16, flow.server[0] & 0xffff}) (*to += std::to_string(number)) += ' ';
    (*to += std::to_string(bytes)) += ',';
  }

  uint64_t& BytesOf(const Flow& flow) {
    if (flows_.size() < kMaxFlows) return flows_[flow];
    const auto known = flows_.find(flow);
    return known != flows_.end() ? known->second : flows_[{{flow.client[0], 0, 0}, {kOverflow, 0, 0}}];
  }

  Slot& SlotOf(const Client& client) {
    if (slots_.empty()) slots_.resize(kSets * kWays);
    Slot* const set = &slots_[(Mix(seed_, client) * 0x9e3779b97f4a7c15 >> 32) % kSets * kWays];
    Slot* lightest = set;
    for (Slot* slot = set; slot != set + kWays && lightest->weight != 0; ++slot) {
      if (slot->weight != 0 && Same(slot->client, client)) return *slot;
      if (slot->weight < lightest->weight) lightest = slot;
    }
    return *lightest = {client, lightest->weight, {}, &accounts_[client[0]]};
  }

  // Secret, so that no sender can aim at the set of another.
  const uint64_t seed_ = std::random_device()();
  Flow noted_flow_{};
  Bytes noted_;
  bool is_noted_ = false;
  std::mutex mutex_;
  std::map<uint64_t, Bytes> accounts_;
  std::vector<Slot> slots_;
  Flows flows_{0, Hash{seed_}};
};

// `UsageRow[]` of src/engines/contract.ts: all accounts, then the largest clients. `name` gives the JSON of a service's or peer's
// number.
template <typename Name>
std::string UsageJson(const Usage::Taken& taken, Name name) {
  constexpr size_t kMostClients = 1024;
  std::string text;
  const auto write = [&](uint64_t key, const Usage::Bytes& bytes, const std::string& rest) {
    const Account account = Account::Of(key);
    text += (text.empty() ? "[" : ",[") + name(account.service) + ',' + name(account.peer) +
            (account.exit ? ",\"exit\"," : ",\"entry\",") + std::to_string(bytes.sent) + ',' + std::to_string(bytes.received) +
            ',' + rest + ']';
  };
  for (const auto& [key, bytes] : taken.accounts) {
    const auto flows = taken.flows.find(key);
    write(key, bytes, flows == taken.flows.end() ? "null" : "null,\"" + flows->second + '"');
  }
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
