#include "resumption.h"

#include <errno.h>

namespace arctic::relay {
namespace {

// A RESUME asks again for a flow that was on its way to some thread.
constexpr int64_t kAskAgainUs = 50 * 1000;
constexpr int64_t kMissingEveryUs = 1000 * 1000;

}  // namespace

bool Resumption::OnFrame(Link* link, FrameType type, const uint8_t* payload) {
  if (link->dialer() != (type == FrameType::kMissing)) return false;
  Roster& roster = *link->peer->roster;
  if (type == FrameType::kMissing) {
    const Missing missing = DecodeMissing(payload);
    if (const auto place = roster.Find(Side::kEntry, missing.id)) {
      Route(*place, {FlowNews::Kind::kMissing, link->peer->id, missing.id, missing.attempt});
    } else {
      SendLost(link, missing.id);
    }
    return true;
  }
  if (type == FrameType::kLost) {
    const uint64_t id = Load64(payload);
    if (const auto place = roster.Find(Side::kExit, id)) Route(*place, {FlowNews::Kind::kLost, link->peer->id, id});
    return true;
  }
  const Resume resume = DecodeResume(payload);
  if (link->flow != nullptr || link->refusing || resume.flow != link->number + 1 || resume.id == 0) return false;
  link->number = resume.flow;
  link->resume = std::make_unique<Resume>(resume);
  pending_.emplace(resume.id, link);
  Serve(link);
  return true;
}

void Resumption::Serve(Link* link) {
  const Resume resume = *link->resume;
  const FlowNews news{FlowNews::Kind::kWanted, link->peer->id, resume.id, resume.attempt, thread_.index()};
  const Roster::Found found = link->peer->roster->Look(resume, thread_.now());
  if (found.error == 0 && (found.place.flow == nullptr || found.place.thread != thread_.index())) {
    thread_.After(&link->timer, kAskAgainUs, [this, link] { Serve(link); });
    return Route(found.place, news);
  }
  OnClosed(link);
  link->timer.Cancel();
  thread_.Queue(link);
  Flow* flow = found.place.flow;
  if (flow == nullptr) return exit_.Refuse(link, found.error);
  if (resume.attempt <= flow->resume.attempt) return exit_.Refuse(link, EALREADY);
  CloseLinkOf(flow, nullptr);
  if (flow->dead || !flows_.Rewind(flow, resume.offset)) return exit_.Refuse(link, ECONNRESET);
  flow->resume.attempt = resume.attempt;
  flow->open.flow = resume.flow;
  flows_.Join(flow, link);
  flows_.Acknowledge(flow, true);
  if (flow->link == nullptr) return;
  // The first OPENED may have been lost with the link.
  if (flow->connected() && resume.offset == 0) exit_.AppendOpened(link);
  if (flow->link != nullptr) links_.Flush(link);
  if (flow->link != nullptr) flows_.Proceed(flow);
}

void Resumption::OnClosed(Link* link) {
  const std::unique_ptr<Resume> resume = std::move(link->resume);
  if (resume == nullptr) return;
  const auto [first, last] = pending_.equal_range(resume->id);
  pending_.erase(std::find_if(first, last, [link](const auto& one) { return one.second == link; }));
}

void Resumption::CloseLinkOf(Flow* flow, const char* reason) {
  if (Link* link = flow->link != nullptr ? flow->link : flow->resume.rests_on) links_.Close(link, reason);
}

// News for a flow between two threads is dropped. Its sender repeats it.
void Resumption::Route(const Roster::Place& place, FlowNews news) {
  if (place.flow == nullptr) return;
  if (place.thread == thread_.index()) return OnNews(news);
  mail_.Send(place.thread, std::move(news));
}

Flow* Resumption::FindHere(const FlowNews& news) {
  const auto place = directory_.PeerOf(news.peer)->roster->Find(news.side(), news.id);
  return place && place->thread == thread_.index() ? place->flow : nullptr;
}

void Resumption::OnNews(const FlowNews& news) {
  Flow* flow = FindHere(news);
  if (flow == nullptr) return;
  switch (news.kind) {
    case FlowNews::Kind::kWanted:
      if (news.attempt <= flow->resume.attempt) return;
      CloseLinkOf(flow, nullptr);
      return leaving_.push_back(news);
    case FlowNews::Kind::kMissing:
      if (news.attempt == flow->resume.attempt) CloseLinkOf(flow, "the peer has closed the link");
      return;
    case FlowNews::Kind::kLost:
      // A link may still bring data that came before the reset.
      flow->resume.given_up = true;
      if (flow->suspended()) flows_.GiveUp(flow, "the peer no longer has it");
  }
}

void Resumption::Exchange() {
  // An order that prevents a move also causes another round.
  while (!leaving_.empty()) {
    const FlowNews& news = leaving_.back();
    Flow* flow = FindHere(news);
    const bool leaves = flow != nullptr && flow->suspended();
    if (leaves && !mail_.Move(MovedFlow{flow, news.peer}, thread_.index(), news.to, [&] { flows_.Detach(flow); })) return;
    leaving_.pop_back();
  }
}

void Resumption::OnArrived(Flow* flow) {
  const auto [first, last] = pending_.equal_range(flow->open.id);
  std::vector<Link*> links;
  for (auto one = first; one != last; ++one) links.push_back(one->second);
  for (Link* link : links) {
    if (link->resume != nullptr) Serve(link);
  }
}

void Resumption::AskForMissing(Link* link) {
  Peer* peer = link->peer;
  if (!peer->roster->has_missing() || !link->established() || links_.IsBackedUp(link)) return;
  if (!peer->roster->asked.Due(thread_.now(), kMissingEveryUs)) return;
  for (const Missing& missing : peer->roster->NextMissing()) {
    uint8_t payload[kMissingLength];
    EncodeMissing(missing, payload);
    links_.Append(link, FrameType::kMissing, payload, sizeof payload);
  }
  links_.Flush(link);
}

void Resumption::SendLost(Link* link, uint64_t id) {
  if (links_.IsBackedUp(link)) return;
  uint8_t payload[kLostLength];
  Store64(payload, id);
  links_.Append(link, FrameType::kLost, payload, sizeof payload);
  links_.Flush(link);
}

void Resumption::Review() {
  for (Flow* flow : flows_.Snapshot()) {
    if (flow->dead) continue;
    if (flow->suspended()) {
      ReviewWaiting(flow);
    } else if (flow->side == Side::kEntry) {
      FollowTransport(flow);
    }
  }
  std::set<std::string> missed;
  for (const auto& [id, peer] : directory_.peers()) {
    pool_.Beat(peer.get());
    for (auto& [number, path] : peer->paths) {
      if (IsMissed(&path)) missed.insert(id);
      if (path.tcp->Hurried(thread_.now())) {
        lines_.Hurry(&path);
        entry_.Redirect(peer.get());
        pool_.Hurry(&path);
      }
      if (Link* link = peer->roster->has_lost() ? pool_.AnyIdle(&path) : nullptr; link != nullptr && link->established()) {
        for (const uint64_t lost : peer->roster->TakeLost()) SendLost(link, lost);
      }
    }
  }
  if (!missed.empty()) WatchFallbacks(missed);
}

// A standby counts as up until it has been tried. The time limit keeps lasting PINGs off a metered line.
bool Resumption::IsMissed(Path* path) {
  const Peer* peer = path->peer;
  const int64_t now = thread_.now();
  if (peer->TcpPhase() != path::Phase::kUp) return pool_.HasWaiting(path);
  return path->tcp->cut() && now - peer->worked_at < path::kDownUs && peer->BestRank(now) == path::Rank::kStandby;
}

// This host's own line may be down. An idle fallback would show that only after the service had moved to it.
void Resumption::WatchFallbacks(const std::set<std::string>& missed) {
  const int64_t now = thread_.now();
  for (const auto& [id, service] : directory_.entries()) {
    if (missed.count(service->config->peer) == 0) continue;
    for (const std::string& exit : service->config->standby) {
      const Peer* fallback = directory_.PeerOf(exit);
      const bool works = fallback->BestRank(now) == path::Rank::kWorks;
      for (Path* path : fallback->configured_paths) {
        if (works && path->standby) continue;
        path->tcp->watched.Note(now);
        path->tcp->moved.Note(now);
        if (!works && !path->tcp->reached()) path->tcp->awaited.Note(now);
      }
    }
  }
}

void Resumption::ReviewWaiting(Flow* flow) {
  Peer* peer = flow->resume.peer;
  const int64_t waited = thread_.now() - flow->resume.suspended_at;
  const bool gone = peer->GoneSince(flow->resume.joined_at, thread_.now());
  const bool entry = flow->side == Side::kEntry;
  const bool replaced = entry && flow->service->config->peer != peer->id;
  // No byte has left and none has come, so the flow is as good as a new connection.
  const bool fresh = entry && !flow->connected() && flow->said() == 0;
  if (fresh && (gone || replaced) && flow->link == nullptr && flow->may_reopen()) return entry_.Reopen(flow);
  if (gone) return flows_.GiveUp(flow, "the peer's agent has ended");
  if (waited >= Micros(thread_.limits().resume_timeout)) return flows_.GiveUp(flow, "no link came in time");
  const bool long_enough = waited >= Micros(thread_.limits().user_timeout);
  if (fresh && long_enough) return flows_.GiveUp(flow, "no link came in time");
  if (replaced) {
    // When this host's own line is down, a service also changes its exit. The flow's own exit then returns with the other.
    bool works = false;
    for (auto& [number, rival] : directory_.PeerOf(flow->service->config->peer)->paths) {
      if (!rival.standby) rival.tcp->watched.Note(thread_.now());
      works = works || rival.tcp->WorksSince(flow->resume.suspended_at, &flow->resume.rival_heard_at);
    }
    if (works && long_enough && peer->TcpPhase() != path::Phase::kUp) return flows_.GiveUp(flow, "another exit has taken over");
  }
  if (!entry || flow->link != nullptr) return;
  // Its client has something to say now.
  if (flow->waiting() && flow->patient && flow->readable) pool_.Withdraw(flow);
  if (!flow->waiting()) entry_.Lease(flow);
}

// A flow moves to its service's transport by losing its link.
void Resumption::FollowTransport(Flow* flow) {
  Link* link = flow->link;
  if (link == nullptr) return;
  path::Placement::Stay stay;
  stay.on_kcp = link->stream != nullptr;
  // Many flows move to TCP only as fast as the pool refills.
  const std::vector<Path*>& paths = link->peer->configured_paths;
  const auto has_link = [](const Path* path) { return path->counters->idle > 0; };
  const bool wants_kcp = flow->service->config->kcp && !lines_.IsMetered(link->peer);
  stay.may_move = stay.on_kcp != wants_kcp && flow->connected() && !link->stalled && flows_.CanResume(flow) &&
                  (stay.on_kcp ? std::any_of(paths.begin(), paths.end(), has_link) : lines_.Reaches(link->peer, flow));
  stay.resumed = flow->resume.attempt > 0;
  stay.lasted_us = thread_.now() - flow->resume.joined_at;
  stay.quiet_us = link->writable ? thread_.now() - flow->moved_at : 0;
  if (flow->resume.placement.Moves(stay)) links_.Close(link, nullptr);
}

}  // namespace arctic::relay
