#include "sender.h"

#include <errno.h>
#include <linux/sockios.h>
#include <string.h>
#include <sys/ioctl.h>

#include "../base/byte_order.h"
#include "clock.h"

namespace arctic::tunnel {
namespace {

// The kernel's UDP_MAX_SEGMENTS, and less than a UDP datagram may have.
constexpr size_t kMostSegments = 64;
constexpr size_t kMostRun = 65000;
constexpr size_t kMostRuns = 64;
// A busy queue that drains is shorter than before at one of so many echoes.
constexpr int kUndrainedEchoes = 8;

int SocketOf(const Path& path, const Ends& ends) { return (ends.fresh ? ends.fresh : path.socket)->fd; }

// Call it before each echo. True if the path's packets stay in the queue of this host's interface.
bool IsStalled(Path& path) {
  int queued = 0;
  ioctl(SocketOf(path, path.ends()), SIOCOUTQ, &queued);
  path.undrained = queued > 0 && queued >= path.queued ? std::min(path.undrained + 1, kUndrainedEchoes) : 0;
  path.queued = queued;
  return path.undrained == kUndrainedEchoes;
}

}  // namespace

void Sender::Append(const Segmenter& segments, const uint8_t* whole, const Label& label) {
  size_t bytes = 0;
  for (size_t i = 0; i < segments.count(); ++i) {
    const Segment segment = segments.At(i);
    uint8_t* to = Room(segment.length, segment.needs_csum ? kRecordNeedsCsum : 0, segments.packet().tos, label);
    if (to == nullptr) continue;
    segments.Write(i, to);
    bytes += segment.length;
  }
  NoteUsage(label.use, whole, bytes);
}

void Sender::Append(const Shaper::Queued& packet) {
  uint8_t* to = Room(packet.bytes.size(), packet.needs_csum ? kRecordNeedsCsum : 0, packet.tos, packet.label);
  if (to == nullptr) return;
  memcpy(to, packet.bytes.data(), packet.bytes.size());
  NoteUsage(packet.label.use, packet.bytes.data(), packet.bytes.size());
}

uint8_t* Sender::Room(size_t length, uint8_t flags, uint8_t tos, const Label& label) {
  // A load that waits for a repair must not delay another flow.
  const uint32_t flow = protects_ ? label.flow : 0;
  const bool is_full = protects_ && packer_.datagrams().size() == RepairEncoder::kMaxBatch;
  uint8_t* to = is_full ? nullptr : packer_.Append(length, flags, tos, flow);
  if (to == nullptr) {
    Flush();
    to = packer_.Append(length, flags, tos, flow);
  }
  if (to == nullptr) {
    Add(entry_->peer->totals.dropped_unready, 1);
    return nullptr;
  }
  if (protects_) labels_[packer_.datagrams().size() - 1] = label;
  packets_ += 1;
  bytes_ += length;
  return to;
}

void Sender::NoteUsage(Use use, const uint8_t* packet, size_t length) {
  if (use.service == kNoService) return;
  const size_t width = packet[0] >> 4 == 6 ? 16 : 4;
  const uint8_t* source = packet + (width == 16 ? 8 : 12);
  const uint8_t *client = use.answer ? source + width : source, *server = use.answer ? source : source + width;
  usage.Note({use.service, entry_->peer->id, use.answer}, client, {server, use.protocol, use.port}, width, {length, 0});
}

void Sender::Send(const PeerEntry& entry, Path& path, const Signal& signal) {
  const bool is_receipt = signal.flag == (kAnswer | kReceipt), is_probe = (signal.flag & kProbe) != 0;
  const bool is_echo = is_probe && (signal.ticket & Answers::kEcho) != 0;
  const bool ticketed = signal.size >= kOverhead + kTicketLength;
  // Without a device this host takes no packets, so the peer must not find the tunnel up.
  if (!entry.send || !entry.tun) return;
  // The peer's backlog of our packets is no part of a receipt's round trip.
  Aim(entry, path, is_receipt ? signal.flag | kOvertakes : signal.flag);
  uint8_t* text = packer_.AppendBlank(ticketed ? signal.size - kOverhead : 0);
  if (!is_probe && signal.size >= kOverhead + kReceiptLength) {
    const int64_t held = Microseconds(MonotonicNanoseconds()) - signal.arrived_at;
    const auto arrived = static_cast<uint32_t>(signal.arrived_at);
    WriteReceipt({signal.ticket, signal.count, arrived, static_cast<uint32_t>(held), signal.report}, text);
  } else if (ticketed) {
    Store64(text, OnPath(is_probe ? path.number : 0, signal.ticket));
    if (signal.flag == (kProbe | kReceipt) && signal.size == kOverhead + kTicketLength + kLoadsLength)
      Store32(text + kTicketLength, static_cast<uint32_t>(signal.count.loads));
  }
  if (is_echo) path.answers.OnProbe(signal.ticket, Microseconds(MonotonicNanoseconds()));
  if (!is_echo || signal.to) return Flush(signal.to ? &*signal.to : nullptr);
  error_ = IsStalled(path) ? EAGAIN : 0;
  Flush();
  path.send_error = static_cast<uint64_t>(error_);
}

void Sender::Flush(const Ends* to) {
  if (packer_.datagrams().empty()) return;
  usage.Commit();
  const bool are_loads = packets_ > 0;
  Add(path_->sent_packets, std::exchange(packets_, 0));
  Add(entry_->peer->totals.sent_bytes, std::exchange(bytes_, 0));
  const Ends ends = to != nullptr ? *to : path_->ends();
  if (protects_) return FlushProtected(ends);
  Transmit(ends, are_loads, nullptr);
}

void Sender::Transmit(const Ends& ends, bool are_loads, const Placer& placer) {
  const auto& datagrams = packer_.datagrams();
  const PeerEntry& entry = *entry_;
  Totals& totals = entry.peer->totals;
  const PathNumber number = path_->number;
  SendKey* key = entry.send.get();
  const uint64_t first = key == nullptr || ends.remote.sin6_port == 0 ? 0 : key->Reserve(number, datagrams.size());
  if (first == 0) {
    // Probes go on while an uplink is gone, and are no lost traffic.
    if (are_loads) Add(totals.dropped_unready, datagrams.size());
    packer_.Start(entry.most_text);
    return;
  }
  size_t bytes = 0;
  const bool aegis = aegis_ && key->aegis.ok() && entry.peer->opens_aegis.load(std::memory_order_relaxed);
  Cipher& cipher = aegis ? key->aegis : key->cipher;
  const auto flags = static_cast<uint8_t>((placer ? 0 : flags_) | kAlwaysSet | (aegis_ ? kCanAegis : 0));
  DatagramHeader header{aegis ? Aead::kAegis128L : key->aead, flags, key->index, first, number};
  bool sealed = true;
  for (const Packer::Datagram& datagram : datagrams) {
    uint8_t* at = packer_.at(datagram.offset);
    const auto place = placer ? placer(header.counter - first, header.counter, at + kHeaderLength) : GroupPlace{};
    sealed = sealed && place;
    header.place = place.value_or(GroupPlace{});
    WriteHeader(header, at);
    sealed = cipher.Seal(header.nonce(), at, kHeaderLength, at + kHeaderLength, datagram.text) && sealed;
    bytes += datagram.text + kOverhead;
    header.counter += 1;
  }
  if (sealed) {
    const size_t refused = SendRuns(SocketOf(*path_, ends), ends);
    if (refused > 0 && are_loads) Add(totals.dropped_socket, refused);
    Add(path_->sent_datagrams, datagrams.size());
    Add(path_->sent_bytes, bytes);
    if (are_loads) Add(path_->sent_loads, datagrams.size());
  } else if (are_loads) {
    // Text that may not be encrypted stays here.
    Add(totals.dropped_unready, datagrams.size());
  }
  packer_.Start(entry.most_text);
}

size_t Sender::SendRuns(int socket, const Ends& ends) {
  if (ends.over_link()) return ends.link->Send(packer_);
  const auto& datagrams = packer_.datagrams();
  const bool segments = path_->unsegmented_until_ns == 0 || MonotonicNanoseconds() >= path_->unsegmented_until_ns;
  mmsghdr messages[kMostRuns];
  UdpEnvelope envelopes[kMostRuns];
  struct Run {
    size_t first, count;
  } runs[kMostRuns];
  size_t at = 0, refused = 0;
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
      messages[made] = {envelopes[made].ToSend(ends, bytes, total, count > 1 ? length : 0, datagrams[at].tos), 0};
      at += count;
      made += 1;
    }
    size_t sent = 0;
    while (sent < made) {
      const int done = sendmmsg(socket, messages + sent, static_cast<unsigned>(made - sent), MSG_NOSIGNAL);
      if (done > 0) {
        sent += static_cast<size_t>(done);
        continue;
      }
      const int error = done < 0 ? errno : EIO;
      if (error == EINTR) continue;
      const Run& run = runs[sent];
      if (error == EIO) path_->unsegmented_until_ns = MonotonicNanoseconds() + kUnsegmentedUs * 1000;
      const bool too_big = error == EMSGSIZE || (error == EINVAL && run.count > 1);
      // A run that does not fit the path, or a route that cannot segment: each by itself, cut by the kernel where it must.
      if (ends.LostLocal(error) || (run.count > 1 && (too_big || error == EIO))) {
        refused += SendSingly(socket, ends, run.first, run.count);
      } else {
        refused += run.count;
        error_ = error;
      }
      sent += 1;
    }
  }
  return refused;
}

size_t Sender::SendSingly(int socket, UdpPath ends, size_t first, size_t count) {
  const bool pinned = ends.pinned;
  size_t refused = 0;
  for (size_t i = first; i < first + count; ++i) {
    const Packer::Datagram& datagram = packer_.datagrams()[i];
    const int error = SendUdp(socket, &ends, packer_.at(datagram.offset), datagram.text + kOverhead, 0, datagram.tos);
    if (error == 0) continue;
    refused += 1;
    error_ = error;
  }
  if (pinned && !ends.pinned) path_->Unpin();
  return refused;
}

}  // namespace arctic::tunnel
