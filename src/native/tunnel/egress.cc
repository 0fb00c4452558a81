#include <errno.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include <algorithm>

#include "clock.h"
#include "loop.h"

namespace arctic::tunnel {
namespace {

constexpr uint32_t kWakeUp = 0xffffffff;
// A larger frame would overflow the bucket of the low class.
constexpr size_t kLargestLow = 32 * 1024;

Shaper::Queued Cut(const Segmenter& segments, size_t index, Label label) {
  const Segment segment = segments.At(index);
  Shaper::Queued packet{std::vector<uint8_t>(segment.length), segment.needs_csum, segments.packet().tos, label};
  segments.Write(index, packet.bytes.data());
  return packet;
}

Pace PaceOf(const Limit& limit) {
  const double rate = static_cast<double>(limit.bits_per_second.load(std::memory_order_relaxed)) / 8;
  return {rate, rate};
}

}  // namespace

Egress::~Egress() {
  if (epoll_ >= 0) close(epoll_);
}

void Egress::Adopt() {
  if (!slot.Take(&table_)) return;
  if (epoll_ >= 0) close(epoll_);
  epoll_ = epoll_create1(EPOLL_CLOEXEC);
  epoll_event event{};
  event.events = EPOLLIN;
  event.data.u32 = kWakeUp;
  epoll_ctl(epoll_, EPOLL_CTL_ADD, slot.fd(), &event);
  limited_.clear();
  pacer_.Keep(table_.get());
  if (!table_) return;
  for (uint32_t i = 0; i < table_->peers.size(); ++i) {
    const PeerEntry& entry = table_->peers[i];
    for (const auto& [service, limit] : entry.limits) limited_.emplace_back(&entry, limit.get());
    if (!entry.tun) continue;
    event.data.u32 = i;
    epoll_ctl(epoll_, EPOLL_CTL_ADD, entry.tun->fd, &event);
  }
}

void Egress::Abandon(const PeerEntry& entry) {
  epoll_ctl(epoll_, EPOLL_CTL_DEL, entry.tun->fd, nullptr);
}

void Egress::Run() {
  std::vector<epoll_event> events(64);
  while (!slot.stopped()) {
    Adopt();
    const int timeout = Shape();
    bell_.Ring();
    const int count = sleeps_.Wait(timeout, [&](int most) {
      return epoll_wait(epoll_, events.data(), static_cast<int>(events.size()), most);
    });
    if (count < 0 && errno != EINTR) return;
    const size_t budget = std::max(kLeastVisit, kMostVisit / static_cast<size_t>(std::max(count, 1)));
    bool woken = false;
    for (int i = 0; i < count; ++i) {
      const uint32_t index = events[i].data.u32;
      if (index == kWakeUp) {
        slot.Drain();
        woken = true;
        continue;
      }
      const PeerEntry& entry = table_->peers[index];
      if ((events[i].events & EPOLLIN) != 0) Visit(entry, budget);
      else Abandon(entry);
    }
    if (woken) {
      // A signal may be for a peer or a key of a table that came with it.
      Adopt();
      for (const PeerEntry& entry : table_->peers)
        for (const Signal& signal : entry.peer->TakeSignals()) Send(entry, signal);
    }
  }
}

void Egress::Send(const PeerEntry& entry, const Signal& signal) {
  if (signal.flag != kProbe || signal.ticket != kFiller) {
    if (Path* path = entry.Find(signal.path)) sender_.Send(entry, *path, signal);
    return;
  }
  Label label;
  label.path = entry.calls;
  pacer_.Notice(label);
  sender_.SendFiller(entry, *entry.paths[entry.calls].path, signal.size);
  pacer_.EndBatch(entry);
}

void Egress::Visit(const PeerEntry& entry, size_t budget) {
  for (bool more = true;;) {
    if (more) more = Fill(entry, &budget);
    if (waiting_.empty()) return;
    size_t bytes = 0;
    for (int frames = 0; frames < kMostFrames && bytes < kMostBytes && !waiting_.empty(); ++frames) {
      bytes += waiting_.front_length();
      Frame(entry, waiting_.front(), waiting_.front_length(), waiting_.front_label(), 0);
      waiting_.Pop();
    }
    pacer_.EndBatch(entry);
  }
}

bool Egress::Fill(const PeerEntry& entry, size_t* budget) {
  const uint64_t now = filled_ns_ = MonotonicNanoseconds();
  bool in_order = !entry.limits.empty();
  for (const PathEntry& one : entry.paths) in_order |= Microseconds(now) < one.path->line.held_until;
  bool more = false;
  while (uint8_t* frame = waiting_.Room()) {
    more = *budget > 0;
    if (!more) break;
    const ssize_t got = read(entry.tun->fd, frame, FrameQueue::kRoom);
    if (got < 0) {
      if (errno == EINTR) continue;
      if (errno != EAGAIN) Abandon(entry);
      more = false;
      break;
    }
    const size_t length = static_cast<size_t>(got);
    if (length <= sizeof(VnetHeader)) continue;
    *budget -= std::min(*budget, length);
    Packet packet;
    const uint8_t* bytes = frame + sizeof(VnetHeader);
    const bool sound = ParsePacket(bytes, length - sizeof(VnetHeader), &packet);
    const Label label = sound ? flows_.Note(entry.peer->id, packet, bytes, length - sizeof(VnetHeader), now) : Label{};
    if (sound && !in_order && flows_.MayOvertake(label, now))
      Frame(entry, frame, length, label, kOvertakes);
    else
      waiting_.Push(length, label);
  }
  pacer_.EndBatch(entry);
  return more;
}

void Egress::Frame(const PeerEntry& entry, uint8_t* frame, size_t length, Label label, uint8_t flags) {
  Totals& totals = entry.peer->totals;
  VnetHeader header;
  memcpy(&header, frame, sizeof header);
  Segmenter segments;
  if (!segments.Load(header, frame + sizeof header, length - sizeof header)) {
    Add(totals.dropped_unready, 1);
    return;
  }
  // The device's own neighbour and group chatter.
  const Packet& packet = segments.packet();
  if (packet.version == 6 ? packet.dest[0] == 0xff : packet.dest[0] >= 224) return;
  auto limit = entry.limits.end();
  if (entry.policy) {
    const Use use = entry.policy->Outbound(packet, frame + sizeof header, length - sizeof header);
    label.use = entry.Counted(use, true, packet, frame + sizeof header, length - sizeof header);
    limit = entry.limits.find(use.service);
  }
  const auto treated = table_->treatments.find(label.use.service);
  const Treatment treatment = treated == table_->treatments.end() ? Treatment{} : treated->second;
  label.avoids_standby = treatment.avoids_standby;
  label.client = line::ClientOf(label.use.answer ? packet.dest : packet.source, packet.address_length, treatment.traffic_class);
  Swarms& swarms = entry.peer->swarms;
  if (label.turned) swarms.Forget(label.client);
  const bool is_low = treatment.traffic_class == line::Class::kLow;
  label.bulk = label.bulk || (is_low ? swarms.NoteLow(std::min(length, kLargestLow), filled_ns_ / 1000) : swarms.Note(label.client, length, filled_ns_ / 1000));
  label.path = label.bulk && entry.spread ? Place(entry, label.flow, length) : entry.calls;
  if (label.avoids_standby && entry.paths[label.path].standby) return;
  pacer_.Notice(label);
  if (limit != entry.limits.end()) return Enqueue(entry, *limit->second, segments, label);
  Path& path = *entry.paths[label.path].path;
  if (path.line.holds()) {
    for (size_t i = 0; i < segments.count(); ++i) pacer_.Forward(entry, Cut(segments, i, label), flags);
    return;
  }
  sender_.Aim(entry, path, flags);
  sender_.Append(segments, frame + sizeof header, label);
}

uint8_t Egress::Place(const PeerEntry& entry, uint32_t flow, size_t length) {
  const int64_t now = Microseconds(filled_ns_);
  Spread& spread = *entry.spread;
  if (spread.IsDue(now)) {
    std::vector<Spread::Way> ways;
    for (const PathEntry& one : entry.paths) {
      const line::View view = one.path->line.gauge.Show(now);
      const bool full = (view.flags & line::View::kFull) != 0 && (view.flags & line::View::kLimitFound) != 0;
      const auto rtt = static_cast<int64_t>(view.base_rtt_us > 0 ? view.base_rtt_us : one.path->answers.rtt_us.load());
      ways.push_back({one.takes_bulk, one.scouted, static_cast<double>(view.bytes_per_second) / 1e6, full, rtt});
    }
    spread.Review(now, ways);
  }
  const size_t at = spread.Place(flow, length, now, entry.calls);
  // The last review may have seen another table.
  return at < entry.paths.size() && entry.paths[at].takes_bulk ? static_cast<uint8_t>(at) : entry.calls;
}

void Egress::Enqueue(const PeerEntry& entry, Limit& limit, const Segmenter& segments, Label label) {
  const uint64_t now = MonotonicNanoseconds();
  limit.shaper.SetPace(PaceOf(limit));
  for (size_t i = 0; i < segments.count(); ++i) limit.shaper.Push(Cut(segments, i, label), now);
  Add(entry.peer->totals.dropped_limit, limit.shaper.TakeDropped());
}

int Egress::Shape() {
  uint64_t wait_ns = UINT64_MAX;
  for (const auto& [entry, limit] : limited_) {
    Shaper& shaper = limit->shaper;
    if (shaper.empty()) continue;
    shaper.SetPace(PaceOf(*limit));
    shaper.Charge(std::exchange(limit->uncharged, 0));
    const uint64_t now = MonotonicNanoseconds();
    while (auto packet = shaper.Pop(now)) pacer_.Forward(*entry, std::move(*packet), 0);
    Add(entry->peer->totals.dropped_limit, shaper.TakeDropped());
    if (!shaper.empty()) wait_ns = std::min(wait_ns, shaper.Wait());
    pacer_.EndBatch(*entry);
  }
  wait_ns = std::min(wait_ns, pacer_.TendKept());
  return wait_ns == UINT64_MAX ? -1 : static_cast<int>((wait_ns + 999999) / 1000000);
}

}  // namespace arctic::tunnel
