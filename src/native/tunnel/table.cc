#include "table.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/crypto.h>
#include <string.h>
#include <unistd.h>

#include <algorithm>

#include "datagram.h"

namespace arctic::tunnel {

uint64_t SendKey::Reserve(PathNumber path, uint64_t count) {
  std::atomic<uint64_t>& counter = counters_[IndexOf(path)];
  if (counter.load(std::memory_order_relaxed) + count > kLastCounter) return 0;
  return counter.fetch_add(count, std::memory_order_relaxed) + 1;
}

uint64_t SendKey::sent() const {
  uint64_t sum = 0;
  for (const std::atomic<uint64_t>& counter : counters_) sum += counter.load(std::memory_order_relaxed);
  return sum;
}

ReceiveKey::ReceiveKey(uint32_t index, const uint8_t keys[kAeads][kKeyLength]) : index(index) {
  memcpy(keys_, keys, sizeof keys_);
}

ReceiveKey::~ReceiveKey() { OPENSSL_cleanse(keys_, sizeof keys_); }

Cipher* ReceiveKey::Of(Aead aead) {
  const int slot = static_cast<int>(aead) - 1;
  if (!ciphers_[slot]) ciphers_[slot] = std::make_unique<Cipher>(aead, keys_[slot], false);
  return ciphers_[slot]->ok() ? ciphers_[slot].get() : nullptr;
}

bool TableBuilder::SetPolicy(uint32_t id, const uint8_t* bytes, size_t length) {
  const auto previous = policies_.find(id);
  const auto common = id == kCommonPolicy ? policies_.end() : policies_.find(kCommonPolicy);
  auto policy = Policy::Parse(bytes, length, previous == policies_.end() ? nullptr : previous->second.get(),
                              common == policies_.end() ? nullptr : common->second);
  if (!policy) return false;
  policies_[id] = std::move(policy);
  return true;
}

size_t TableBuilder::List(PathNumber number, Known* known) const {
  size_t at = 0;
  while (at < known->paths.size() && known->paths[at].path->number != number) at += 1;
  if (at == known->paths.size()) {
    auto ledger = known->name.empty() ? std::make_shared<line::Ledger>() : atlas_->Of(path::NameOf(known->name, number));
    known->paths.push_back({std::make_shared<Path>(number, open_(), std::move(ledger))});
  }
  known->paths[at].listed = true;
  return at;
}

bool TableBuilder::ReadPaths(Reader& in, Known* known, PeerEntry* entry, std::vector<Endpoint>* endpoints) const {
  const auto read_endpoint = [&](size_t at, bool set, uint32_t mark) {
    sockaddr_in6 address{};
    address.sin6_family = AF_INET6;
    address.sin6_port = htons(in.U16());
    in.Copy(&address.sin6_addr, 16);
    address.sin6_scope_id = in.U32();
    const uint32_t token = in.U32();
    if (std::exchange(known->endpoint_tokens[at], token) != token && set) endpoints->push_back({known->paths[at].path, address, mark});
  };
  for (PathEntry& one : known->paths) one = {one.path};
  const bool has_endpoint = in.Flag();
  const uint8_t further = in.U8();
  read_endpoint(List(0, known), has_endpoint, 0);
  PathNumber calls = 0;
  if (further > 0) {
    calls = in.U8();
    if (!known->spread) known->spread = std::make_shared<Spread>();
    entry->spread = known->spread;
  }
  for (uint8_t i = 0; i < further; ++i) {
    const PathNumber number = in.U8();
    if (number == 0 || !path::IsValid(number)) return false;
    const size_t at = List(number, known);
    const uint8_t flags = in.U8();
    if (flags > 3) return false;
    known->paths[at].takes_bulk = (flags & 1) != 0;
    known->paths[at].standby = (flags & 2) != 0;
    // Path 0 follows the host's own routes, which may have moved to the standby.
    known->paths[0].standby |= known->paths[at].standby;
    const uint32_t mark = in.U32();
    known->paths[at].scouted = in.U32() / 1e6;
    read_endpoint(at, true, mark);
    if (number == calls) entry->calls = static_cast<uint8_t>(at);
  }
  known->paths[entry->calls].takes_bulk = true;
  entry->paths = known->paths;
  return in.ok() && entry->paths[entry->calls].path->number == calls;
}

int TableBuilder::Build(const uint8_t* bytes, size_t length, std::shared_ptr<const Table>* table) {
  Reader in(bytes, length);
  auto made = std::make_shared<Table>();
  std::unordered_map<uint32_t, Known> known;
  // Rates and endpoints are set once all is well.
  std::vector<std::pair<std::shared_ptr<Limit>, uint64_t>> rates;
  std::vector<Endpoint> endpoints;
  // A new peer gets the threads that have the fewest.
  std::vector<size_t> peers_of(threads_);
  for (const auto& [id, one] : known_) peers_of[one.peer->home] += 1;
  const auto next_home = [&peers_of] {
    const auto fewest = std::min_element(peers_of.begin(), peers_of.end());
    *fewest += 1;
    return static_cast<size_t>(fewest - peers_of.begin());
  };
  const uint32_t count = in.U32();
  for (uint32_t i = 0; i < count; ++i) {
    PeerEntry entry;
    const uint32_t id = in.U32();
    const int fd = static_cast<int32_t>(in.U32());
    const uint32_t tun_token = in.U32();
    const uint32_t policy = in.U32();
    const uint16_t largest = in.U16();
    const uint16_t udp_frames = in.U16();
    if (!in.ok() || udp_frames > 1 || largest <= kOverhead + kRecordHeader || known.count(id) != 0) return -EINVAL;
    entry.most_text = largest - kOverhead;
    entry.udp_frames = udp_frames != 0;

    Known now;
    const auto found = known_.find(id);
    const Known* before = found == known_.end() ? nullptr : &found->second;
    now.peer = before ? before->peer : std::make_shared<Peer>(id, next_home());
    if (before) {
      now.name = before->name;
      now.paths = before->paths;
      now.endpoint_tokens = before->endpoint_tokens;
      now.spread = before->spread;
    } else if (names_.count(id) != 0) {
      now.name = names_.at(id);
    }
    if (fd >= 0) {
      if (before && before->tun && before->tun_token == tun_token) {
        now.tun = before->tun;
      } else {
        now.tun = std::make_shared<TunDevice>(fcntl(fd, F_DUPFD_CLOEXEC, 3));
        if (now.tun->fd < 0) return -errno;
      }
      now.tun_token = tun_token;
    }
    const auto rules = policies_.find(policy);
    if (rules != policies_.end()) entry.policy = rules->second;
    if (fd >= 0 && !entry.policy) return -EINVAL;
    if (!ReadPaths(in, &now, &entry, &endpoints)) return -EINVAL;

    uint8_t keys[kAeads][kKeyLength];
    bool sound = true;
    if (in.U8() != 0) {
      const uint32_t key_id = in.U32(), index = in.U32();
      const uint8_t aead = in.U8();
      in.Copy(keys[0], kKeyLength);
      in.Copy(keys[1], kKeyLength);
      if (aead != 1 && aead != 2) return -EINVAL;
      if (before) {
        const auto same = before->sending.find(key_id);
        if (same != before->sending.end()) entry.send = same->second;
      }
      if (!entry.send) entry.send = std::make_shared<SendKey>(static_cast<Aead>(aead), index, keys[0], keys[1]);
      sound = entry.send->index == index && entry.send->aead == static_cast<Aead>(aead) && entry.send->cipher.ok();
      now.sending[key_id] = entry.send;
    }
    const uint32_t receiving = in.U32();
    for (uint32_t k = 0; k < receiving && in.ok(); ++k) {
      const uint32_t key_id = in.U32(), index = in.U32();
      for (auto& key : keys) in.Copy(key, kKeyLength);
      std::shared_ptr<ReceiveKey> receive;
      if (before) {
        const auto same = before->receiving.find(key_id);
        if (same != before->receiving.end()) receive = same->second;
      }
      if (!receive) receive = std::make_shared<ReceiveKey>(index, keys);
      sound = sound && receive->index == index && now.receiving.emplace(key_id, receive).second;
      made->receiving.emplace(index, Table::Receiving{receive, i});
    }
    OPENSSL_cleanse(keys, sizeof keys);
    const uint32_t limits = in.U32();
    for (uint32_t k = 0; k < limits && in.ok(); ++k) {
      const uint32_t service = in.U32();
      const uint64_t rate = in.U64();
      if (rate == 0) return -EINVAL;
      const bool kept = before && before->limits.count(service) != 0;
      now.limits[service] = kept ? before->limits.at(service) : std::make_shared<Limit>();
      rates.emplace_back(now.limits[service], rate);
    }
    if (!in.ok() || !sound) return -EINVAL;
    entry.peer = now.peer;
    entry.askers = askers_;
    entry.tun = now.tun;
    entry.limits = now.limits;
    made->peers.push_back(std::move(entry));
    known.emplace(id, std::move(now));
  }
  while (in.ok() && in.left() != 0) {
    const uint32_t service = in.U32();
    const uint8_t traffic_class = in.U8();
    if (traffic_class >= line::kClasses) return -EINVAL;
    made->treatments[service] = {static_cast<line::Class>(traffic_class), in.Flag()};
  }
  if (!in.ok()) return -EINVAL;
  for (const auto& [path, address, mark] : endpoints) path->Configure(address, mark);
  for (const auto& [limit, rate] : rates) limit->bits_per_second.store(rate, std::memory_order_relaxed);
  known_ = std::move(known);
  for (const PeerEntry& entry : made->peers) names_.erase(entry.peer->id);
  *table = std::move(made);
  return 0;
}

}  // namespace arctic::tunnel
