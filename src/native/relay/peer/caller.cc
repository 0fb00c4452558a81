#include "caller.h"

#include <errno.h>

namespace arctic::relay {
namespace {

// The entry's own dials get this lead after a start or a new session.
constexpr int64_t kLeadUs = 500 * 1000;
constexpr int64_t kHurriedUs = 1000 * 1000;
// An entry that has never answered is probably behind NAT itself.
constexpr int64_t kLongestBackoffUs = 30 * 1000 * 1000;
// Its links arrive at the API's port meanwhile.
constexpr int64_t kServedBackoffUs = 4 * kLongestBackoffUs;
// Twice the dials that an entry has under way.
constexpr size_t kMostTurning = 128;

// Without a session only path 0 is served, which asks for one.
// Call links on a stray in both directions would keep it for ever.
bool Serves(const Path& path) {
  return path.peer->served && (path.peer->Stops() ? path.id.number == 0 : path.configured && !path.stray);
}

}  // namespace

void Caller::Review() {
  if (!thread_.first() || stopped_) return;
  for (const auto& [id, peer] : directory_.peers()) {
    for (auto& [number, path] : peer->paths) {
      if (Serves(path)) {
        if (states_.count(&path) == 0) Renew(&path);
        Review(&path, states_[&path]);
      } else if (const auto found = states_.find(&path); found != states_.end()) {
        HangUp(&path, found->second);
        if (found->second.turning == 0) states_.erase(found);
      }
    }
  }
}

void Caller::Renew(Path* path) {
  if (!thread_.first() || !Serves(*path)) return;
  State& state = states_[path];
  state.stale = true;
  state.backoff_us = 0;
  state.dial_at = thread_.now() + (state.answered ? 0 : kLeadUs);
  // Latest leaves out small steps.
  if (state.missed_since == 0) state.missed_since = thread_.now() - kLeadUs;
}

// An entry pings a peer that has flows and is quiet, so a longer silence means that the way here is closed.
bool Caller::IsOverdue(const Path* path) const {
  const path::Tcp& state = *path->tcp;
  const int64_t now = thread_.now(), rtt_us = static_cast<int64_t>(path->counters->rtt_us);
  if (path->rest->rests(now)) return false;
  if (path->peer->roster->has_missing()) return now - state.opener_heard >= path::kOutageUs + 2 * rtt_us;
  return now - state.served <= 2 * path::kBeatUs && state.Overdue(now, state.opener_heard, rtt_us);
}

// The entry is known to answer, and has flows that may need a link.
bool Caller::IsUrgent(const Path* path, const State& state) const {
  return state.answered && (IsOverdue(path) || thread_.now() - path->tcp->moved < path::kRestUs);
}

// Whether the entry's links arrive, or this host's callbacks do.
void Caller::Judge(Path* path, const State& state, int64_t patience) {
  const int64_t now = thread_.now(), unanswered = path->tcp->unanswered;
  const int64_t heard = std::max<int64_t>(path->tcp->dialed_in, path->tcp->opener_heard);
  path::Transport& served = path->counters->served;
  const bool asked = unanswered != 0 && unanswered >= heard;
  if (heard != 0 && now - heard < patience && !asked) return served.OnAnswer();
  const int64_t since = asked ? unanswered : heard == 0 ? path->configured_at : heard + patience;
  served.OnFault(std::min(since, now), std::max(asked ? unanswered : 0, now - patience), state.cause);
  served.OnFailingFor(now - since);
}

void Caller::Review(Path* path, State& state) {
  const int64_t now = thread_.now(), dialed_in = path->tcp->dialed_in;
  // An idle entry polls once a period, at a check that comes three times as often. It polls a standby less often.
  const int64_t usual = Micros(thread_.limits().ping_every) * (path->standby ? 10 : 5) / 3;
  Judge(path, state, std::max(usual, path->rest->Patience()));
  const int64_t patience = path->rest->rests(now) ? path->rest->Patience() : usual;
  const int64_t dialed_api = path->counters->port.dialed_in;
  const bool is_served_by_api = dialed_api != 0 && now - dialed_api < patience && !IsOverdue(path);
  if (std::exchange(state.is_served_by_api, is_served_by_api) && !is_served_by_api) state.dial_at = state.backoff_us = 0;
  const bool is_needless = state.link != nullptr && state.link->port == path::Port::kApi && dialed_api > state.link->begun_at;
  if (is_needless || (state.missed_since != 0 && dialed_in > state.missed_since)) HangUp(path, state);
  if (state.missed_since == 0) {
    if (now - dialed_in < patience && !IsOverdue(path)) return;
    state.missed_since = now;
  }
  if (state.link != nullptr && Works(path, state.link) && !state.stale) {
    for (Link* link : LinkSet(state.dials)) links_.Close(link, nullptr);
    return;
  }
  // A dial that began in an outage would repeat its SYN only seconds later.
  if (now < state.dial_at || !(state.dials.empty() || IsUrgent(path, state))) return;
  if (path->rest->Allows(path::Rest::kCallLink, now, state.backoff_us > kHurriedUs)) Dial(path, state);
}

// Only a packet from here finds out that a NAT has forgotten the link. While flows move, the entry may need it at any moment.
bool Caller::Works(Path* path, Link* link) {
  const int64_t now = thread_.now();
  if (link->pinged_at > link->heard_at) {
    // While other links bring data, the answer may only be waiting in a queue.
    const bool alone = path->tcp->opener_heard > link->pinged_at;
    return now - link->pinged_at < (alone ? 4 : 1) * path::kOutageUs + 2 * int64_t{link->congestion.least_rtt_us};
  }
  const int64_t quiet = path->tcp->moved > link->heard_at ? kHurriedUs : CallEvery(*path);
  if (path->rest->rests(now) ? path->rest->HasTurn(now, link->heard_at) : now - link->heard_at >= quiet || IsOverdue(path)) {
    link->pinged_at = std::max(now, link->heard_at + 1);
    links_.Ping(link, 0);
  }
  return !link->dead;
}

void Caller::Dial(Path* path, State& state) {
  const int64_t longest = state.answered ? kMostBackoffUs : state.is_served_by_api ? kServedBackoffUs : kLongestBackoffUs;
  state.backoff_us = std::min(longest, std::max(kHurriedUs, 2 * state.backoff_us));
  state.dial_at = thread_.now() + (IsUrgent(path, state) ? kHurriedUs : state.backoff_us);
  if (path->peer->current == nullptr) return thread_.Emit("want", {{"peer", path->peer->id}});
  path->rest->OnDial(path::Rest::kCallLink, thread_.now());
  const auto port = state.is_served_by_api ? std::optional(path::Port::kCarrier) : std::nullopt;
  if (Link* link = links_.Dial(path, Link::Role::kCaller, std::nullopt, port)) {
    state.dials.insert(link);
  } else if (errno == ENETUNREACH || errno == EHOSTUNREACH || errno == EADDRNOTAVAIL) {
    state.cause = path::Cause::kNoRoute;
  }
}

// The witness may have died with the last call link.
void Caller::SetWitness(Path* path, bool wanted) {
  if (!std::exchange(path->witnessed, wanted) && !wanted) return;
  if (path->peer->warm) return;
  pool_.CloseSilent(path, INT64_MAX);
  pool_.Retry(path);
}

void Caller::HangUp(Path* path, State& state) {
  SetWitness(path, false);
  state.missed_since = state.backoff_us = 0;
  state.answered = false;
  state.cause = path::Cause::kSilent;
  for (Link* link : LinkSet(state.dials)) links_.Close(link, nullptr);
  if (state.link != nullptr) links_.Close(state.link, nullptr);
}

void Caller::OnDialed(Link* link) {
  State& state = states_[link->path];
  if (link->role == Link::Role::kTurned) {
    state.turning -= 1;
    return;
  }
  state.dials.erase(link);
  for (Link* other : LinkSet(state.dials)) links_.Close(other, nullptr);
  if (state.link != nullptr) links_.Close(state.link, nullptr);
  state.link = link;
  state.answered = true;
  state.cause = path::Cause::kSilent;
  state.stale = link->session != link->peer->current;
  state.backoff_us = 0;
  SetWitness(link->path, !link->path->standby);
}

void Caller::OnClosed(Link* link) {
  State& state = states_[link->path];
  if (link->role == Link::Role::kTurning) state.turning -= 1;
  // The NAT in front of an entry refuses, however well the line works.
  const bool failed = state.dials.erase(link) > 0 && state.missed_since != 0;
  if (failed) state.cause = link->watch.cause == path::Cause::kRefused ? path::Cause::kSilent : link->watch.cause;
  if (state.link == link) state.link = nullptr;
}

void Caller::OnCall(Link* link, const Call& call) {
  Path* path = link->path;
  State& state = states_[path];
  if (stopped_ || !path->peer->served) return;
  if (call.token != 0) lines_.Knock(path, call.token);
  // The entry's calls then fail, so its flows leave the path.
  if (path->tcp->size.shut()) return;
  uint16_t left = call.links;
  for (; left > 0 && path->peer->current != nullptr && state.turning < kMostTurning; left -= 1) {
    if (capacity_.AdmitLink(path->peer->id) != nullptr) break;
    Link* dialed = links_.Dial(path, Link::Role::kTurning);
    if (dialed == nullptr) {
      capacity_.EndLink(path->peer->id);
      break;
    }
    dialed->admitted = true;
    state.turning += 1;
  }
  if (left > 0) links_.SendCall(link, {left, 0});
}

}  // namespace arctic::relay
