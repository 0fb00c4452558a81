#include "policy.h"

#include <string.h>

#include <algorithm>

#include "../base/sorted_keys.h"

namespace arctic::tunnel {
namespace {

void Mask(uint8_t* address, size_t length, uint8_t prefix) {
  for (size_t i = 0; i < length; ++i) {
    const int bits = static_cast<int>(prefix) - static_cast<int>(i * 8);
    if (bits <= 0) {
      address[i] = 0;
    } else if (bits < 8) {
      address[i] &= static_cast<uint8_t>(0xff << (8 - bits));
    }
  }
}

struct Transport {
  uint8_t protocol;
  int32_t source_port = kNoPort, dest_port = kNoPort;
};

// Skips the extension headers of IPv6, as the kernel's `meta l4proto` does. The ports count only for TCP and UDP.
Transport ReadTransport(const Packet& packet, const uint8_t* bytes, size_t length) {
  uint8_t protocol = packet.protocol;
  size_t at = packet.header;
  bool later = packet.version == 4 && (Read16(bytes + 6) & 0x1fff) != 0;
  while (packet.version == 6 && !later && at + 8 <= length) {
    const uint8_t* header = bytes + at;
    if (protocol == IPPROTO_FRAGMENT) {
      later = (Read16(header + 2) & 0xfff8) != 0;
      at += 8;
    } else if (protocol == IPPROTO_HOPOPTS || protocol == IPPROTO_ROUTING || protocol == IPPROTO_DSTOPTS) {
      at += (header[1] + 1u) * 8;
    } else {
      break;
    }
    protocol = header[0];
  }
  if (later) return {protocol, kHiddenPort, kHiddenPort};
  return at + 4 <= length ? Transport{protocol, Read16(bytes + at), Read16(bytes + at + 2)} : Transport{protocol};
}

constexpr uint8_t kSharedBlock = 1, kNarrowedBlock = 2, kCommonBlocks = 3;

}  // namespace

std::shared_ptr<const Policy> Policy::Parse(const uint8_t* bytes, size_t length, const Policy* previous, std::shared_ptr<const Policy> common) {
  Reader in(bytes, length);
  auto policy = std::make_shared<Policy>();
  policy->common_ = std::move(common);
  const Side* lists = policy->common_ ? &policy->common_->exits_ : nullptr;
  const bool sound = policy->entries_.Read(in, previous ? &previous->entries_ : nullptr, lists) &&
                     policy->exits_.Read(in, previous ? &previous->exits_ : nullptr, lists);
  return sound && in.left() == 0 ? policy : nullptr;
}

bool Policy::Side::ReadCommon(Reader& in, const Side* common, uint32_t first, size_t key, Class* to) {
  const uint32_t count = in.U32();
  to->service = in.U32();
  const uint32_t exceptions = in.U32();
  if (!in.ok() || common == nullptr || key == 0 || to->service == kNoService || exceptions > in.left() / key) return false;
  if (first > common->blocks.size() || count > common->blocks.size() - first) return false;
  for (uint32_t at = first; at < first + count; ++at) {
    const Block* block = common->blocks[at].get();
    if (block->key != key || block->choice_width != 0) return false;
    if (!block->services.empty()) to->blocks.push_back(block);
  }
  to->except.resize(exceptions * key);
  if (exceptions > 0) in.Copy(to->except.data(), to->except.size());
  return true;
}

bool Policy::Side::Read(Reader& in, const Side* previous, const Side* common) {
  fallback = in.U32();
  for (uint32_t count = in.U32(); count > 0; --count) {
    const uint8_t family = in.U8(), source = in.U8(), dest = in.U8(), kind = in.U8();
    const uint32_t number = in.U32();
    if (!in.ok() || (family != 4 && family != 6) || kind > kCommonBlocks) return false;
    const bool shared = kind == kSharedBlock;
    const size_t address = family == 4 ? 4 : 16;
    for (const uint8_t prefix : {source, dest})
      if (prefix != kAnyAddress && prefix > address * 8) return false;
    const size_t key = (source == kAnyAddress ? 0 : address) + (dest == kAnyAddress ? 0 : address);
    if (kind == kCommonBlocks) {
      classes.push_back({family, source, dest, false, {}});
      if (!ReadCommon(in, common, number, key, &classes.back())) return false;
      continue;
    }
    if (shared && (previous == nullptr || number >= previous->blocks.size())) return false;
    const size_t choice_width = kind == kNarrowedBlock ? address : 0;
    const Block* block = blocks.emplace_back(shared ? previous->blocks[number] : ReadBlock(in, key, number, choice_width)).get();
    if (block == nullptr || block->key != key) return false;
    const bool narrowed = block->choice_width != 0;
    if (narrowed && block->choice_width != address) return false;
    const Class* last = classes.empty() || classes.back().service != kNoService ? nullptr : &classes.back();
    if (block->services.empty()) continue;
    const bool is_alike = last != nullptr && !last->blocks.empty() && last->family == family && last->source == source &&
                          last->dest == dest && last->narrowed == narrowed;
    // Two classes have the same lengths if one lies within the networks of sites. The keys of one class must stay sorted.
    if (!is_alike || memcmp(&last->blocks.back()->keys.back() + 1 - key, block->keys.data(), key) > 0)
      classes.push_back({family, source, dest, narrowed, {}});
    classes.back().blocks.push_back(block);
  }
  return in.ok();
}

std::shared_ptr<const Policy::Block> Policy::ReadBlock(Reader& in, size_t key, uint32_t routes, size_t choice_width) {
  if (key == 0 || routes > in.left() / (key + 4)) return nullptr;
  auto block = std::make_shared<Block>(Block{key, choice_width, std::vector<uint8_t>(routes * key), std::vector<uint32_t>(routes), {}});
  for (uint32_t r = 0; r < routes; ++r) {
    uint8_t* at = block->keys.data() + r * key;
    in.Copy(at, key);
    block->services[r] = in.U32();
    if (choice_width != 0 && !block->choices.emplace_back().Read(in, choice_width)) return nullptr;
    if (r > 0 && memcmp(at - key, at, key) > 0) return nullptr;
  }
  return block;
}

uint32_t Policy::Side::Find(const Question& question) const {
  const auto& [source, dest, address_length, protocol, port] = question;
  const uint8_t min_prefix = MinPrefixTo(dest, address_length);
  for (const Class& one : classes) {
    if ((one.family == 4 ? 4u : 16u) != address_length) continue;
    if ((one.dest == kAnyAddress ? 0 : one.dest) < min_prefix) continue;
    uint8_t wanted[32];
    size_t at = 0;
    if (one.source != kAnyAddress) {
      memcpy(wanted, source, address_length);
      Mask(wanted, address_length, one.source);
      at = address_length;
    }
    if (one.dest != kAnyAddress) {
      memcpy(wanted + at, dest, address_length);
      Mask(wanted + at, address_length, one.dest);
    }
    auto found = std::partition_point(one.blocks.begin(), one.blocks.end(), [&](const Block* block) {
      return memcmp(block->keys.data() + block->keys.size() - block->key, wanted, block->key) < 0;
    });
    if (found == one.blocks.end()) continue;
    const Block* block = *found;
    if (one.service != kNoService) {
      if (HasKey(block->keys, wanted, block->key) && !HasKey(one.except, wanted, block->key)) return one.service;
      continue;
    }
    size_t low = FirstKey(block->keys, wanted, block->key);
    while (IsKeyAt(block->keys, low, wanted, block->key)) {
      if (!one.narrowed || block->choices[low].Takes(dest, protocol, port)) return block->services[low];
      if (++low < block->services.size()) continue;
      if (++found == one.blocks.end()) break;
      block = *found;
      low = 0;
    }
  }
  return min_prefix == 0 ? fallback : kNoService;
}

Use Policy::ServiceOf(const Side& asked, const Side& answered, const Packet& packet, const uint8_t* bytes, size_t length) {
  const Transport transport = ReadTransport(packet, bytes, length);
  const uint32_t service = asked.Find({packet.source, packet.dest, packet.address_length, transport.protocol, transport.dest_port});
  const auto shown = [](int32_t port) { return static_cast<uint16_t>(std::max(port, 0)); };
  if (service != kNoService) return {service, false, transport.protocol, shown(transport.dest_port)};
  return {answered.Find({packet.dest, packet.source, packet.address_length, transport.protocol, transport.source_port}), true,
          transport.protocol, shown(transport.source_port)};
}

Use Policy::Outbound(const Packet& packet, const uint8_t* bytes, size_t length) const {
  return ServiceOf(entries_, exits_, packet, bytes, length);
}

Use Policy::Inbound(const Packet& packet, const uint8_t* bytes, size_t length) const {
  return ServiceOf(exits_, entries_, packet, bytes, length);
}

Use Policy::Answer(bool outbound, const Packet& packet, const uint8_t* bytes, size_t length) const {
  return ServiceOf({}, outbound ? exits_ : entries_, packet, bytes, length);
}

bool Policy::MayArrive(const Packet& packet, const uint8_t* bytes, size_t length) const {
  if (Inbound(packet, bytes, length).service != kNoService) return true;
  // Any router on the way may say that a packet did not get through; what it quotes has to be one of ours.
  const size_t quoted = QuotedOffset(packet, bytes, length);
  Packet ours;
  return quoted != 0 && ParseQuoted(bytes + quoted, length - quoted, &ours) && ours.version == packet.version &&
         Outbound(ours, bytes + quoted, length - quoted).service != kNoService;
}

}  // namespace arctic::tunnel
