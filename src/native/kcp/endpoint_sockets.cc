// The endpoint's sockets: what the kernel gives and takes in batches.
#include <errno.h>
#include <unistd.h>

#include <algorithm>

#include "endpoint.h"

namespace arctic::kcp {
namespace {

// Bytes that one socket may bring before others have their turn.
constexpr size_t kReadBudget = 1024 * 1024;
constexpr int64_t kMostPatienceUs = 1000;
// A timestamp that is further off comes from a step of the wall clock.
constexpr int64_t kLongestWaitUs = 500'000;
// Most segments and bytes of one UDP_SEGMENT send (Linux: UDP_MAX_SEGMENTS was 64 before 6.9).
constexpr size_t kMostSegments = 45;

}  // namespace

void Endpoint::Follow(Line* line, const UdpPath& from, int socket) {
  line->path.Follow(from, socket);
  if (std::exchange(line->heard_on, socket) == socket) return;
  line->socket = ports_.Answering({line->session->peer, line->number}, UdpName::Of(from.remote), socket);
}

void Endpoint::Answer(const Id& path, const UdpPath& from, int socket, const uint8_t* bytes, size_t length) {
  UdpPath way{{}, {}, false, owner_->RouteOf(path).mark};
  way.Follow(from, socket);
  SendUdp(*ports_.Answering(path, UdpName::Of(from.remote), socket), &way, bytes, length);
}

// A firewall may pass only the relay's port, so that one is always tried, and first.
int Endpoint::SendOn(const Id& path, const UdpName& to, const uint8_t* bytes, size_t length, bool spare) {
  if (!ports_.Has(to)) return EADDRNOTAVAIL;
  UdpPath way{to.mapped(), {}, false, owner_->RouteOf(path).mark};
  const int error = SendUdp(*ports_.Usual(path, to), &way, bytes, length);
  if (const Socket other = spare ? ports_.Spare(path, to, *now_us_) : nullptr) SendUdp(*other, &way, bytes, length);
  return error;
}

Endpoint::Taken Endpoint::Read(int socket) {
  // Its last line may end meanwhile.
  const Socket held = ports_.SpareOf(socket);
  buffers_.resize(static_cast<size_t>(kBatch) * kBuffer);
  mmsghdr messages[kBatch];
  UdpEnvelope envelopes[kBatch];
  const auto buffer = [this](int i) { return buffers_.data() + static_cast<size_t>(i) * kBuffer; };
  size_t taken = 0;
  Taken result;
  result.more = true;
  while (taken < kReadBudget) {
    for (int i = 0; i < kBatch; i += 1) messages[i] = {envelopes[i].ToReceive(buffer(i), kBuffer), 0};
    const int count = recvmmsg(socket, messages, kBatch, MSG_DONTWAIT, nullptr);
    if (count < 0 && errno == EINTR) continue;
    if (count <= 0) {
      result.more = false;
      break;
    }
    const int64_t wall_us = line::WallOffset();
    for (int i = 0; i < count; i += 1) {
      if ((messages[i].msg_hdr.msg_flags & MSG_TRUNC) != 0) continue;
      const UdpArrival got = envelopes[i].Received(&messages[i]);
      taken += got.length;
      const int64_t waited = *now_us_ - (got.arrived_at - wall_us);
      for (size_t at = 0; at < got.length; at += got.segment) {
        result.datagrams += 1;
        Datagram(buffer(i) + at, std::min(got.segment, got.length - at), got.path, socket,
                 std::abs(waited) < kLongestWaitUs ? waited : 0);
      }
    }
    if (count < kBatch) {
      result.more = false;
      break;
    }
  }
  result.patience_us = ReportHeard();
  return result;
}

// A spare port belongs to one path, so nothing that arrives there is another thread's.
bool Endpoint::IsHere(size_t home, const uint8_t* bytes, size_t length, const UdpPath& from, int socket) {
  if (home == thread_) return true;
  if (ports_.SpareOf(socket) == nullptr) owner_->Forward(home, {{bytes, bytes + length}, from});
  return false;
}

void Endpoint::Take(Misdirected datagram) {
  const int socket = ports_.ListenerFor(UdpName::Of(datagram.from.remote));
  if (socket >= 0) Datagram(datagram.bytes.data(), datagram.bytes.size(), datagram.from, socket, 0);
  ReportHeard();
}

int64_t Endpoint::ReportHeard() {
  int64_t patience_us = 0;
  std::vector<Line*> heard;
  heard.swap(heard_);
  for (Line* line : heard) {
    if (line->gone) continue;
    if (line->association->dead()) {
      End(line, line->association->reason());
      continue;
    }
    const int64_t patience = std::min(kMostPatienceUs, line->association->allowance().base_rtt_us / 16);
    patience_us = patience_us == 0 ? patience : std::min(patience_us, patience);
    owner_->OnStreams(line);
  }
  return patience_us;
}

void Endpoint::SendBatch(Line* line) {
  const uint8_t* at = batch_.bytes();
  size_t index = 0;
  while (index < batch_.count()) {
    // A run of equal lengths, the last of which may be shorter.
    const size_t segment = batch_.length(index);
    size_t count = 1, length = segment;
    const bool segments = *now_us_ >= line->unsegmented_until_us;
    while (segments && index + count < batch_.count() && count < kMostSegments && batch_.length(index + count - 1) == segment &&
           batch_.length(index + count) <= segment) {
      length += batch_.length(index + count);
      count += 1;
    }
    const int error = line->error = SendUdp(*line->socket, &line->path, at, length, count > 1 ? segment : 0);
    // Any other error is a loss, which the protocol repairs.
    if (count > 1 && (error == EINVAL || error == EIO || error == EOPNOTSUPP)) {
      line->unsegmented_until_us = *now_us_ + kUnsegmentedUs;
      continue;
    }
    at += length;
    index += count;
  }
}

}  // namespace arctic::kcp
