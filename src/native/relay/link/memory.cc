#include "memory.h"

#include <linux/sockios.h>
#include <sys/ioctl.h>

namespace arctic::relay {
namespace {

// Of what is left: a link has twice its buffer (socket(7)), and others fill theirs meanwhile.
constexpr uint64_t kShare = 8;
constexpr uint32_t kLeast = 512 * 1024;

}  // namespace

bool Memory::Review(const LinkSet& all) {
  uint64_t here = 0;
  for (const Link* link : all) {
    int waiting = 0;
    if (link->stalled && link->stream == nullptr && ioctl(link->fd, SIOCINQ, &waiting) == 0) here += static_cast<uint64_t>(waiting);
  }
  const uint64_t unread = unread_ += here - std::exchange(unread_here_, here);
  const uint64_t left = thread_.limits().unread > unread ? thread_.limits().unread - unread : 0;
  const auto share = [&](uint64_t parts) {
    uint32_t size = thread_.limits().carrier_buffer;
    while (size > kLeast && size > left / parts) size /= 2;
    return size;
  };
  if (receive_buffer_ == 0 || share(kShare) < receive_buffer_) receive_buffer_ = share(kShare);
  // Only when there is twice the room, or links would be replaced again and again.
  if (share(2 * kShare) <= receive_buffer_) return false;
  receive_buffer_ = share(2 * kShare);
  return true;
}

}  // namespace arctic::relay
