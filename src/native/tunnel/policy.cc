#include "policy.h"

#include <string.h>

#include <algorithm>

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

}  // namespace

std::shared_ptr<const Policy> Policy::Parse(const uint8_t* bytes, size_t length, const Policy* previous) {
  Reader in(bytes, length);
  auto policy = std::make_shared<Policy>();
  const bool sound = policy->entries_.Read(in, previous ? &previous->entries_ : nullptr) &&
                     policy->exits_.Read(in, previous ? &previous->exits_ : nullptr);
  return sound && in.left() == 0 ? policy : nullptr;
}

bool Policy::Side::Read(Reader& in, const Side* previous) {
  fallback = in.U32();
  for (uint32_t count = in.U32(); count > 0; --count) {
    const uint8_t family = in.U8(), source = in.U8(), dest = in.U8(), shared = in.U8();
    const uint32_t number = in.U32();
    if (!in.ok() || (family != 4 && family != 6) || shared > 1) return false;
    const size_t address = family == 4 ? 4 : 16;
    for (const uint8_t prefix : {source, dest})
      if (prefix != kAnyAddress && prefix > address * 8) return false;
    const size_t key = (source == kAnyAddress ? 0 : address) + (dest == kAnyAddress ? 0 : address);
    if (shared && (previous == nullptr || number >= previous->blocks.size())) return false;
    const Block* block = blocks.emplace_back(shared ? previous->blocks[number] : ReadBlock(in, key, number)).get();
    if (block == nullptr || block->key != key) return false;
    if (classes.empty() || classes.back().family != family || classes.back().source != source || classes.back().dest != dest)
      classes.push_back({family, source, dest, {}});
    if (!block->services.empty()) classes.back().blocks.push_back(block);
  }
  return in.ok();
}

std::shared_ptr<const Policy::Block> Policy::ReadBlock(Reader& in, size_t key, uint32_t routes) {
  if (key == 0 || routes > in.left() / (key + 4)) return nullptr;
  auto block = std::make_shared<Block>(Block{key, std::vector<uint8_t>(routes * key), std::vector<uint32_t>(routes)});
  for (uint32_t r = 0; r < routes; ++r) {
    uint8_t* at = block->keys.data() + r * key;
    in.Copy(at, key);
    block->services[r] = in.U32();
    if (r > 0 && memcmp(at - key, at, key) > 0) return nullptr;
  }
  return block;
}

uint32_t Policy::Side::Find(const uint8_t* source, const uint8_t* dest, size_t address_length) const {
  for (const Class& one : classes) {
    if ((one.family == 4 ? 4u : 16u) != address_length) continue;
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
    const auto found = std::partition_point(one.blocks.begin(), one.blocks.end(), [&](const Block* block) {
      return memcmp(block->keys.data() + block->keys.size() - block->key, wanted, block->key) < 0;
    });
    if (found == one.blocks.end()) continue;
    const Block& block = **found;
    size_t low = 0, high = block.services.size() - 1;
    while (low < high) {
      const size_t middle = (low + high) / 2;
      if (memcmp(block.keys.data() + middle * block.key, wanted, block.key) < 0) {
        low = middle + 1;
      } else {
        high = middle;
      }
    }
    if (memcmp(block.keys.data() + low * block.key, wanted, block.key) == 0)
      return block.services[low];
  }
  return fallback;
}

uint32_t Policy::Outbound(const Packet& packet) const {
  const uint32_t service = entries_.Find(packet.source, packet.dest, packet.address_length);
  return service != kNoService ? service : exits_.Find(packet.dest, packet.source, packet.address_length);
}

uint32_t Policy::Inbound(const Packet& packet) const {
  const uint32_t service = exits_.Find(packet.source, packet.dest, packet.address_length);
  return service != kNoService ? service : entries_.Find(packet.dest, packet.source, packet.address_length);
}

bool Policy::MayArrive(const Packet& packet, const uint8_t* bytes, size_t length) const {
  if (Inbound(packet) != kNoService) return true;
  // Any router on the way may say that a packet did not get through; what it quotes has to be one of ours.
  const size_t quoted = QuotedOffset(packet, bytes, length);
  Packet ours;
  return quoted != 0 && ParseQuoted(bytes + quoted, length - quoted, &ours) && ours.version == packet.version &&
         Outbound(ours) != kNoService;
}

}  // namespace arctic::tunnel
