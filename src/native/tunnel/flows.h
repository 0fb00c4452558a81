// Which flow a packet belongs to, which packets may overtake others, and where those wait that may not.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "../line/claims.h"
#include "packet.h"
#include "policy.h"

namespace arctic::tunnel {

inline uint64_t MixHash(uint64_t hash, uint32_t word) { return (hash ^ (hash >> 29) ^ word) * 0x9e3779b97f4a7c15; }

// `ports`: four bytes, or null.
inline uint32_t FlowHash(uint32_t peer, const Packet& packet, uint8_t protocol, const uint8_t* ports) {
  uint64_t hash = MixHash(0, peer << 8 | protocol);
  for (size_t i = 0; i < packet.address_length; i += 4) hash = MixHash(MixHash(hash, Read32(packet.source + i)), Read32(packet.dest + i));
  if (ports != nullptr && (protocol == kTcp || protocol == kUdp)) hash = MixHash(hash, Read32(ports));
  return static_cast<uint32_t>(hash >> 40);
}

inline uint32_t FlowHash(uint32_t peer, const Packet& packet, const uint8_t* bytes, size_t length) {
  const bool ports = !packet.fragment && length >= packet.header + 4u;
  return FlowHash(peer, packet, packet.protocol, ports ? bytes + packet.header : nullptr);
}

struct Label {
  uint32_t flow = 0;
  // The flow sends more than a call does, so the line may hold it back.
  bool bulk = false;
  // It has become bulk with this frame.
  bool turned = false;
  // The egress thread adds these: the index in its peer's paths, the service, and the host that has opened the flow.
  uint8_t path = 0;
  Use use{};
  line::Client client = 0;
  bool avoids_standby = false;
  // The packet is of a bulk flow whose backlog has outlasted the shaper's drops.
  bool is_backlogged = false;
};

// One egress thread's notes on the flows that it reads.
class Flows {
 public:
  // Counts a frame of `length` bytes to its flow.
  Label Note(uint32_t peer, const Packet& packet, const uint8_t* bytes, size_t length, uint64_t now_ns) {
    const uint32_t flow = packet.fragment ? FlowOfFragment(peer, packet, bytes, length) : FlowHash(peer, packet, bytes, length);
    Bucket& bucket = buckets_[flow % kBuckets];
    if (now_ns - bucket.since_ns > kWindowNs) {
      bucket.since_ns = now_ns;
      bucket.bytes = 0;
    }
    bucket.bytes += length;
    if (bucket.bytes > kMostInWindow) bucket.large_until_ns = now_ns + kLargeNs;
    const bool was_bulk = bucket.owner.bulk, bulk = IsBulk(&bucket, flow, length, now_ns);
    return {flow, bulk, bulk && !was_bulk};
  }

  // Tells flows that send little from those that fill queues, as fq_codel's list of new flows does (RFC 8290, 4.2). A packet of
  // the former may go first. One that became large stays so until what it had under way has surely arrived, so that no flow
  // overtakes itself. Buckets may be shared; then a small flow waits like a large one.
  bool MayOvertake(Label label, uint64_t now_ns) const { return now_ns >= buckets_[label.flow % kBuckets].large_until_ns; }

 private:
  struct Owner {
    uint32_t flow = 0;
    bool bulk = false;
  };
  struct Bucket {
    uint64_t since_ns = 0;
    uint64_t large_until_ns = 0;
    size_t bytes = 0;
    // A leaky bucket of one flow, as the time at which it is empty.
    uint64_t empty_at_ns = 0;
    Owner owner;
  };

  static constexpr size_t kBuckets = 1024;
  static constexpr uint64_t kWindowNs = 4'000'000;
  // 12 Mbit/s: calls, queries and acknowledgements, whatever their rate in packets.
  static constexpr size_t kMostInWindow = 6'000;
  static constexpr uint64_t kLargeNs = 50'000'000;
  // A flow becomes bulk when it is 250 kB ahead of 4 Mbit/s, which a video call with its key frames is not. It stays bulk until
  // it has fallen two seconds behind 500 kbit/s, so that being held back does not free it.
  static constexpr uint64_t kCallNsPerByte = 2'000, kCallAheadNs = 500'000'000;
  static constexpr uint64_t kBulkNsPerByte = 16'000, kBulkAheadNs = 2'000'000'000;

  // Another flow in an owner's bucket is not bulk: a call must not be held back for a neighbour's bytes.
  static bool IsBulk(Bucket* bucket, uint32_t flow, size_t length, uint64_t now_ns) {
    Owner& owner = bucket->owner;
    if (now_ns >= bucket->empty_at_ns) {
      owner = {flow, false};
      bucket->empty_at_ns = now_ns;
    }
    if (owner.flow != flow) return false;
    const uint64_t ahead = bucket->empty_at_ns - now_ns + length * (owner.bulk ? kBulkNsPerByte : kCallNsPerByte);
    owner.bulk = owner.bulk || ahead > kCallAheadNs;
    bucket->empty_at_ns = now_ns + std::min(ahead, kBulkAheadNs);
    return owner.bulk;
  }

  // Only the first fragment has ports. The later ones follow it, so that a flow with datagrams of both kinds keeps its order.
  uint32_t FlowOfFragment(uint32_t peer, const Packet& packet, const uint8_t* bytes, size_t length) {
    const bool six = packet.version == 6;
    const size_t transport = packet.header + (six ? 8u : 0u);
    const uint32_t pair = FlowHash(peer, packet, bytes, length);
    if (length < transport) return pair;
    const auto datagram = static_cast<uint32_t>(MixHash(pair, six ? Read32(bytes + 44) : Read16(bytes + 4)) >> 32);
    Fragmented& known = fragmented_[datagram % fragmented_.size()];
    const bool first = six ? Read16(bytes + 42) >> 3 == 0 : (Read16(bytes + 6) & 0x1fff) == 0;
    if (first && length >= transport + 4) known = {datagram, FlowHash(peer, packet, six ? bytes[40] : packet.protocol, bytes + transport)};
    return known.datagram == datagram ? known.flow : pair;
  }

  struct Fragmented {
    uint32_t datagram = 0, flow = 0;
  };

  std::array<Bucket, kBuckets> buckets_{};
  std::array<Fragmented, 64> fragmented_{};
};

// Frames read from a TUN device that wait for what may overtake them, in the order they were read. A ring of bytes.
class FrameQueue {
 public:
  struct Frame {
    size_t offset;
    size_t length;
    Label label;
  };
  // virtio_net_hdr and the largest packet.
  static constexpr size_t kRoom = sizeof(VnetHeader) + kMaxPacket + 1;

  FrameQueue() : bytes_(kCapacity) {}

  // Where the next frame may be written, kRoom bytes; null when that many are not free.
  uint8_t* Room() {
    if (count_ == kMostFrames) return nullptr;
    if (count_ == 0) {
      tail_ = 0;
      return bytes_.data();
    }
    const size_t head = frames_[first_].offset;
    if (tail_ > head) {
      if (tail_ + kRoom <= kCapacity) return bytes_.data() + tail_;
      if (kRoom > head) return nullptr;
      tail_ = 0;
      return bytes_.data();
    }
    return tail_ + kRoom <= head ? bytes_.data() + tail_ : nullptr;
  }
  // Keeps the `length` bytes written to Room().
  void Push(size_t length, Label label) {
    frames_[(first_ + count_) % kMostFrames] = {tail_, length, label};
    count_ += 1;
    tail_ += (length + kAlign - 1) / kAlign * kAlign;
  }
  bool empty() const { return count_ == 0; }
  uint8_t* front() { return bytes_.data() + frames_[first_].offset; }
  size_t front_length() const { return frames_[first_].length; }
  Label front_label() const { return frames_[first_].label; }
  void Pop() {
    first_ = (first_ + 1) % kMostFrames;
    count_ -= 1;
  }

 private:
  static constexpr size_t kAlign = 64;
  static constexpr size_t kCapacity = 1024 * 1024;
  static constexpr size_t kMostFrames = 1024;

  std::vector<uint8_t> bytes_;
  std::array<Frame, kMostFrames> frames_{};
  size_t first_ = 0, count_ = 0, tail_ = 0;
};

}  // namespace arctic::tunnel
