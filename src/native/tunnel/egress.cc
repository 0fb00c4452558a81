#include <errno.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include <algorithm>

#include "../base/byte_order.h"
#include "clock.h"
#include "loop.h"

namespace arctic::tunnel {
namespace {

constexpr uint32_t kWakeUp = 0xffffffff;
// The kernel's UDP_MAX_SEGMENTS, and less than a UDP datagram may have.
constexpr size_t kMostSegments = 64;
constexpr size_t kMostRun = 65000;
constexpr size_t kMostRuns = 64;
// After the line has held packets back, none may overtake for this long.
constexpr int64_t kInOrderUs = 50'000;
// Packets that need no longer be held back leave faster by this factor with each look, instead of in one burst.
constexpr double kDrainGain = 1.1;

line::Client ClientOf(const Packet& packet, Label label) {
  return line::ClientOf(label.use.answer ? packet.dest : packet.source, packet.address_length);
}

Shaper::Queued Cut(const Segmenter& segments, size_t index, Label label) {
  const Segment segment = segments.At(index);
  const Packet& whole = segments.packet();
  Shaper::Queued packet{std::vector<uint8_t>(segment.length), segment.needs_csum, whole.tos, label, ClientOf(whole, label)};
  segments.Write(index, packet.bytes.data());
  return packet;
}

Pace PaceOf(const Limit& limit) {
  const double rate = static_cast<double>(limit.bits_per_second.load(std::memory_order_relaxed)) / 8;
  return {rate, rate};
}

Count SentTo(const Peer& peer) {
  return {peer.totals.sent_datagrams.load(std::memory_order_relaxed), peer.totals.sent_wire_bytes.load(std::memory_order_relaxed)};
}

// Bytes of IP and UDP in front of a datagram.
size_t HeadersTo(const Peer& peer) {
  const in6_addr address = peer.path().remote.sin6_addr;
  return IN6_IS_ADDR_V4MAPPED(&address) ? 28 : 48;
}

}  // namespace

Egress::Egress(int socket, bool aegis, size_t number, std::deque<TableSlot>* slots)
    : socket_(socket), aegis_(aegis), number_(number), slots_(*slots) {}

Egress::~Egress() {
  if (epoll_ >= 0) close(epoll_);
}

void Egress::Adopt() {
  if (!slots_[number_].Take(&table_)) return;
  if (epoll_ >= 0) close(epoll_);
  epoll_ = epoll_create1(EPOLL_CLOEXEC);
  epoll_event event{};
  event.events = EPOLLIN;
  event.data.u32 = kWakeUp;
  epoll_ctl(epoll_, EPOLL_CTL_ADD, slots_[number_].fd(), &event);
  limited_.clear();
  FindKeptLines();
  if (!table_) return;
  for (uint32_t i = 0; i < table_->peers.size(); ++i) {
    const PeerEntry& entry = table_->peers[i];
    for (const auto& [service, limit] : entry.limits)
      if (limit->sender == number_) limited_.emplace_back(&entry, limit.get());
    if (!entry.tun) continue;
    event.data.u32 = i;
    epoll_ctl(epoll_, EPOLL_CTL_ADD, entry.tun->queue(number_), &event);
  }
}

void Egress::FindKeptLines() {
  kept_.clear();
  if (!table_) return;
  for (const PeerEntry& entry : table_->peers) {
    const Line& line = entry.peer->line;
    if (line.keeper == number_ && line.due_at.load() != Gauge::kNever) kept_.push_back(&entry);
  }
}

void Egress::Abandon(const PeerEntry& entry) {
  epoll_ctl(epoll_, EPOLL_CTL_DEL, entry.tun->queue(number_), nullptr);
  // All queues of a device fail together.
  if (number_ == 0) Add(entry.peer->totals.tun_faults, 1);
}

void Egress::Run() {
  std::vector<epoll_event> events(64);
  TableSlot& slot = slots_[number_];
  while (!slot.stopped()) {
    Adopt();
    const int count = sleeps_.Wait(Shape(), [&](int most) {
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
    if (woken) FindKeptLines();
    if (woken && number_ == 0) {
      // A signal may be for a peer or a key of a table that came with it.
      Adopt();
      for (const PeerEntry& entry : table_->peers)
        for (const Signal& signal : entry.peer->TakeSignals()) SendSignal(entry, signal);
    }
  }
}

void Egress::Visit(const PeerEntry& entry, size_t budget) {
  packer_.Start(entry.most_text);
  for (bool more = true;;) {
    if (more) more = Fill(entry, &budget);
    if (waiting_.empty()) return;
    size_t bytes = 0;
    for (int frames = 0; frames < kMostFrames && bytes < kMostBytes && !waiting_.empty(); ++frames) {
      bytes += waiting_.front_length();
      Frame(entry, waiting_.front(), waiting_.front_length(), waiting_.front_label(), 0);
      waiting_.Pop();
    }
    EndBatch(entry);
  }
}

bool Egress::Fill(const PeerEntry& entry, size_t* budget) {
  const uint64_t now = filled_ns_ = MonotonicNanoseconds();
  const bool in_order = !entry.limits.empty() || Microseconds(now) < entry.peer->line.held_until.load(std::memory_order_relaxed);
  bool more = false;
  while (uint8_t* frame = waiting_.Room()) {
    more = *budget > 0;
    if (!more) break;
    const ssize_t got = read(entry.tun->queue(number_), frame, FrameQueue::kRoom);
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
  EndBatch(entry, kOvertakes);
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
  if (label.turned) entry.peer->swarms.Forget(ClientOf(packet, label));
  label.bulk = label.bulk || entry.peer->swarms.Note(ClientOf(packet, label), length, filled_ns_ / 1000);
  traffic_ = std::max(traffic_, label.bulk ? Traffic::kBulk : Traffic::kSparse);
  if (limit != entry.limits.end()) return Enqueue(entry, *limit->second, segments, label);
  if (entry.peer->line.holds()) {
    for (size_t i = 0; i < segments.count(); ++i) Forward(entry, Cut(segments, i, label), flags);
    return;
  }
  for (size_t i = 0; i < segments.count(); ++i) {
    const Segment segment = segments.At(i);
    uint8_t* to = Append(entry, segment.length, segment.needs_csum, packet.tos, flags);
    if (to == nullptr) continue;
    segments.Write(i, to);
    NoteUsage(entry, label.use, frame + sizeof header, segment.length);
  }
}

uint8_t* Egress::Append(const PeerEntry& entry, size_t length, bool needs_csum, uint8_t tos, uint8_t flags) {
  uint8_t* to = packer_.Append(length, needs_csum, tos);
  if (to == nullptr) {
    Flush(entry, flags);
    to = packer_.Append(length, needs_csum, tos);
  }
  if (to == nullptr) {
    Add(entry.peer->totals.dropped_unready, 1);
    return nullptr;
  }
  packets_ += 1;
  bytes_ += length;
  return to;
}

void Egress::Append(const PeerEntry& entry, const Shaper::Queued& packet, uint8_t flags) {
  uint8_t* to = Append(entry, packet.bytes.size(), packet.needs_csum, packet.tos, flags);
  if (to == nullptr) return;
  memcpy(to, packet.bytes.data(), packet.bytes.size());
  NoteUsage(entry, packet.label.use, packet.bytes.data(), packet.bytes.size());
}

void Egress::NoteUsage(const PeerEntry& entry, Use use, const uint8_t* packet, size_t length) {
  if (use.service == kNoService) return;
  const size_t width = packet[0] >> 4 == 6 ? 16 : 4;
  const uint8_t* source = packet + (width == 16 ? 8 : 12);
  usage.Note({use.service, entry.peer->id, use.answer}, use.answer ? source + width : source, width, {length, 0});
}

void Egress::Enqueue(const PeerEntry& entry, Limit& limit, const Segmenter& segments, Label label) {
  std::lock_guard<std::mutex> guard(limit.mutex);
  // Read under the lock, so that the shaper's time never goes back.
  const uint64_t now = MonotonicNanoseconds();
  limit.shaper.SetPace(PaceOf(limit));
  if (limit.shaper.empty() && limit.sender != number_) slots_[limit.sender].Wake();
  for (size_t i = 0; i < segments.count(); ++i) limit.shaper.Push(Cut(segments, i, label), now);
  Add(entry.peer->totals.dropped_limit, limit.shaper.TakeDropped());
}

void Egress::Forward(const PeerEntry& entry, Shaper::Queued&& packet, uint8_t flags) {
  Line& line = entry.peer->line;
  if (line.holds()) {
    // Another thread may send this packet at once, so the earlier ones leave first.
    Flush(entry, flags);
    std::lock_guard<std::mutex> guard(line.mutex);
    if (line.holds()) {
      held_ = true;
      return line.shaper.Push(std::move(packet), MonotonicNanoseconds());
    }
  }
  Append(entry, packet, flags);
}

int Egress::Shape() {
  uint64_t wait_ns = UINT64_MAX;
  for (const auto& [entry, limit] : limited_) {
    std::unique_lock<std::mutex> lock(limit->mutex);
    Shaper& shaper = limit->shaper;
    if (shaper.empty()) continue;
    shaper.SetPace(PaceOf(*limit));
    packer_.Start(entry->most_text);
    const uint64_t now = MonotonicNanoseconds();
    while (auto packet = shaper.Pop(now)) Forward(*entry, std::move(*packet), 0);
    Add(entry->peer->totals.dropped_limit, shaper.TakeDropped());
    if (!shaper.empty()) wait_ns = std::min(wait_ns, shaper.Wait());
    lock.unlock();
    EndBatch(*entry);
  }
  for (const PeerEntry* entry : kept_) {
    const Line& line = entry->peer->line;
    const int64_t now = Microseconds(MonotonicNanoseconds());
    if (now >= line.due_at.load()) Tend(*entry, Traffic::kNone);
    const int64_t due_at = line.due_at.load();
    if (due_at != Gauge::kNever) wait_ns = std::min(wait_ns, static_cast<uint64_t>(std::max<int64_t>(due_at - now, 0)) * 1000);
  }
  const auto rests = [](const PeerEntry* entry) { return entry->peer->line.due_at.load() == Gauge::kNever; };
  kept_.erase(std::remove_if(kept_.begin(), kept_.end(), rests), kept_.end());
  return wait_ns == UINT64_MAX ? -1 : static_cast<int>((wait_ns + 999999) / 1000000);
}

void Egress::EndBatch(const PeerEntry& entry, uint8_t flags) {
  Flush(entry, flags);
  const Line& line = entry.peer->line;
  Traffic traffic = std::exchange(traffic_, Traffic::kNone);
  if (!entry.peer->gives_receipts.load(std::memory_order_relaxed)) traffic = Traffic::kNone;
  const auto& heeds_at = traffic == Traffic::kBulk ? line.heeds_bulk_at : line.heeds_sparse_at;
  if (std::exchange(held_, false) ||
      (traffic != Traffic::kNone && Microseconds(MonotonicNanoseconds()) >= heeds_at.load(std::memory_order_relaxed)))
    Tend(entry, traffic);
}

void Egress::Tend(const PeerEntry& entry, Traffic traffic) {
  Peer& peer = *entry.peer;
  Line& line = peer.line;
  Gauge& gauge = line.gauge;
  Shaper& shaper = line.shaper;
  const size_t headers = HeadersTo(peer);
  std::lock_guard<std::mutex> guard(line.mutex);
  const uint64_t now_ns = MonotonicNanoseconds();
  const int64_t now = Microseconds(now_ns);
  gauge.Notice(now, traffic);
  const std::optional<Pace> pace = gauge.Allow(now, SentTo(peer), headers, gauge.Weigh(now, shaper.claims()));
  if (pace) line.held_until.store(Gauge::kNever, std::memory_order_release);
  if (line.holds()) {
    Pace draining = shaper.pace();
    draining.rate *= kDrainGain;
    shaper.SetPace(pace.value_or(draining));
    packer_.Start(entry.most_text);
    while (const auto packet = shaper.Pop(now_ns)) Append(entry, *packet, 0);
    Flush(entry);
    Add(peer.totals.dropped_line, shaper.TakeDropped());
    if (!pace && shaper.empty()) line.held_until.store(now + kInOrderUs, std::memory_order_release);
  }
  if (gauge.ProbeIsDue(now)) {
    const std::optional<bool> slack = pace ? std::optional(shaper.TakeSlack()) : std::nullopt;
    const uint64_t ticket = gauge.Probe(Microseconds(MonotonicNanoseconds()), SentTo(peer), headers, slack);
    SendSignal(entry, {kProbe | kReceipt, kOverhead + kTicketLength, ticket});
  }
  int64_t due_at = gauge.DueAt(now);
  if (!shaper.empty()) due_at = std::min(due_at, now + (pace ? Microseconds(shaper.Wait()) + 1 : 1000));
  line.heeds_sparse_at.store(gauge.HeedsAt(Traffic::kSparse), std::memory_order_relaxed);
  line.heeds_bulk_at.store(gauge.HeedsAt(Traffic::kBulk), std::memory_order_relaxed);
  const int64_t before = line.due_at.exchange(due_at);
  if (due_at < before && (line.keeper != number_ || before == Gauge::kNever)) slots_[line.keeper].Wake();
}

void Egress::SendSignal(const PeerEntry& entry, const Signal& signal) {
  const bool ticketed = signal.size >= kOverhead + kTicketLength;
  const auto& understands = (signal.flag & kReceipt) != 0 ? entry.peer->gives_receipts : entry.peer->answers_probes;
  if (!entry.send || (ticketed && !understands.load(std::memory_order_relaxed))) return;
  packer_.Start(entry.most_text);
  uint8_t* text = packer_.AppendBlank(ticketed ? signal.size - kOverhead : 0);
  if (signal.flag != (kAnswer | kReceipt)) {
    if (ticketed) Store64(text, signal.ticket);
    return Flush(entry, signal.flag, signal.to_configured);
  }
  const int64_t held = Microseconds(MonotonicNanoseconds()) - signal.arrived_at;
  WriteReceipt({signal.ticket, signal.received, static_cast<uint32_t>(signal.arrived_at), static_cast<uint32_t>(held)}, text);
  // The peer's backlog of our packets is no part of the round trip.
  Flush(entry, signal.flag | kOvertakes);
}

void Egress::Flush(const PeerEntry& entry, uint8_t flags, bool to_configured) {
  const auto& datagrams = packer_.datagrams();
  if (datagrams.empty()) return;
  usage.Commit();
  Totals& totals = entry.peer->totals;
  Add(totals.sent_packets, std::exchange(packets_, 0));
  Add(totals.sent_bytes, std::exchange(bytes_, 0));
  const UdpPath path = entry.peer->path(to_configured);
  SendKey* key = entry.send.get();
  const uint64_t first = key == nullptr || path.remote.sin6_port == 0 ? 0 : key->counter.Reserve(datagrams.size());
  if (first == 0) {
    Add(totals.dropped_unready, datagrams.size());
    packer_.Start(entry.most_text);
    return;
  }
  uint64_t next = first;
  size_t bytes = 0;
  const bool aegis = aegis_ && key->aegis[number_].ok() && entry.peer->opens_aegis.load(std::memory_order_relaxed);
  const Aead aead = aegis ? Aead::kAegis128L : key->aead;
  Cipher& cipher = aegis ? key->aegis[number_] : key->ciphers[number_];
  flags |= kCanAnswer | kGivesReceipts | (aegis_ ? kCanAegis : 0);
  bool sealed = true;
  for (const Packer::Datagram& datagram : datagrams) {
    uint8_t* at = packer_.at(datagram.offset);
    WriteHeader({aead, flags, key->index, next}, at);
    sealed = cipher.Seal(NonceOf(aead, next), at, kHeaderLength, at + kHeaderLength, datagram.text) && sealed;
    bytes += datagram.text + kOverhead;
    next += 1;
  }
  if (sealed) {
    SendRuns(*entry.peer, path);
    Add(totals.sent_datagrams, datagrams.size());
    Add(totals.sent_wire_bytes, bytes);
  } else {
    // Text that may not be encrypted stays here.
    Add(totals.dropped_unready, datagrams.size());
  }
  key->counter.Release(first);
  packer_.Start(entry.most_text);
}

void Egress::SendRuns(Peer& peer, const UdpPath& path) {
  const auto& datagrams = packer_.datagrams();
  const bool segments = peer.unsegmented_until_ns == 0 || MonotonicNanoseconds() >= peer.unsegmented_until_ns;
  mmsghdr messages[kMostRuns];
  UdpEnvelope envelopes[kMostRuns];
  struct Run {
    size_t first, count;
  } runs[kMostRuns];
  size_t at = 0;
  while (at < datagrams.size()) {
    size_t made = 0;
    while (at < datagrams.size() && made < kMostRuns) {
      const size_t length = datagrams[at].text + kOverhead;
      size_t count = 1, total = length;
      // Equal lengths; the last may be shorter.
      while (segments && at + count < datagrams.size() && count < kMostSegments && total + length <= kMostRun &&
             datagrams[at + count].tos == datagrams[at].tos && datagrams[at + count].text + kOverhead <= length) {
        const size_t next = datagrams[at + count].text + kOverhead;
        total += next;
        count += 1;
        if (next < length) break;
      }
      runs[made] = {at, count};
      const uint8_t* bytes = packer_.at(datagrams[at].offset);
      messages[made] = {envelopes[made].ToSend(path, bytes, total, count > 1 ? length : 0, datagrams[at].tos), 0};
      at += count;
      made += 1;
    }
    size_t sent = 0;
    while (sent < made) {
      const int done = sendmmsg(socket_, messages + sent, static_cast<unsigned>(made - sent), MSG_NOSIGNAL);
      if (done > 0) {
        sent += static_cast<size_t>(done);
        continue;
      }
      const int error = done < 0 ? errno : EIO;
      if (error == EINTR) continue;
      const Run& run = runs[sent];
      if (error == EIO) peer.unsegmented_until_ns = MonotonicNanoseconds() + kUnsegmentedUs * 1000;
      const bool too_big = error == EMSGSIZE || (error == EINVAL && run.count > 1);
      if (too_big) Add(peer.totals.too_big, 1);
      // A run that does not fit the path, or a route that cannot segment: each by itself, cut by the kernel where it must.
      if (path.LostLocal(error) || (run.count > 1 && (too_big || error == EIO))) SendSingly(peer, path, run.first, run.count);
      else Add(peer.totals.dropped_socket, run.count);
      sent += 1;
    }
  }
}

void Egress::SendSingly(Peer& peer, UdpPath path, size_t first, size_t count) {
  const bool pinned = path.pinned;
  for (size_t i = first; i < first + count; ++i) {
    const Packer::Datagram& datagram = packer_.datagrams()[i];
    if (SendUdp(socket_, &path, packer_.at(datagram.offset), datagram.text + kOverhead, 0, datagram.tos) != 0)
      Add(peer.totals.dropped_socket, 1);
  }
  if (pinned && !path.pinned) peer.Unpin();
}

}  // namespace arctic::tunnel
