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
// A lossy line of 200 Mbit/s and 100 ms needs it. The listener has the same (bound-listeners.ts).
constexpr uint32_t kMost = 16 * 1024 * 1024;
// Twice the window of a trained link.
constexpr uint64_t kFirst = 1024 * 1024;
// The rate may double twice before the sender hears of more room, and a lost packet holds the window for several round trips.
constexpr uint64_t kRoundTrips = 6;

// Without the right to force a size, as in a container, net.core.rmem_max would cap it far below the kernel's own choice.
bool Force(int fd, int option, uint32_t bytes) {
  const int value = static_cast<int>(bytes);
  return setsockopt(fd, SOL_SOCKET, option, &value, sizeof value) == 0;
}

}  // namespace

void Memory::Prepare(int fd) const {
  Force(fd, SO_SNDBUFFORCE, kMost);
  Force(fd, SO_RCVBUFFORCE, kMost);
}

void Memory::Resize(Link* link, uint64_t in_flight) const {
  const uint64_t wanted = link->congestion.least_rtt_us < kLongPathUs ? most_ : std::max(kFirst, kRoundTrips * in_flight);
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
  if (buffer.size == 0 || buffer.size >= most_ || buffer.read < kFirst / 16 || passed <= link->congestion.least_rtt_us) return;
  PathSample path;
  if (!SamplePath(link->fd, &path)) return;
  const uint64_t arrived = uint64_t{path.arrived - std::exchange(buffer.segments, path.arrived)} * path.arrived_mss;
  buffer.read = 0;
  buffer.looked_at = thread_.now();
  Resize(link, arrived * std::max(link->congestion.least_rtt_us, path.arrived_rtt_us) / static_cast<uint64_t>(passed));
}

void Memory::Review(const LinkSet& links) {
  uint64_t here = 0;
  for (const Link* link : links) {
    int waiting = 0;
    if (link->stalled && link->stream == nullptr && ioctl(link->fd, SIOCINQ, &waiting) == 0) here += static_cast<uint64_t>(waiting);
  }
  const uint64_t unread = unread_ += here - std::exchange(unread_here_, here);
  const uint64_t left = thread_.limits().unread > unread ? thread_.limits().unread - unread : 0;
  most_ = kMost;
  while (most_ > kLeast && most_ > left / kShare) most_ /= 2;
}

}  // namespace arctic::relay
