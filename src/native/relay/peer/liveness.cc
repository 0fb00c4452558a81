#include "liveness.h"

namespace arctic::relay {
namespace {

using path::kBeatUs;
using path::Verdict;

// No flow waits for the answer to this PING.
constexpr uint64_t kToken = UINT64_MAX;

// Over KCP an ACK waits so long for data to travel with, because a datagram of its own is acknowledged in turn.
constexpr int64_t kOwedUs = kBeatUs * 4 / 5;

constexpr char kSilent[] = "the peer does not answer";
constexpr char kUnacknowledged[] = "the peer does not acknowledge what is sent";

// Whether an answer can come at once, and would be read.
bool CanAsk(const Link* link) {
  return link->dialer() && link->watch.unanswered_at == 0 && link->writable && !link->stalled && link->training == 0;
}

int64_t RoundTrip(const Path* path) { return static_cast<int64_t>(path->counters->rtt_us); }

// A bundle concerns all active paths.
template <typename Visit>
void ForPathsOf(const Link* link, Visit visit) {
  if (!link->bundled()) return visit(*link->path->tcp);
  for (const Path* path : link->peer->configured_paths) {
    if (!path->standby || path->counters->datagrams.carries) visit(*path->tcp);
  }
}

}  // namespace

void Liveness::Check() {
  const int64_t now = thread_.now();
  std::unordered_map<Path*, Link*> to_ask;
  for (Link* link : links_.Snapshot()) {
    if (link->dead || !link->established()) continue;
    if (link->stream == nullptr) CheckLink(link);
    if (link->dead || !link->carrier()) continue;
    path::Tcp& state = *link->path->tcp;
    if (Flow* flow = link->flow; flow != nullptr && flow->resumable()) {
      if (now - flow->resume.joined_at >= path::kProvenUs) flow->resume.strikes = 0;
      ForPathsOf(link, [flow](path::Tcp& one) { one.moved.Note(flow->moved_at); });
      if (!link->dialer() && link->stream == nullptr) state.served.Note(now);
      flows_.ReportFragility(flow);
    }
    if (link->stream == nullptr || now - link->owed_at >= kOwedUs) links_.SendOwed(link);
    if (link->dead) continue;
    if (link->stream != nullptr) {
      CheckStream(link);
      continue;
    }
    // The flow has ended, but its end has yet to be acknowledged.
    if (link->tail != nullptr) state.moved.Note(now);
    if (!link->dialer()) {
      if (!link->in_use() && !link->retiring && state.AsksEntry(now, RoundTrip(link->path))) links_.Ping(link, kToken);
      continue;
    }
    if (link->flow == nullptr && now - link->idle_since >= kBeatUs) links_.SetGentle(link, true);
    if (link->tail != nullptr || (link->flow != nullptr && link->flow->resumable())) {
      state.watched.Note(now);
      if (state.phase() != path::Phase::kUp) state.awaited.Note(now);
    }
    // Only a flow without a link can give way to another exit.
    if (state.cut() && link->flow != nullptr && link->flow->service->config->peer != link->peer->id && IsReplaceable(link)) {
      links_.Close(link, kSilent);
    }
    const bool unanswered = link->flow != nullptr && (link->flow->suspended() || !link->flow->connected());
    if (unanswered && CanAsk(link) && state.AsksAgain(now, link->asked_at, link->pinged_at, RoundTrip(link->path))) Ping(link);
    // A PING on a flow's link would hide from the exit that its data does not arrive.
    if (link->dead || !CanAsk(link) || (link->flow != nullptr && link->path->counters->idle > 0)) continue;
    // The links take turns, so that each is tried in time.
    Link*& next = to_ask[link->path];
    if (next == nullptr || link->pinged_at < next->pinged_at) next = link;
  }
  for (const auto& [path, link] : to_ask) {
    if (!link->dead && path->tcp->AsksExit(now, RoundTrip(path))) Ping(link);
  }
}

void Liveness::Ping(Link* link) {
  link->pinged_at = thread_.now();
  links_.Ping(link, kToken);
}

bool Liveness::IsReplaceable(const Link* link) const { return link->flow == nullptr || flows_.CanResume(link->flow); }

void Liveness::CheckStream(Link* link) {
  const int64_t now = thread_.now();
  kcp::Lanes& lanes = link->bundle->lanes;
  if (lanes.lead() == nullptr) return;
  const int64_t confirmed_at = lanes.confirmed_at(), rtt_us = lanes.lead()->srtt;
  const int64_t unanswered = lanes.UnansweredFor(now, link->stream->avoids_standby);
  ForPathsOf(link, [confirmed_at](path::Tcp& state) { state.OnDatagram(confirmed_at); });
  if (!IsReplaceable(link)) return;
  const bool gone = link->peer->GoneSince(confirmed_at, now);
  int64_t quiet_us = gone ? path::kSecond : path::kRestUs;
  ForPathsOf(link, [&](path::Tcp& state) { quiet_us = std::min(quiet_us, std::max(path::kSecond, state.QuietFor(now))); });
  if ((link->dialer() || gone) && lanes.AskQuiet(now, quiet_us)) link->endpoint->Touch(*link->bundle);
  bool other_way = false;
  ForPathsOf(link, [&](path::Tcp& state) {
    // Only a new link proves that TCP works in both directions.
    other_way = other_way || state.rivalled || state.dialed_at() > now - unanswered;
    if (link->dialer() && unanswered > path::kSecond + rtt_us) state.awaited.Note(now);
    // The flow may soon need a TCP link that works.
    if (link->dialer() && unanswered > kBeatUs + rtt_us) state.watched.Note(now);
    if (!link->dialer() && state.Overdue(now, lanes.heard_at(), rtt_us)) state.served.Note(now);
  });
  if (path::Kcp::Leaves(unanswered, gone || other_way)) links_.Close(link, "the peer does not answer over KCP");
}

// Asks the kernel about a link that has sent, and has not heard for a while.
void Liveness::CheckLink(Link* link) {
  const int64_t now = thread_.now(), overdue = std::exchange(link->watch.overdue_us, 0);
  int64_t since = std::max(link->watch.unanswered_at, link->heard_at);
  PathSample sample;
  path::Tcp& state = *link->path->tcp;
  const bool quiet = (link->watch.sending || link->watch.unanswered_at != 0) && now - since >= state.OutageUs();
  const int64_t mute_at = link->watch.asked_at + path::kMuteUs;
  bool mute = link->watch.asked_at != 0 && now >= mute_at && OwesAnswer(link);
  if ((quiet || mute || link->watch.stuck_at != 0) && congestion_.Count(link, &sample) && quiet) {
    since = sample.Owed() ? std::max(since, now - int64_t{sample.heard_ms} * 1000) : now;
    link->watch.unanswered_at = sample.UnderWay() ? since : 0;
  }
  // On a thin line the PING is still on its way.
  if (mute && sample.UnderWay() && int64_t{sample.heard_ms} * 1000 < path::kMuteUs) {
    link->watch.asked_at = now;
    mute = false;
  }
  // The peer's own small packets do not help data that does not arrive. Nor does an acknowledgement without an answer.
  const bool stuck = link->watch.stuck_at != 0 && link->flow != nullptr && IsReplaceable(link);
  if (stuck) since = std::min(since, link->watch.stuck_at);
  if (mute) since = std::min(since, mute_at);
  if (now - since < overdue) state.OnRecovered(now, overdue);
  const bool loaded = link->flow != nullptr || link->training > 0;
  if (link->sized_here() && loaded && (link->watch.stuck_at != 0 || mute)) state.size.Doubt(link->options.step);
  if ((quiet && sample.Owed()) || stuck || mute) Judge(link, sample, since);
}

// The peer reads a PING at once, unless a flow's data lies before it. That excuse ends when no link can be made either.
bool Liveness::OwesAnswer(const Link* link) const {
  if (!link->pooled() || !link->established() || link->stalled || !IsReplaceable(link)) return false;
  const Flow* flow = link->flow;
  const bool clear = link->tail == nullptr && (flow == nullptr || flow->suspended() || flow->resume.acknowledged == flow->said());
  return clear || (!link->path->tcp->reached() && link->path->tcp->Silent(thread_.now()));
}

void Liveness::Judge(Link* link, const PathSample& sample, int64_t since) {
  using Load = path::Silence::Load;
  const int64_t now = thread_.now();
  path::Tcp& state = *link->path->tcp;
  Flow* flow = link->flow;
  path::Silence silence;
  if (!IsReplaceable(link)) {
    silence.load = link->dialer() && link->heard_at < flow->begun_at ? Load::kOpening : Load::kFragile;
  } else if (flow != nullptr) {
    silence.load = flow->suspended() ? Load::kAnswer : Load::kResumable;
    silence.strikes = flow->resume.strikes;
  } else if (link->tail != nullptr) {
    silence.load = Load::kAnswer;
  }
  const bool watchable = link->established() && link->carrier();
  silence.dialer = link->dialer() && watchable && (flow == nullptr || flow->resumable());
  silence.doubted = link->watch.suspect;
  silence.one_probe = sample.probes == 1;
  silence.since = since;
  silence.rtt_us = sample.rtt_us;
  silence.sent_at = now - int64_t{sample.sent_ms} * 1000;
  const bool asks_entry = link->role == Link::Role::kCaller || (!link->dialer() && link->carrier());
  const bool late = !silence.one_probe && now - since >= path::kOutageUs + 2 * silence.rtt_us;
  if (asks_entry && late && (flow != nullptr || link->watch.asked_at != 0) && state.Silent(now)) state.unanswered.Note(since);
  const Verdict verdict = state.Judge(silence, now, Micros(thread_.limits().user_timeout));
  switch (verdict) {
    case Verdict::kWait:
      if (sample.probes == 0) link->watch.overdue_us = now - silence.since;
      return;
    case Verdict::kOutage:
    case Verdict::kDoubt:
      return Report(link, verdict, since);
    case Verdict::kClose:
      return links_.Close(link, kSilent);
    case Verdict::kTimeOut:
      return links_.Close(link, kUnacknowledged);
    case Verdict::kStrike: {
      Continuity& resume = flow->resume;
      // An entry at rest is silent for seconds. But its RESUME has shown that the line worked when this link fell silent.
      const bool stillborn = resume.count > 0 && silence.since - resume.joined_at < kBeatUs + 2 * silence.rtt_us;
      if ((!state.Silent(now) || stillborn) && ++resume.strikes > path::kMostStrikes) resume.given_up = true;
      if (link->dialer() && state.AsksOthers(now)) Report(link, verdict, since);
      links_.Close(link, kUnacknowledged);
    }
  }
}

// This thread acts at once, so that no flow of it resumes on a link that is about to be closed.
void Liveness::Report(const Link* link, Verdict verdict, int64_t since) {
  if (verdict == Verdict::kOutage) since = thread_.now() - link->path->tcp->OutageUs();
  const LinksSilent silent{link->path->id, since, verdict};
  for (size_t to = 0; to < thread_.count(); to += 1) {
    if (to != thread_.index()) mail_.Send(to, silent);
  }
  OnSilent(link->path, silent);
}

void Liveness::OnSilent(Path* path, const LinksSilent& silent) {
  // Beside an active path that works, no flow has to wait for the end of the outage.
  const bool rivalled = path->tcp->rivalled && path->peer->BestRank(thread_.now()) == path::Rank::kWorks;
  const path::Crowd crowd{rivalled ? 0 : path->peer->roster->size()};
  std::vector<Link*> links = links_.Snapshot();
  std::partition(links.begin(), links.end(), [](const Link* link) { return link->flow == nullptr && link->tail == nullptr; });
  for (Link* link : links) {
    if (link->dead || link->path != path || !link->pooled() || link->stage != Link::Stage::kEstablished) continue;
    if (link->heard_at > silent.since || !IsReplaceable(link)) continue;
    if (silent.verdict == Verdict::kDoubt) {
      if (link->flow == nullptr) links_.Close(link, nullptr);
      continue;
    }
    // The unread data of a stalled link may hide the news that the peer cannot send it again.
    const bool spared = link->stalled || (link->flow != nullptr && crowd.Spares(thread_.now() - link->flow->moved_at));
    if (!link->established() || (spared && link->watch.unanswered_at == 0)) continue;
    link->watch.suspect = true;
    if (silent.verdict == Verdict::kOutage) {
      links_.Close(link, kSilent);
    } else if (CanAsk(link)) {
      Ping(link);
    }
  }
}

}  // namespace arctic::relay
