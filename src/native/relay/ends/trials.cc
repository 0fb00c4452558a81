#include "trials.h"

#include <unistd.h>

#include "../wire/sockets.h"

namespace arctic::relay {
namespace {

// struct virtio_net_hdr. Zeros ask for no offload.
constexpr size_t kVnetHeader = 10;

}  // namespace

void Trials::Listen(int fd, uint16_t queue) {
  const std::lock_guard lock(mutex_);
  queue_ = std::make_unique<SynQueue>(fd, queue);
}

void Trials::SetDevice(const std::string& peer, int fd) {
  const std::lock_guard lock(mutex_);
  if (fd < 0) {
    devices_.erase(peer);
  } else {
    devices_[peer] = fd;
  }
}

bool Trials::Passes(const std::string& peer, const Open& open) {
  const std::lock_guard lock(mutex_);
  const auto device = devices_.find(peer);
  if (queue_ == nullptr || device == devices_.end()) return false;
  uint8_t frame[kVnetHeader + kMaxSynHeaders] = {};
  const size_t length = kVnetHeader + WriteTrial(open, ++serial_, frame + kVnetHeader);
  if (write(device->second, frame, length) < 0) return false;
  const std::string asked = KeyOf(open.destination, open.destination_port);
  // Late trials may wait before this one.
  for (bool more = true; more;) {
    const std::vector<Syn> syns = queue_->Read();
    bool passed = false;
    for (const Syn& syn : syns) {
      passed = passed || (syn.acknowledged == serial_ && KeyOf(syn.open.destination, syn.open.destination_port) == asked);
      queue_->Drop(syn);
    }
    queue_->Flush();
    if (passed) return true;
    more = !syns.empty();
  }
  return false;
}

}  // namespace arctic::relay
