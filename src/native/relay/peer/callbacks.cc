#include "callbacks.h"

namespace arctic::relay {
namespace {

// Between direct dials to an exit that calls back. Without a call link the pool's longest backoff applies.
constexpr int64_t kProbeEveryUs = 30 * 1000 * 1000;
// With three round trips, the time that a direct dial gets before the call link is used.
constexpr int64_t kLeadUs = 100 * 1000;
// The exit's PINGs that may be missing.
constexpr int64_t kMissedPings = 4;

}  // namespace

void Callbacks::Announce(CallNews::Kind kind, const Path* path) {
  for (size_t to = 0; to < thread_.count(); to += 1) mail_.Send(to, CallNews{kind, path->id});
}

void Callbacks::OnCallLink(Link* link) {
  State& state = states_[link->path];
  if (state.link != nullptr) links_.Close(state.link, nullptr);
  state.link = link;
  state.number = link->path->pool->calls.Hold(thread_.index(), link->congestion.least_rtt_us, link->port);
  Announce(CallNews::Kind::kLink, link->path);
}

void Callbacks::OnClosed(Link* link) {
  State& state = states_[link->path];
  if (state.probe == link) state.probe = nullptr;
  if (state.link != link) return;
  state.link = nullptr;
  if (link->path->pool->calls.Drop(state.number)) Announce(CallNews::Kind::kLink, link->path);
}

void Callbacks::OnNews(const CallNews& news) {
  Path* path = directory_.PathOf(news.path);
  State& state = states_[path];
  Calls& calls = path->pool->calls;
  switch (news.kind) {
    case CallNews::Kind::kWanted:
      if (state.link == nullptr) return;
      if (const Call call = calls.TakeUnsent(); call.links > 0 || call.token != 0) links_.SendCall(state.link, call);
      return;
    case CallNews::Kind::kLink:
      if (state.link != nullptr && calls.holder().number != state.number) links_.Close(state.link, nullptr);
      if (!thread_.first()) return;
      state.probe_at = 0;
      state.fresh = true;
      return Decide(path, state);
    case CallNews::Kind::kSwitched:
      pool_.OnSwitched(path);
      lines_.Hurry(path, true);
  }
}

void Callbacks::Review() {
  const int64_t now = thread_.now();
  for (auto& [path, state] : states_) {
    const int64_t usual = kMissedPings * std::max(CallEvery(*path), Micros(thread_.limits().handshake_timeout));
    const int64_t patience = std::max(usual, 2 * path->rest->period());
    if (state.link != nullptr && now - state.link->heard_at >= patience) links_.Close(state.link, nullptr);
    if (!thread_.first()) continue;
    pool_.FailCalls(path, now - Micros(thread_.limits().handshake_timeout), SIZE_MAX, false);
    Decide(path, state);
  }
}

void Callbacks::Decide(Path* path, State& state) {
  const int64_t now = thread_.now();
  const Calls::Holder holder = path->pool->calls.holder();
  const bool called = path->counters->called != 0, held = holder.number != 0;
  const Peer* peer = path->peer;
  if (!peer->warm || !path->configured) {
    if (called) Switch(path, false);
    return;
  }
  if ((held || called) && state.probe == nullptr && now >= state.probe_at && peer->current != nullptr &&
      path->rest->Allows(path::Rest::kDirect, now, called)) {
    path->rest->OnDial(path::Rest::kDirect, now);
    state.probe_at = now + (held ? kProbeEveryUs : kMostBackoffUs);
    if (path->IsCalledAtCarrierPort()) path->counters->port.Reset();
    state.probe = links_.Dial(path, Link::Role::kProbe);
  }
  const bool probing = state.probe != nullptr && now - state.probe->begun_at < kLeadUs + 3 * int64_t{holder.rtt_us};
  if (held && state.fresh && (called || !probing)) Switch(path, true);
}

void Callbacks::OnProbed(Link* link) {
  State& state = states_[link->path];
  state.probe = nullptr;
  state.fresh = false;
  // The exit hangs up once it has this link.
  if (link->path->counters->called != 0) Switch(link->path, false);
  link->role = Link::Role::kDialed;
  pool_.OnUnasked(link);
}

// Calls over an earlier link are lost, so the pool makes them again.
void Callbacks::Switch(Path* path, bool called) {
  states_[path].fresh = !called && (!path->peer->warm || !path->configured);
  if (path->counters->called.exchange(called) != called)
    thread_.Emit("called", {{"peer", path->id.peer}, {"called", called != 0}});
  PoolLedger& ledger = *path->pool;
  for (size_t count = ledger.calls.Remove(INT64_MAX, SIZE_MAX); count > 0; count -= 1) ledger.RemoveLink(true);
  Announce(CallNews::Kind::kSwitched, path);
}

void Callbacks::AskForKnock(const path::Id& id, uint64_t token) {
  const Path& path = *directory_.PathOf(id);
  if (path.counters->called == 0) return;
  path.rest->Charge(thread_.now(), path::Rest::kCall + path::Rest::kHellos);
  if (const std::optional<size_t> to = path.pool->calls.AddKnock(token)) mail_.Send(*to, CallNews{CallNews::Kind::kWanted, id});
}

}  // namespace arctic::relay
