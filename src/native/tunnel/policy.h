// Which packets a peer's services cover, from the routes; immutable once built.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "packet.h"
#include "reader.h"

namespace arctic::tunnel {

// No service covers the packet.
constexpr uint32_t kNoService = 0xffffffff;
// Longest prefix "does not look at this side".
constexpr uint8_t kAnyAddress = 0xff;

// Encoding (integers little-endian), for each side, entries then exits:
//   u32 service that takes whatever no route names, or kNoService
//   u32 number of blocks, in order of evaluation; each
//     u8 family (4, 6), u8 source length, u8 destination length (kAnyAddress: not looked at), then either
//       u8 0, u32 number of routes; each source and destination address (4 or 16 bytes, absent when not looked at), u32 service
//       u8 1, u32 index of a block in the same side of the previous policy, which both then share
// Adjacent blocks with the same family and lengths are one class, in ascending order. Of equal addresses the first counts.
class Policy {
 public:
  // Null when the bytes are not a policy.
  static std::shared_ptr<const Policy> Parse(const uint8_t* bytes, size_t length, const Policy* previous = nullptr);

  // The service a packet of ours to the peer belongs to.
  uint32_t Outbound(const Packet& packet) const;
  // Whether the peer may send this packet: it belongs to a service, or is an ICMP error about a packet of ours that does.
  bool MayArrive(const Packet& packet, const uint8_t* bytes, size_t length) const;

 private:
  struct Block {
    size_t key;                     // Bytes of a key.
    std::vector<uint8_t> keys;      // Sorted.
    std::vector<uint32_t> services;
  };
  struct Class {
    uint8_t family, source, dest;
    std::vector<const Block*> blocks;  // None is empty.
  };
  struct Side {
    uint32_t fallback = kNoService;
    std::vector<std::shared_ptr<const Block>> blocks;
    std::vector<Class> classes;
    bool Read(Reader& in, const Side* previous);
    uint32_t Find(const uint8_t* source, const uint8_t* dest, size_t address_length) const;
  };

  static std::shared_ptr<const Block> ReadBlock(Reader& in, size_t key, uint32_t routes);
  uint32_t Inbound(const Packet& packet) const;

  Side entries_;  // This host is the source.
  Side exits_;    // The peer is.
};

}  // namespace arctic::tunnel
