#include "trials.h"

#include <unistd.h>

#include <tuple>

#include "../wire/sockets.h"

namespace arctic::relay {
namespace {

// struct virtio_net_hdr. Zeros ask for no offload.
constexpr size_t kVnetHeader = 10;

}  // namespace

void Trials::Listen(int fd, uint16_t queue) {
  const std::lock_guard lock(mutex_);
  queue_ = std::make_unique<SynQueue>(std::make_shared<Descriptor>(fd), queue);
}

void Trials::SetDevice(const std::string& peer, int fd) {
  const std::lock_guard lock(mutex_);
  if (fd < 0) {
    devices_.erase(peer);
  } else {
    devices_[peer] = fd;
  }
}

uint32_t Trials::Send(const std::string& peer, const Open& open, uint32_t serial) {
  const std::lock_guard lock(mutex_);
  while (serial == 0) serial = ++serial_;
  const auto device = devices_.find(peer);
  if (queue_ == nullptr || device == devices_.end()) return serial;
  uint8_t frame[kVnetHeader + kMaxSynHeaders] = {};
  const size_t length = kVnetHeader + WriteTrial(open, serial, frame + kVnetHeader);
  // A failed write is a lost packet.
  std::ignore = write(device->second, frame, length);
  return serial;
}

Trials::Outcome Trials::Check(uint32_t serial, const Open& open) {
  const std::lock_guard lock(mutex_);
  if (queue_ == nullptr) return Outcome::kBarred;
  const Arrival& own = arrivals_[serial % arrivals_.size()];
  for (bool more = true; more && own.serial != serial;) {
    const std::vector<Syn> syns = queue_->Read();
    for (const Syn& syn : syns) {
      arrivals_[syn.acknowledged % arrivals_.size()] = {syn.acknowledged, KeyOf(syn.open.destination, syn.open.destination_port)};
      queue_->Drop(syn);
    }
    queue_->Flush();
    more = !syns.empty();
  }
  if (own.serial != serial) return Outcome::kMissing;
  return own.destination == KeyOf(open.destination, open.destination_port) ? Outcome::kPassed : Outcome::kBarred;
}

}  // namespace arctic::relay
