#include "admission.h"

#include <errno.h>

#include "../core/flow.h"
#include "../wire/sockets.h"

namespace arctic::relay {
namespace {

// A destination that nobody connects to stays known for this long.
constexpr int64_t kKnownUs = 600ll * 1000 * 1000;
// About 10 MB.
constexpr size_t kMostKnown = 65536;
// Outlasts the windows of usual rate limits, such as the 30 s of `ufw limit`.
constexpr int64_t kVariesUs = 60ll * 1000 * 1000;
constexpr int64_t kPruneEveryUs = 60ll * 1000 * 1000;
// After a SYN has passed, the destination has this long beyond its usual time to accept. That catches the failures that nobody
// reports in time: a host that is switched off, and a health check that never completes its handshake.
constexpr int64_t kProofUs = 500 * 1000;
// SYNs share a dial younger than this, so a flood makes few connections. An older dial may be backing off (RFC 6298: after 1 s).
constexpr int64_t kShareUs = 750 * 1000;
// Half of the kernel's queue, so that the SYNs for known destinations find room.
constexpr size_t kMostWaiting = 2048;
// One client may have a quarter of all dials.
constexpr size_t kClientShare = 4;

std::string ConnectionOf(const Open& open) {
  return KeyOf(open.source, open.source_port) + KeyOf(open.destination, open.destination_port) + open.service;
}

// A destination or a firewall that sees the client may answer each one differently.
std::string DestinationOf(const Open& open, const ServiceState& service) {
  const Service& config = *service.config;
  const bool by_client = config.transparent || service.counters->filtered;
  return KeyOf(open.destination, open.destination_port) + (by_client ? KeyOf(open.source) : "") + config.id + config.peer;
}

}  // namespace

bool Destinations::Passes(const std::string& destination, int64_t now_us) {
  in_use_.store(true, std::memory_order_relaxed);
  const std::lock_guard lock(mutex_);
  const auto known = known_.find(destination);
  if (known == known_.end() || now_us >= known->second.until || now_us < known->second.varies_until) return false;
  known->second.until = std::min(known->second.until, now_us + known->second.took_us + kProofUs);
  return true;
}

void Destinations::Connected(const Open& open, const ServiceState& service, int64_t begun_at, int64_t now_us) {
  if (!in_use_) return;
  const std::string destination = DestinationOf(open, service);
  const std::lock_guard lock(mutex_);
  if (now_us - pruned_at_ >= kPruneEveryUs) {
    pruned_at_ = now_us;
    for (auto one = known_.begin(); one != known_.end();) one = one->second.until <= now_us ? known_.erase(one) : std::next(one);
  }
  if (known_.size() >= kMostKnown) known_.erase(known_.begin());
  const int64_t took_us = now_us - begun_at;
  Known& known = known_.try_emplace(destination, Known{0, took_us}).first->second;
  const bool was_repeated = service.counters->filtered && took_us >= known.took_us + kRepeatTrialUs;
  known = {now_us + kKnownUs, took_us, was_repeated ? now_us + kVariesUs : known.varies_until};
}

void Destinations::Failed(const Open& open, const ServiceState& service, int error, int64_t now_us) {
  const std::lock_guard lock(mutex_);
  const auto known = known_.find(DestinationOf(open, service));
  if (known == known_.end()) return;
  if (error == kTunnelError) {
    known->second.until = known->second.varies_until = now_us + kVariesUs;
  } else {
    known_.erase(known);
  }
}

void Destinations::AddDial(const Open& open, size_t thread) {
  const std::lock_guard lock(mutex_);
  holders_.emplace(ConnectionOf(open), thread);
  dials_by_client_[KeyOf(open.source)] += 1;
  has_dials_ = true;
}

void Destinations::RemoveDial(const Open& open, size_t thread) {
  const std::string client = KeyOf(open.source);
  const std::lock_guard lock(mutex_);
  const auto [first, last] = holders_.equal_range(ConnectionOf(open));
  holders_.erase(std::find_if(first, last, [thread](const auto& one) { return one.second == thread; }));
  if (--dials_by_client_[client] == 0) dials_by_client_.erase(client);
  has_dials_ = !holders_.empty();
}

std::optional<size_t> Destinations::HolderOf(const Open& open) {
  if (!has_dials_) return std::nullopt;
  const std::lock_guard lock(mutex_);
  const auto found = holders_.find(ConnectionOf(open));
  return found == holders_.end() ? std::nullopt : std::optional(found->second);
}

bool Destinations::HasRoom(const Open& open, size_t most_dials) {
  const std::lock_guard lock(mutex_);
  const auto client = dials_by_client_.find(KeyOf(open.source));
  return holders_.size() < most_dials && (client == dials_by_client_.end() || client->second < most_dials / kClientShare);
}

bool Admission::NeedsDial(const Syn& syn, const ServiceState& service, size_t most_dials, bool crowded) {
  const auto pass = [&] {
    queue_.Accept(syn);
    return false;
  };
  const auto spill = [&](bool crowded) {
    queue_.Spill(syn, crowded);
    return false;
  };
  if (const auto own = dials_.empty() ? dials_.end() : dials_.find(ConnectionOf(syn.open)); own != dials_.end()) {
    std::vector<Syn>& syns = own->second.syns;
    if (syns.empty()) return pass();
    // A repeated SYN replaces the first: the kernel empties its queues whenever any program deletes a base chain.
    queue_.Drop(syns.front());
    syns.front() = syn;
    return false;
  }
  if (crowded) return spill(true);
  const std::string destination = DestinationOf(syn.open, service);
  // An exit that was crowded must first show that it has room again.
  const bool may_be_crowded = syn.may_spill && service.counters->crowded_until != 0;
  if (!may_be_crowded && destinations_.Passes(destination, now_us_)) return pass();
  if (destinations_.waiting >= kMostWaiting) return spill(false);
  if (const auto newest = newest_.find(destination); newest != newest_.end() && now_us_ - newest->second->begun_at < kShareUs) {
    destinations_.waiting += 1;
    newest->second->syns.push_back(syn);
    return false;
  }
  return destinations_.HasRoom(syn.open, most_dials) || spill(false);
}

void Admission::Hold(const Syn& syn, const ServiceState& service, Flow* flow) {
  Dial& dial = dials_[ConnectionOf(syn.open)];
  dial = {flow, DestinationOf(syn.open, service), now_us_, {syn}};
  // This SYN may be the earlier dial itself, which a router has led back here. Its TTL lets the exit count the rounds.
  if (newest_.count(dial.destination) > 0) flow->open.way.ttl = syn.ttl;
  destinations_.AddDial(syn.open, thread_);
  destinations_.waiting += 1;
  newest_[dial.destination] = &dial;
}

Flow* Admission::Take(const Open& open) { return dials_.empty() ? nullptr : Remove(open, ECONNABORTED); }

void Admission::Release(const Open& open, int error) { Remove(open, error); }

void Admission::Connected(const Open& open) {
  if (dials_.empty()) return;
  if (const auto own = dials_.find(ConnectionOf(open)); own != dials_.end()) Settle(&own->second, 0);
}

void Admission::Settle(Dial* dial, int error) {
  for (const Syn& syn : dial->syns) {
    if (error == 0) {
      queue_.Accept(syn);
    } else if (error == EACCES && KeyOf(syn.open.source) != KeyOf(dial->syns.front().open.source)) {
      // The exit's rules may allow this other client, which will repeat its SYN.
      queue_.Drop(syn);
    } else {
      queue_.Fail(syn, error);
    }
  }
  destinations_.waiting -= dial->syns.size();
  dial->syns = std::vector<Syn>();
  if (const auto newest = newest_.find(dial->destination); newest != newest_.end() && newest->second == dial) newest_.erase(newest);
}

Flow* Admission::Remove(const Open& open, int error) {
  const auto found = dials_.find(ConnectionOf(open));
  if (found == dials_.end()) return nullptr;
  Flow* flow = found->second.flow;
  Settle(&found->second, error);
  dials_.erase(found);
  destinations_.RemoveDial(open, thread_);
  return flow;
}

}  // namespace arctic::relay
