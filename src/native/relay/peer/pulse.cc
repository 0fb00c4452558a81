#include "pulse.h"

namespace arctic::relay {
namespace {

// QuietFor while flows move.
constexpr int64_t kQuietUs = 1000 * 1000;
// The same once no flow has moved for kActiveUs. Eight warm links need that many PINGs anyway to stay open. Presence believes the
// signs of an agent's end only within twice this time.
constexpr int64_t kRestingUs = 5000 * 1000;
constexpr int64_t kActiveUs = 10 * 1000 * 1000;
// Like kOutageUs, for one link while others work. It doubles with each strike of the flow, because congestion looks alike.
constexpr int64_t kAloneUs = 2000 * 1000;
// A flow that never moves on any link is reset at last, as behind a path that drops large packets.
constexpr uint8_t kMostStrikes = 5;
// A link that lasts this long clears its flow's record.
constexpr int64_t kProvenUs = 60 * 1000 * 1000;
constexpr int64_t kDoubtEveryUs = 5000 * 1000;
// No flow waits for the answer to this PING.
constexpr uint64_t kToken = UINT64_MAX;

constexpr char kSilent[] = "the peer does not answer";

// Whether an answer can come at once, and would be read.
bool CanAsk(const Link* link) {
  return link->dialer && link->unanswered_at == 0 && link->writable && !link->stalled && link->training == 0;
}

}  // namespace

int64_t Pulse::QuietFor(const Presence& presence, int64_t now_us) {
  return now_us - presence.moved < kActiveUs ? kQuietUs : kRestingUs;
}

void Pulse::Check() {
  const int64_t now = thread_.now();
  std::unordered_map<Peer*, Link*> to_ask;
  for (Link* link : links_.Snapshot()) {
    if (link->dead || !link->resumes() || link->use != Link::Use::kCarrier) continue;
    if (Flow* flow = link->flow; flow != nullptr && flow->resumable()) {
      if (now - flow->resume.joined_at >= kProvenUs) flow->resume.strikes = 0;
      link->peer->presence->moved.Note(flow->moved_at);
      if (!link->dialer && link->stream == nullptr) link->peer->presence->served.Note(now);
      flows_.ReportFragility(flow);
    }
    links_.SendOwed(link);
    if (link->dead) continue;
    if (link->stream != nullptr) {
      CheckStream(link);
      continue;
    }
    CheckLink(link);
    if (!link->dead && !link->dialer) AskEntry(link);
    // A PING on a flow's link would hide from the exit that its data does not arrive.
    if (link->dead || !CanAsk(link) || (link->flow != nullptr && link->peer->counters->idle > 0)) continue;
    // The links take turns, so that each is tried in time.
    Link*& next = to_ask[link->peer];
    if (next == nullptr || link->pinged_at < next->pinged_at) next = link;
  }
  for (const auto& [peer, link] : to_ask) {
    Presence& presence = *peer->presence;
    if (link->dead || now - presence.watched > 2 * kEveryUs || now - presence.heard_at() < QuietFor(presence, now)) continue;
    if (presence.pinged.Due(now, kEveryUs / 2 + static_cast<int64_t>(peer->counters->rtt_us))) Ping(link);
  }
}

void Pulse::AskEntry(Link* link) {
  const int64_t now = thread_.now();
  Presence& presence = *link->peer->presence;
  if (thread_.limits().call_every == 0 || link->flow != nullptr || link->undecided() || link->refusing || link->retiring) return;
  if (now - presence.served > 2 * kEveryUs || now - presence.opener_heard < QuietFor(presence, now) + kExitWaitsUs) return;
  if (presence.asked_entry.Due(now, kOutageUs + static_cast<int64_t>(link->peer->counters->rtt_us))) links_.Ping(link, kToken);
}

void Pulse::Ping(Link* link) {
  link->pinged_at = thread_.now();
  links_.Ping(link, kToken);
}

bool Pulse::IsReplaceable(const Link* link) const { return link->flow == nullptr || flows_.CanResume(link->flow); }

void Pulse::CheckStream(Link* link) {
  kcp::Association& association = *link->line->association;
  Presence& presence = *link->peer->presence;
  presence.NoteDatagram(association.confirmed_at());
  if (!IsReplaceable(link)) return;
  const int64_t unanswered = association.UnansweredFor(thread_.now());
  const bool gone = presence.GoneSince(association.confirmed_at());
  const int64_t quiet = gone ? kQuietUs : QuietFor(presence, thread_.now());
  if ((link->dialer || gone) && unanswered == 0 && thread_.now() - association.confirmed_at() >= quiet) {
    association.Ping();
    link->endpoint->Touch(link->line);
  }
  // The flow may soon need a TCP link that works.
  if (link->dialer && unanswered > kEveryUs + association.smoothed_rtt()) presence.watched.Note(thread_.now());
  const int64_t overdue = quiet + kExitWaitsUs + kOutageUs + 2 * association.smoothed_rtt();
  if (!link->dialer && thread_.now() - association.heard_at() >= overdue) presence.served.Note(thread_.now());
  if (association.Doubtful(thread_.now())) links_.Close(link, "the peer does not answer over KCP");
}

void Pulse::CheckLink(Link* link) {
  const int64_t now = thread_.now();
  Presence& presence = *link->peer->presence;
  const bool carries = link->tail != nullptr || (link->flow != nullptr && link->flow->resumable());
  if (link->dialer && carries) presence.watched.Note(now);
  // The flow has ended, but its end has yet to be acknowledged.
  if (link->tail != nullptr) presence.moved.Note(now);
  if (link->dialer && link->flow == nullptr && now - link->idle_since >= kEveryUs) links_.SetGentle(link, true);
  const bool watched = carries || (link->dialer && link->flow == nullptr && now - presence.watched < kDoubtEveryUs);
  if (!watched || link->unanswered_at == 0 || now - link->unanswered_at < kOutageUs) return;
  PathSample path;
  if (!SamplePath(link->fd, &path)) return;
  // Probes of a zero window are far apart, so one lost probe proves nothing.
  const int64_t silent = path.Owed() && path.probes != 1 ? int64_t{path.heard_ms} * 1000 : 0;
  link->unanswered_at = path.UnderWay() ? std::max(link->unanswered_at, now - silent) : 0;
  if (link->unanswered_at != 0 && now - link->unanswered_at >= kOutageUs + 2 * int64_t{path.rtt_us}) Judge(link, path.rtt_us);
}

// The peer's kernel has long owed an acknowledgement on this link.
void Pulse::Judge(Link* link, int64_t rtt_us) {
  const int64_t now = thread_.now();
  Presence& presence = *link->peer->presence;
  const bool outage = now - presence.heard_at() >= kOutageUs;
  if (outage && link->dialer) {
    if (presence.doubted.Due(now, kEveryUs)) Report(link, true);
    return;
  }
  if (!IsReplaceable(link)) return;
  Flow* flow = link->flow;
  if (flow == nullptr || flow->suspended()) {
    if (flow != nullptr || link->tail != nullptr || link->suspect || now - link->unanswered_at >= 2 * kAloneUs) {
      links_.Close(link, kSilent);
    }
    return;
  }
  Continuity& resume = flow->resume;
  if (now - link->unanswered_at < (kAloneUs << std::min(resume.strikes, Continuity::kStrikesWithProgress)) + 2 * rtt_us) return;
  // An entry at rest is silent for seconds. But its RESUME has shown that the line worked when this link fell silent.
  const bool stillborn = resume.count > 0 && link->unanswered_at - resume.joined_at < kEveryUs + 2 * rtt_us;
  if ((!outage || stillborn) && ++resume.strikes > kMostStrikes) resume.given_up = true;
  if (link->dialer && presence.doubted.Due(now, kDoubtEveryUs)) Report(link, false);
  links_.Close(link, "the peer does not acknowledge what is sent");
}

// This thread acts at once, so that no flow of it resumes on a link that is about to be closed.
void Pulse::Report(const Link* link, bool all) {
  const LinksSilent silent{link->peer->id, all ? thread_.now() - kOutageUs : link->unanswered_at, all};
  for (size_t to = 0; to < thread_.count(); to += 1) {
    if (to != thread_.index()) mail_.Send(to, silent);
  }
  OnSilent(link->peer, silent);
}

// A NAT that has forgotten one link has probably forgotten all that were silent since.
void Pulse::OnSilent(Peer* peer, const LinksSilent& silent) {
  std::vector<Link*> links = links_.Snapshot();
  std::partition(links.begin(), links.end(), [](const Link* link) { return link->flow == nullptr && link->tail == nullptr; });
  for (Link* link : links) {
    if (link->dead || link->peer != peer || !link->pooled() || !link->resumes()) continue;
    if (link->heard_at > silent.since || !IsReplaceable(link)) continue;
    // The unread data of a stalled link may hide the news that the peer cannot send it again.
    if (link->stalled && link->unanswered_at == 0) continue;
    link->suspect = true;
    if (silent.all) {
      links_.Close(link, kSilent);
    } else if (CanAsk(link)) {
      Ping(link);
    }
  }
}

}  // namespace arctic::relay
