#include "port_search.h"

namespace arctic::relay {

using path::Port;

void PortSearch::Review() {
  for (const auto& [id, peer] : directory_.peers()) {
    for (auto& [number, path] : peer->paths) {
      State& state = states_[&path];
      if (thread_.first()) Probe(&path, state);
      Follow(&path, state);
      if (state.port == Port::kCarrier && path.counters->port.api_links > 0) LeaveApiPort(&path);
    }
  }
}

void PortSearch::Probe(Path* path, State& state) {
  const int64_t now = thread_.now();
  path::PortChoice& choice = path->counters->port;
  const Peer* peer = path->peer;
  if (peer->api_port == 0 || path->IsCalledAtCarrierPort()) return choice.Reset();
  const auto rtt_us = static_cast<int64_t>(path->counters->rtt_us);
  // Further SYNs to a closed port would cost an idle pair a megabyte a day.
  const bool is_returning =
      state.probe != nullptr && state.probe->port == Port::kCarrier && state.probe->stage == Link::Stage::kConnect;
  if (is_returning && now - state.probe->begun_at >= choice.Lead(rtt_us)) links_.Close(state.probe, nullptr);
  const bool makes_links = (peer->warm && path->counters->called == 0) || caller_.HasCallLink(path);
  if (state.probe != nullptr || peer->current == nullptr || !choice.IsProbeDue(now, rtt_us, makes_links)) return;
  // A standby has spent its budget in the outage, and would report a closed port until it can afford the probe.
  if (!path->configured || !(choice.IsUnconfirmed() || path->rest->Allows(path::Rest::kOtherPort, now, true))) return;
  path->rest->OnDial(path::Rest::kOtherPort, now);
  choice.OnProbe(now);
  state.probe = links_.Dial(path, Link::Role::kPortProbe, std::nullopt, choice.other());
}

void PortSearch::OnDialed(Link* link) {
  Path* path = link->path;
  if (link->port == Port::kApi) path->counters->port.OnApiProbed();
  links_.Close(link, nullptr);
  Follow(path, states_[path]);
}

// The dials at the former port would take seconds to fail. Its established links stay for as long as they work.
void PortSearch::Follow(Path* path, State& state) {
  const Port port = path->counters->port.port();
  if (std::exchange(state.port, port) == port) return;
  path->rest->Retry();
  for (Link* link : links_.Snapshot()) {
    if (link->dead || link->path != path || !link->dialer() || link->port == port || link->stage == Link::Stage::kEstablished)
      continue;
    link->retiring = true;
    links_.Close(link, nullptr);
  }
  pool_.Retry(path);
  if (caller_.IsCalling(path)) caller_.Renew(path);
}

// The idle links go first, so that no flow resumes on one. A flow that cannot resume keeps its link.
void PortSearch::LeaveApiPort(Path* path) {
  std::vector<Link*> links = links_.Snapshot();
  std::partition(links.begin(), links.end(), [](const Link* link) { return link->flow == nullptr; });
  for (Link* link : links) {
    if (link->dead || link->path != path || link->port != Port::kApi || !link->sized_here()) continue;
    if (link->stage != Link::Stage::kEstablished) continue;
    if (link->dialer()) link->retiring = true;
    const bool is_idle = !link->in_use() && link->tail == nullptr && link->out.empty();
    if (is_idle || (link->flow != nullptr && flows_.CanResume(link->flow) && !link->stalled)) links_.Close(link, nullptr);
  }
}

}  // namespace arctic::relay
