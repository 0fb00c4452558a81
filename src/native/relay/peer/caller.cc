#include "caller.h"

namespace arctic::relay {
namespace {

// The entry's own dials get this lead after a start or a new session.
constexpr int64_t kLeadUs = 500 * 1000;
constexpr int64_t kHurriedUs = 1000 * 1000;
// An entry that has never answered is probably behind NAT itself.
constexpr int64_t kLongestBackoffUs = 30 * 1000 * 1000;
// Twice the dials that an entry has under way.
constexpr size_t kMostTurning = 128;

}  // namespace

void Caller::Review() {
  if (!thread_.first() || stopped_) return;
  for (const auto& [id, peer] : directory_.peers()) {
    if (peer->served) {
      if (states_.count(peer.get()) == 0) Renew(peer.get());
      Review(peer.get(), states_[peer.get()]);
    } else if (const auto found = states_.find(peer.get()); found != states_.end()) {
      HangUp(peer.get(), found->second);
      if (found->second.turning == 0) states_.erase(found);
    }
  }
}

void Caller::Renew(Peer* peer) {
  if (!thread_.first() || !peer->served) return;
  State& state = states_[peer];
  state.stale = true;
  state.backoff_us = 0;
  state.dial_at = thread_.now() + (state.answered ? 0 : kLeadUs);
  // Latest leaves out small steps.
  if (state.missed_since == 0) state.missed_since = thread_.now() - kLeadUs;
}

// An entry pings a peer that has flows and is quiet, so a longer silence means that the way here is closed.
bool Caller::IsOverdue(const Peer* peer) const {
  const path::Tcp& state = *peer->path.tcp;
  const int64_t now = thread_.now(), rtt_us = static_cast<int64_t>(peer->path.counters->rtt_us);
  if (peer->roster->has_missing()) return now - state.opener_heard >= path::kOutageUs + 2 * rtt_us;
  return now - state.served <= 2 * path::kBeatUs && state.Overdue(now, state.opener_heard, rtt_us);
}

// The entry is known to answer, and has flows that may need a link.
bool Caller::IsUrgent(const Peer* peer, const State& state) const {
  return state.answered && (IsOverdue(peer) || thread_.now() - peer->path.tcp->moved < path::kRestUs);
}

void Caller::Review(Peer* peer, State& state) {
  const int64_t now = thread_.now(), dialed_in = peer->path.tcp->dialed_in;
  if (state.missed_since != 0 && dialed_in > state.missed_since) HangUp(peer, state);
  if (state.missed_since == 0) {
    // An idle entry polls once a period, at a check that comes three times as often.
    if (now - dialed_in < Micros(thread_.limits().ping_every) * 5 / 3 && !IsOverdue(peer)) return;
    state.missed_since = now;
  }
  if (state.link != nullptr && Works(peer, state.link) && !state.stale) {
    for (Link* link : LinkSet(state.dials)) links_.Close(link, nullptr);
    return;
  }
  // A dial that began in an outage would repeat its SYN only seconds later.
  if (now >= state.dial_at && (state.dials.empty() || IsUrgent(peer, state))) Dial(peer, state);
}

// Only a packet from here finds out that a NAT has forgotten the link. While flows move, the entry may need it at any moment.
bool Caller::Works(Peer* peer, Link* link) {
  const int64_t now = thread_.now();
  if (link->pinged_at > link->heard_at) {
    // While other links bring data, the answer may only be waiting in a queue.
    const bool alone = peer->path.tcp->opener_heard > link->pinged_at;
    return now - link->pinged_at < (alone ? 4 : 1) * path::kOutageUs + 2 * int64_t{link->congestion.least_rtt_us};
  }
  const int64_t quiet = peer->path.tcp->moved > link->heard_at ? kHurriedUs : kCallEveryUs;
  if (now - link->heard_at >= quiet || IsOverdue(peer)) {
    link->pinged_at = std::max(now, link->heard_at + 1);
    links_.Ping(link, 0);
  }
  return !link->dead;
}

void Caller::Dial(Peer* peer, State& state) {
  const int64_t longest = state.answered ? kMostBackoffUs : kLongestBackoffUs;
  state.backoff_us = std::min(longest, std::max(kHurriedUs, 2 * state.backoff_us));
  state.dial_at = thread_.now() + (IsUrgent(peer, state) ? kHurriedUs : state.backoff_us);
  if (peer->current == nullptr) return thread_.Emit("want", {{"peer", peer->id}});
  if (!peer->current->resumes) return;
  if (Link* link = links_.Dial(peer, Link::Role::kCaller)) state.dials.insert(link);
}

// The witness may have died with the last call link.
void Caller::SetWitness(Peer* peer, bool wanted) {
  if (!std::exchange(peer->witnessed, wanted) && !wanted) return;
  if (peer->warm) return;
  pool_.CloseSilent(peer, INT64_MAX);
  pool_.Retry(peer);
}

void Caller::HangUp(Peer* peer, State& state) {
  SetWitness(peer, false);
  state.missed_since = state.backoff_us = 0;
  state.answered = false;
  for (Link* link : LinkSet(state.dials)) links_.Close(link, nullptr);
  if (state.link != nullptr) links_.Close(state.link, nullptr);
}

void Caller::OnDialed(Link* link) {
  State& state = states_[link->peer];
  if (link->role == Link::Role::kTurned) {
    state.turning -= 1;
    return;
  }
  state.dials.erase(link);
  for (Link* other : LinkSet(state.dials)) links_.Close(other, nullptr);
  if (state.link != nullptr) links_.Close(state.link, nullptr);
  state.link = link;
  state.answered = true;
  state.stale = link->session != link->peer->current;
  state.backoff_us = 0;
  SetWitness(link->peer, true);
}

void Caller::OnClosed(Link* link) {
  State& state = states_[link->peer];
  if (link->role == Link::Role::kTurning) state.turning -= 1;
  state.dials.erase(link);
  if (state.link == link) state.link = nullptr;
}

void Caller::OnCall(Link* link, const Call& call) {
  Peer* peer = link->peer;
  State& state = states_[peer];
  if (stopped_ || !peer->served) return;
  if (call.token != 0) lines_.Knock(peer, call.token);
  uint16_t left = call.links;
  for (; left > 0 && peer->current != nullptr && state.turning < kMostTurning; left -= 1) {
    if (capacity_.AdmitLink(peer->id) != nullptr) break;
    Link* dialed = links_.Dial(peer, Link::Role::kTurning);
    if (dialed == nullptr) {
      capacity_.EndLink(peer->id);
      break;
    }
    dialed->admitted = true;
    state.turning += 1;
  }
  if (left > 0) links_.SendCall(link, {left, 0});
}

}  // namespace arctic::relay
