#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/uio.h>

#include <algorithm>

#include "../base/byte_order.h"
#include "clock.h"
#include "loop.h"

namespace arctic::tunnel {

Ingress::Ingress(size_t number, Ports* ports, bool aegis, SocketTotals* totals, std::deque<Egress>* egress, Bell* bell)
    : number_(number), ports_(*ports), aegis_(aegis), totals_(totals), egress_(*egress), bell_(*bell), buffers_(kSlots * kBuffer) {
  for (size_t slot = kSlots; slot-- > 0;) free_.push_back(slot);
}

void Ingress::Run() {
  pollfd watched[3] = {{ports_.listener(number_), POLLIN, 0}, {slot.fd(), POLLIN, 0}, {ports_.fresh(number_), POLLIN, 0}};
  size_t turns = 0;
  while (!slot.stopped()) {
    const int timeout = ExpireGroups();
    slot.Return(&table_);
    if (sleeps_.Wait(timeout, [&](int most) { return poll(watched, 3, most); }) < 0 && errno != EINTR) return;
    if ((watched[1].revents & POLLIN) != 0) slot.Drain();
    slot.Take(&table_);
    bool fresh = (watched[2].revents & POLLIN) != 0;
    if ((watched[0].revents & (POLLIN | POLLERR)) == 0 && !fresh) continue;
    do {
      // Under a backlog the ports take turns at the free slots.
      const bool fresh_first = turns % 2 == 0;
      if (!fresh_first) Receive(nullptr);
      if (std::exchange(fresh, true)) ports_.EachReadable(number_, [this](const auto& socket) { Receive(socket); }, [this](Link& link) { ReceiveFrom(link); });
      if (fresh_first) Receive(nullptr);
      turns += 1;
      Work();
      usage.Commit();
      bell_.Ring();
      entry_ = nullptr;
      slot.Take(&table_);
    } while (!waiting_.empty() && !slot.stopped());
  }
}

void Ingress::Receive(const std::shared_ptr<Socket>& fresh) {
  const int socket = fresh ? fresh->fd : ports_.listener(number_);
  mmsghdr headers[kBatch];
  UdpEnvelope envelopes[kBatch];
  size_t overtaken = 0;
  while (!free_.empty() && overtaken < kMostOvertaking) {
    const size_t room = std::min(kBatch, free_.size());
    for (size_t i = 0; i < room; ++i)
      headers[i] = {envelopes[i].ToReceive(buffers_.data() + free_[free_.size() - 1 - i] * kBuffer, kBuffer), 0};
    const int got = recvmmsg(socket, headers, static_cast<unsigned>(room), MSG_DONTWAIT, nullptr);
    if (got <= 0) return;
    const size_t count = static_cast<size_t>(got);
    size_t taken[kBatch];
    for (size_t i = 0; i < count; ++i) {
      taken[i] = free_.back();
      free_.pop_back();
    }
    for (size_t i = 0; i < count; ++i) {
      const Message& message = messages_[taken[i]] = {envelopes[i].Received(&headers[i]), fresh};
      if ((headers[i].msg_hdr.msg_flags & MSG_TRUNC) != 0) {
        Add(totals_->foreign, 1);
        free_.push_back(taken[i]);
        continue;
      }
      // A flood of what is nobody's must not take the places of a peer's datagrams, nor come between the parts of a frame.
      if (message.segment >= message.length && !MayOpen(buffers_.data() + taken[i] * kBuffer, message.length)) {
        free_.push_back(taken[i]);
        continue;
      }
      const size_t left = Datagrams(taken[i], true);
      if (left > 0) {
        waiting_.push_back(taken[i]);
      } else {
        overtaken += 1;
        // Its buffer is used again.
        unpacker_.Flush();
        free_.push_back(taken[i]);
      }
    }
    unpacker_.Flush();
    if (count < room) return;
  }
}

void Ingress::ReceiveFrom(Link& link) {
  link_buffer_.resize(Link::kBuffer);
  const Message arrival{};
  link.Receive(link_buffer_.data(), [&](uint8_t* bytes, size_t length) { Datagram(bytes, length, arrival); });
  unpacker_.Flush();
}

void Ingress::Work() {
  size_t bytes = 0;
  for (size_t done = 0; done < kBatch && bytes < kMostBytes && !waiting_.empty(); ++done) {
    const size_t at = waiting_.front();
    waiting_.pop_front();
    bytes += messages_[at].length;
    Datagrams(at, false);
    // Nothing is written there before Flush.
    free_.push_back(at);
  }
  unpacker_.Flush();
}

size_t Ingress::Datagrams(size_t at, bool overtaking) {
  const Message& message = messages_[at];
  uint8_t* bytes = buffers_.data() + at * kBuffer;
  size_t others = 0;
  for (size_t i = 0; i < message.length; i += message.segment) {
    const size_t length = std::min(message.segment, message.length - i);
    if (MayOvertake(bytes + i, length) == overtaking)
      Datagram(bytes + i, length, message);
    else
      others += 1;
  }
  return others;
}

bool Ingress::Known(const uint8_t* bytes, size_t length, DatagramHeader* header) {
  if (!table_ || !ReadHeader(bytes, length, header) || (header->aead == Aead::kAegis128L && !aegis_)) {
    Add(totals_->foreign, 1);
    return false;
  }
  if (table_->receiving.count(header->index) == 0) {
    Add(totals_->unknown, 1);
    return false;
  }
  return true;
}

bool Ingress::MayOpen(const uint8_t* bytes, size_t length) {
  DatagramHeader header;
  if (!Known(bytes, length, &header)) return false;
  const auto [begin, end] = table_->receiving.equal_range(header.index);
  for (auto it = begin; it != end; ++it) {
    const std::lock_guard lock(table_->peers[it->second.entry].peer->receiving);
    if (it->second.key->MayAccept(header)) return true;
  }
  for (auto it = begin; it != end; ++it) Add(table_->peers[it->second.entry].peer->totals.replayed, 1);
  return false;
}

void Ingress::Datagram(uint8_t* bytes, size_t length, const Message& arrival) {
  DatagramHeader header;
  if (!Known(bytes, length, &header)) return;
  const auto [begin, end] = table_->receiving.equal_range(header.index);
  const bool several = std::next(begin) != end;
  const size_t text = length - kOverhead;
  uint8_t spare[kBuffer];
  if (several) memcpy(spare, bytes, length);
  for (auto it = begin; it != end; ++it) {
    const PeerEntry& entry = table_->peers[it->second.entry];
    ReceiveKey& key = *it->second.key;
    Totals& totals = entry.peer->totals;
    const std::lock_guard lock(entry.peer->receiving);
    if (!key.MayAccept(header)) {
      Add(totals.replayed, 1);
      continue;
    }
    Cipher* cipher = key.Of(header.aead);
    if (cipher == nullptr || !cipher->Open(header.nonce(), bytes, kHeaderLength, bytes + kHeaderLength, text)) {
      if (std::next(it) == end) {
        Add(totals.forged, 1);
        Add(totals_->forged, 1);
      } else {
        memcpy(bytes, spare, length);
      }
      continue;
    }
    Inbound& inbound = key.InboundOf(header);
    ReplayWindow& window = inbound.window;
    const bool newest = header.counter > window.highest();
    totals.lost.fetch_add(window.Accept(header.counter), std::memory_order_relaxed);
    AddAlone(key.received, 1);
    Path* listed = header.path == 0 ? nullptr : entry.Find(path::Turned(header.path));
    Path& path = listed != nullptr ? *listed : *entry.paths[0].path;
    const bool follows =
        listed != nullptr || entry.peer->strays.Note(header.path, length, [] { return Microseconds(MonotonicNanoseconds()); });
    AddAlone(path.received_datagrams, 1);
    AddAlone(path.received_bytes, length);
    // The peer is where its newest datagram of the path came from, and can what that says.
    if (newest) {
      entry.peer->opens_aegis.store((header.flags & kCanAegis) != 0, std::memory_order_relaxed);
      if (follows) path.Follow(arrival.path, arrival.fresh, (header.flags & kAnswer) != 0);
    }
    // The decoder must see every load of a group, or it would restore the others wrongly. A load outside the groups must not
    // overtake those that wait.
    const bool is_grouped = header.place.kind != GroupPlace::kNone;
    if (is_grouped || inbound.decoder.is_open()) Decode(entry, it->second.key, {header, bytes + kHeaderLength, text, arrival.tos});
    if ((header.flags & kProbe) != 0) return OnProbe(entry, header, arrival, bytes + kHeaderLength, text, &inbound);
    if ((header.flags & kAnswer) != 0) return OnAnswer(entry, header, arrival, bytes + kHeaderLength, text);
    if (entry.tun && text > 0 && header.place.kind != GroupPlace::kParity) AddAlone(path.received_loads, 1);
    if (is_grouped || !entry.tun || text == 0) return;
    entry.peer->arrivals[IndexOf(header.path)].report.arrived += 1;
    return Unpack(entry, bytes + kHeaderLength, text, arrival.tos);
  }
}

void Ingress::Unpack(const PeerEntry& entry, uint8_t* text, size_t length, uint8_t tos) {
  Totals& totals = entry.peer->totals;
  if (entry_ != &entry) unpacker_.Flush();
  entry_ = &entry;
  const Unpacker::Result result = unpacker_.Feed(text, length, tos);
  if (result.malformed != 0) Add(totals.malformed, result.malformed);
  if (result.refused != 0) Add(totals.refused, result.refused);
  if (result.congested != 0) Add(totals.congested, result.congested);
}

void Ingress::OnProbe(const PeerEntry& entry, const DatagramHeader& header, const Message& arrival, const uint8_t* text, size_t length,
                      Inbound* inbound) {
  Signal answer{0, kAnswer, kOverhead + kTicketLength, length < kTicketLength ? 0 : Load64(text)};
  const Path* listed = header.path == 0 ? nullptr : entry.Find(path::Turned(header.path));
  if (listed != nullptr) answer.path = listed->number;
  else if (header.path != 0) answer.to = Ends{arrival.path, arrival.fresh};
  // The path has just followed the probe. The peer's next datagram may come from another port, at which it hears nothing.
  if (!answer.to) answer.to = entry.Find(answer.path)->EndsToAnswer(arrival.path);
  answer.flag |= header.flags & kReceipt;
  if ((header.flags & kReceipt) != 0 || (answer.ticket & kTrain) != 0) {
    if (length < kTicketLength) return Add(entry.peer->totals.malformed, 1);
    answer.size = kOverhead + kReceiptLength;
    answer.count = listed != nullptr ? listed->received() : entry.peer->strays.CountOf(header.path);
    answer.arrived_at = Microseconds(MonotonicNanoseconds());
    if ((header.flags & kReceipt) != 0 && length >= kTicketLength + kLoadsLength) {
      answer.size += kReportLength;
      answer.report = Report(entry.peer.get(), header, inbound, Load32(text + kTicketLength));
    }
  }
  entry.peer->Queue(answer, entry.paths.size());
  egress_[entry.peer->home].slot.Wake();
}

void Ingress::OnAnswer(const PeerEntry& entry, const DatagramHeader& header, const Message& arrival, const uint8_t* text, size_t length) {
  const uint64_t ticket = length < kTicketLength ? 0 : Load64(text);
  const auto number = static_cast<PathNumber>(ticket >> kPathShift);
  Path* path = entry.Find(number);
  Receipt receipt;
  const bool whole = ReadReceipt(text, length, &receipt);
  if ((header.flags & kReceipt) == 0) {
    if (path == nullptr) return;
    // Without a number the answer may have returned on the path in use, and then says nothing about another one's port.
    if (header.path == 0 && number != 0 && (arrival.fresh || path == entry.paths[entry.calls].path.get())) path->FollowPort(arrival.fresh);
    path->answers.OnAnswer(OnPath(number, ticket), Microseconds(MonotonicNanoseconds()), receipt.arrived_us);
  } else if (!whole) {
    Add(entry.peer->totals.malformed, 1);
  } else if (path != nullptr) {
    receipt.ticket = OnPath(number, ticket);
    std::lock_guard<std::mutex> guard(path->line.mutex);
    path->line.gauge.OnReceipt(Microseconds(MonotonicNanoseconds()), receipt, &entry.peer->totals.loads_out);
    // The next load lets the pacer follow the new plan.
    if (receipt.report) path->line.heeds_loads.store(0, std::memory_order_relaxed);
  }
}

bool Ingress::MayDeliver(const Packet& packet, const uint8_t* bytes, size_t length) {
  if (!entry_->policy) return false;
  use_ = entry_->policy->Inbound(packet, bytes, length);
  if (use_.service == kNoService) return entry_->policy->MayArrive(packet, bytes, length);
  use_ = entry_->Counted(use_, false, packet, bytes, length);
  return true;
}

void Ingress::Deliver(const Packet& first, const iovec* parts, int count, size_t packets, size_t bytes) {
  if (use_.service != kNoService) {
    const uint8_t *client = use_.answer ? first.dest : first.source, *server = use_.answer ? first.source : first.dest;
    usage.Note({use_.service, entry_->peer->id, !use_.answer}, client, {server, use_.protocol, use_.port}, first.address_length, {0, bytes});
  }
  Totals& totals = entry_->peer->totals;
  ssize_t written;
  do {
    written = writev(entry_->tun->fd, parts, count);
  } while (written < 0 && errno == EINTR);
  if (written < 0) return Add(totals.undelivered, packets);
  Add(totals.received_packets, packets);
  Add(totals.received_bytes, bytes);
}

}  // namespace arctic::tunnel
