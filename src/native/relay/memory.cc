// What waits in the receive buffers of links for clients and servers that read slowly is memory of the kernel. It gives TCP so much
// for the whole host (net.ipv4.tcp_mem), the operator's own connections included, and a few dozen full buffers take all of it. So
// links that begin while much waits have smaller ones, and are replaced once less does.
#include <linux/sockios.h>
#include <sys/ioctl.h>

#include "loop.h"

namespace arctic::relay {
namespace {

constexpr int64_t kEveryUs = 500 * 1000;
// Of what is left: a link has twice its buffer (socket(7)), and others fill theirs meanwhile.
constexpr uint64_t kShare = 8;
constexpr uint32_t kLeast = 512 * 1024;

}  // namespace

void Loop::ShareMemory() {
  sharing_.Set(&timers_, now_us_ + kEveryUs, [this] { ShareMemory(); });
  uint64_t unread = 0;
  for (const Link* link : links_) {
    int waiting = 0;
    if (link->stalled && link->stream == nullptr && ioctl(link->fd, SIOCINQ, &waiting) == 0) unread += static_cast<uint64_t>(waiting);
  }
  const uint64_t left = limits_.unread > unread ? limits_.unread - unread : 0;
  const auto share = [&](uint64_t parts) {
    uint32_t size = limits_.carrier_buffer;
    while (size > kLeast && size > left / parts) size /= 2;
    return size;
  };
  if (receive_buffer_ == 0 || share(kShare) < receive_buffer_) receive_buffer_ = share(kShare);
  // Only when there is twice the room, or links would be replaced again and again.
  if (share(2 * kShare) <= receive_buffer_) return;
  receive_buffer_ = share(2 * kShare);
  // Not enlarged: the window's scale was agreed on when they began.
  for (Link* link : links_) {
    if (link->dialer && link->stream == nullptr && link->receive_buffer < receive_buffer_) link->retiring = true;
  }
  for (const auto& [id, peer] : peers_) CloseIdle(peer.get(), true);
}

}  // namespace arctic::relay
