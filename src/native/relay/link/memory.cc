#include "memory.h"

#include <linux/sockios.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>

#include "../wire/path_sample.h"

namespace arctic::relay {
namespace {

// Of what is left: a link has twice its buffer (socket(7)), and others fill theirs meanwhile.
constexpr uint64_t kShare = 8;
constexpr uint32_t kLeast = 512 * 1024;
// A lossy line of 200 Mbit/s and 100 ms needs it. A short path never needs more.
constexpr uint32_t kAmple = 16 * 1024 * 1024;
// On a host with 32 GB. The listener has the same, for the scale of its windows (bound-listeners.ts).
constexpr uint32_t kMaxWindow = 128 * 1024 * 1024;
// Twice the window of a trained link.
constexpr uint64_t kFirst = 1024 * 1024;
// The rate may double twice before the sender hears of more room, and a lost packet holds the window for several round trips.
constexpr uint64_t kRoundTrips = 6;
// A link's unsent bytes last this long at its rate, so a late thread does not leave the line idle.
constexpr uint64_t kUnsentUs = 100'000;
// More unsent bytes are slower and unsteady. On a short path, data that outlasts the caches is copied at half the speed.
constexpr uint32_t kMaxUnsent = 1024 * 1024, kMaxShortUnsent = 128 * 1024;
// Unsent bytes get this part of the largest receive buffer.
constexpr uint32_t kUnsentShare = 4;
constexpr int64_t kRateEveryUs = 1'000'000;
// SO_BUF_LOCK and SOCK_RCVBUF_LOCK of Linux 5.15.
constexpr int kBufferLockOption = 72, kReceiveLock = 2;
// The kernel enlarges a receive buffer only when a round trip brings more than any before it, so an unlocked one needs room for that.
constexpr int kUnlockedBuffer = 512 * 1024;

// The largest buffer of a link while this much of the budget is left.
uint32_t MostFor(uint64_t left) {
  uint32_t most = kMaxWindow;
  while (most > kLeast && most > left / kShare) most /= 2;
  return most;
}

// Without the right to force a size, as in a container, net.core.rmem_max would cap it far below the kernel's own choice.
bool Force(int fd, int option, uint32_t bytes) {
  const int value = static_cast<int>(bytes);
  return setsockopt(fd, SOL_SOCKET, option, &value, sizeof value) == 0;
}

// Even a slow link takes this much at once: its unsent bytes, the rest of a large packet, its first window and one read.
uint64_t Absorbed(const Link* link) { return 2 * uint64_t{link->buffer.unsent} + 192 * 1024; }

// A slow conversation of KCP has only its share of the bundle's limit.
void ApplyUnsent(const Link* link) {
  const uint32_t unsent = link->buffer.unsent;
  if (link->stream == nullptr) return SetInt(link->fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, static_cast<int>(unsent));
  link->stream->earned_unsent = unsent > kMinUnsent ? unsent : 0;
}

uint64_t Queued(int fd, unsigned long queue) {
  int bytes = 0;
  return fd >= 0 && ioctl(fd, queue, &bytes) == 0 ? static_cast<uint64_t>(bytes) : 0;
}

}  // namespace

void Memory::Prepare(int fd) const {
  // Training needs this much. The first flow that sends lowers it.
  SetInt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, kMaxUnsent);
  const uint32_t most = std::max(MostFor(thread_.limits().socket_budget), kAmple);
  Force(fd, SO_SNDBUFFORCE, most);
  Force(fd, SO_RCVBUFFORCE, most);
}

void Memory::Resize(Link* link, uint64_t in_flight) const {
  const uint64_t wanted = link->congestion.least_rtt_us < kLongPathUs ? kAmple : std::max(kFirst, kRoundTrips * in_flight);
  const auto size = static_cast<uint32_t>(std::min<uint64_t>(wanted, most_));
  if (size <= link->buffer.size || !Force(link->fd, SO_RCVBUFFORCE, size)) return;
  // Some kernels derive the window's limit from an earlier size.
  if (std::exchange(link->buffer.size, size) != 0) SetInt(link->fd, IPPROTO_TCP, TCP_WINDOW_CLAMP, 2 * static_cast<int>(size));
}

// The kernel's count tells the line's rate. The bytes that are read also include those that have waited.
void Memory::OnRead(Link* link, size_t bytes) const {
  LinkBuffer& buffer = link->buffer;
  const int64_t passed = thread_.now() - buffer.looked_at;
  buffer.read += bytes;
  const uint32_t most = link->congestion.least_rtt_us < kLongPathUs ? std::min(most_, kAmple) : most_;
  if (buffer.size == 0 || buffer.size >= most || buffer.read < kFirst / 16 || passed <= link->congestion.least_rtt_us) return;
  PathSample path;
  if (!SamplePath(link->fd, &path)) return;
  const uint64_t arrived = uint64_t{path.arrived - std::exchange(buffer.segments, path.arrived)} * path.arrived_mss;
  buffer.read = 0;
  buffer.looked_at = thread_.now();
  Resize(link, arrived * std::max(link->congestion.least_rtt_us, path.arrived_rtt_us) / static_cast<uint64_t>(passed));
}

// The kernel takes each burst of reads for the rate of a sender on the LAN, and would let a megabyte wait for a slow link.
size_t Memory::Allow(Flow* flow) const {
  Link* link = flow->link;
  const uint32_t unsent = link->buffer.unsent;
  if (link->buffer.rated_at == 0) {
    link->buffer.rated_at = thread_.now();
    ApplyUnsent(link);
  }
  if (flow->buffer.input == FlowBuffer::kNew) {
    const bool locks = unsent == kMinUnsent && Force(flow->fd, kBufferLockOption, kReceiveLock);
    flow->buffer.input = locks ? FlowBuffer::kLocked : FlowBuffer::kTuned;
  }
  return unsent == kMinUnsent ? unsent : 2 * size_t{unsent};
}

void Memory::OnSent(Flow* flow, size_t bytes) const {
  Link* link = flow->link;
  FollowRate(link, bytes);
  // A link that takes all may be waiting for a distant sender, which the locked buffer holds back.
  flow->buffer.unhindered = link->writable ? flow->buffer.unhindered + bytes : 0;
  if (flow->buffer.unhindered > Absorbed(link) || (link->buffer.unsent > kMinUnsent && most_ > kLeast)) Unlock(flow);
}

void Memory::FollowRate(Link* link, size_t bytes) const {
  LinkBuffer& buffer = link->buffer;
  const int64_t passed = std::max<int64_t>(thread_.now() - buffer.rated_at, 1);
  buffer.sent += bytes;
  if (buffer.sent <= Absorbed(link) && passed < kRateEveryUs) return;
  buffer.rated_at = thread_.now();
  const uint64_t wanted = std::max<uint64_t>(std::exchange(buffer.sent, 0) * kUnsentUs / static_cast<uint64_t>(passed), buffer.unsent / 2);
  const uint64_t limit = std::min(link->stream == nullptr && link->options.short_path ? kMaxShortUnsent : kMaxUnsent, most_ / kUnsentShare);
  const auto unsent = static_cast<uint32_t>(std::max<uint64_t>(std::min(wanted, limit), kMinUnsent));
  if (std::exchange(buffer.unsent, unsent) != unsent) ApplyUnsent(link);
}

void Memory::Unlock(Flow* flow) {
  if (std::exchange(flow->buffer.input, FlowBuffer::kTuned) != FlowBuffer::kLocked) return;
  int size = 0;
  if (socklen_t length = sizeof size; getsockopt(flow->fd, SOL_SOCKET, SO_RCVBUF, &size, &length) == 0 && size < kUnlockedBuffer) {
    SetBuffer(flow->fd, SO_RCVBUFFORCE, SO_RCVBUF, kUnlockedBuffer / 2);
    SetInt(flow->fd, IPPROTO_TCP, TCP_WINDOW_CLAMP, kUnlockedBuffer);
  }
  SetInt(flow->fd, SOL_SOCKET, kBufferLockOption, 0);
}

// While the budget is ample, the kernel's own limit holds.
void Memory::LimitOutput(Flow* flow) const {
  const uint32_t unsent = most_ >= kAmple ? 0 : most_ / kUnsentShare;
  if (flow->bytes_out < kLeast / kUnsentShare || std::exchange(flow->buffer.unsent, unsent) == unsent) return;
  SetInt(flow->fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, static_cast<int>(unsent));
}

void Memory::Review(const LinkSet& links) {
  uint64_t here = 0;
  for (const Link* link : links) {
    const int local = link->flow == nullptr ? -1 : link->flow->fd;
    if (link->stalled) here += Queued(link->fd, SIOCINQ) + Queued(local, SIOCOUTQ);
    if (!link->writable) here += Queued(link->fd, SIOCOUTQNSD) + Queued(local, SIOCINQ);
  }
  const uint64_t waiting = waiting_ += here - std::exchange(waiting_here_, here);
  const uint64_t left = thread_.limits().socket_budget > waiting ? thread_.limits().socket_budget - waiting : 0;
  most_ = MostFor(left);
}

}  // namespace arctic::relay
