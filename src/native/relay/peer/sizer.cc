#include "sizer.h"

#include <string.h>

namespace arctic::relay {
namespace {

// A narrowed path is first tried again after so many periods of the idle links' PINGs, and a resting one after so many turns.
constexpr int64_t kRaisePings = 4, kRaiseTurns = 1440;

}  // namespace

void Sizer::Review() {
  for (const auto& [id, peer] : directory_.peers()) {
    if (!thread_.first()) break;
    for (auto& [number, path] : peer->paths) Probe(&path);
  }
  std::vector<Link*> misfits;
  for (Link* link : links_.all()) {
    if (link->stage != Link::Stage::kEstablished || !link->sized_here()) continue;
    const path::Size& size = link->path->tcp->size;
    if (link->options.step != size.step() || (size.shut() && !link->dialer())) misfits.push_back(link);
  }
  // The idle ones go first, so that no flow resumes on one.
  std::partition(misfits.begin(), misfits.end(), [](const Link* link) { return link->flow == nullptr; });
  for (Link* link : misfits) {
    if (!link->dead) Fit(link);
  }
}

void Sizer::Probe(Path* path) {
  const int64_t now = thread_.now();
  path::Size& size = path->tcp->size;
  const bool answers = path->tcp->reached() || path->counters->served.phase() == path::Phase::kUp;
  if (!size.running() && !(answers && path->address && path->peer->current != nullptr)) return;
  const int64_t raise_us =
      path->rest->rests(now) ? kRaiseTurns * path->rest->period() : kRaisePings * Micros(thread_.limits().ping_every);
  const path::Size::Orders orders = size.Tick(now, static_cast<int64_t>(path->counters->rtt_us), raise_us);
  if (orders.dial) {
    Link* link = path->peer->current == nullptr ? nullptr : links_.Dial(path, Link::Role::kSizer, orders.dial);
    link == nullptr ? size.OnLost() : void(probes_.insert(link));
  }
  if (!orders.ends) return;
  for (Link* link : LinkSet(probes_)) {
    // A reason closes it with RST, which ends its retransmissions.
    if (link->path == path && probes_.erase(link) > 0) links_.Close(link, "its segments do not arrive");
  }
}

// The acceptor echoes PAD, so the PONG follows a full segment in each direction.
void Sizer::OnDialed(Link* link) {
  PathSample sample;
  SamplePath(link->fd, &sample);
  const size_t length = std::min<size_t>(sample.mss, kMaxPayload);
  memset(links_.payload(), 0, length);
  link->path->tcp->size.OnSent(link->options.step, thread_.now());
  link->pinged_at = thread_.now() + 1;
  links_.Append(link, FrameType::kPad, links_.payload(), length);
  links_.Ping(link, 0);
}

bool Sizer::OnFrame(Link* link, FrameType type) {
  if (type == FrameType::kPong) {
    link->path->tcp->size.OnAnswered(link->options.step);
    probes_.erase(link);
    links_.Close(link, nullptr);
  }
  // The acceptor takes it for an idle link.
  return type == FrameType::kPong || type == FrameType::kPing || type == FrameType::kMissing || type == FrameType::kLine;
}

void Sizer::OnClosed(Link* link) {
  if (probes_.erase(link) > 0) link->path->tcp->size.OnLost();
}

// A flow keeps a link that is only too narrow. At rest it also keeps one that is too wide, until that link fails.
void Sizer::Fit(Link* link) {
  if (link->dialer()) link->retiring = true;
  const Flow* flow = link->flow;
  const bool idle = !link->in_use() && link->tail == nullptr;
  const bool moves = flow != nullptr && link->options.step < link->path->tcp->size.step() && flows_.CanResume(flow) &&
                     !link->stalled && (flow->suspended() || thread_.now() - flow->moved_at < path::kRestUs);
  // The exit's end says no BYE, and a link that is too wide may have PAD that would hold it up.
  if (idle || moves) links_.Close(link, link->training > 0 ? "its segments do not arrive" : nullptr);
}

}  // namespace arctic::relay
