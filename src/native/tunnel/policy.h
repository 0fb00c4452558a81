// Which packets a peer's services cover, from the routes; immutable once built.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "../base/route_choice.h"
#include "packet.h"
#include "../base/reader.h"

namespace arctic::tunnel {

// No service covers the packet.
constexpr uint32_t kNoService = 0xffffffff;
// The service of a packet. `answer`: the packet goes from the server to the client.
struct Use {
  uint32_t service = kNoService;
  bool answer = false;
  // As the route saw them. The port is the server's, or 0 if the packet shows none.
  uint8_t protocol = 0;
  uint16_t port = 0;
};
// The id of the policy whose blocks other policies refer to. No peer has it.
constexpr uint32_t kCommonPolicy = 0;
// Longest prefix "does not look at this side".
constexpr uint8_t kAnyAddress = 0xff;

// Encoding (integers little-endian), for each side, entries then exits:
//   u32 service that takes whatever no route names, or kNoService
//   u32 number of blocks, in order of evaluation; each
//     u8 family (4, 6), u8 source length, u8 destination length (kAnyAddress: not looked at), then either
//       u8 0, u32 number of routes; each source and destination address (4 or 16 bytes, absent when not looked at), u32 service
//       u8 1, u32 index of a block in the same side of the previous policy, which both then share
//       u8 2, like 0, and each route ends with its choice (route_choice.h)
//       u8 3, u32 index of a block among the exits of the common policy, u32 number of its blocks from there on, u32 service of all
//             their routes, u32 number of exceptions; each the addresses of a route that does not count, in ascending order
// An entry of kind 3 is a class of its own, and has no index. Adjacent blocks of another kind with the same family and lengths are one
// class, in ascending order. Of equal addresses the first route that takes the packet counts.
class Policy {
 public:
  // Null when the bytes are not a policy.
  static std::shared_ptr<const Policy> Parse(const uint8_t* bytes, size_t length, const Policy* previous = nullptr,
                                             std::shared_ptr<const Policy> common = nullptr);

  // The service a packet of ours to the peer belongs to.
  Use Outbound(const Packet& packet, const uint8_t* bytes, size_t length) const;
  Use Inbound(const Packet& packet, const uint8_t* bytes, size_t length) const;
  // The same, for a packet that is known to be an answer.
  Use Answer(bool outbound, const Packet& packet, const uint8_t* bytes, size_t length) const;
  bool two_way() const { return !entries_.empty() && !exits_.empty(); }
  // Whether the peer may send this packet: it belongs to a service, or is an ICMP error about a packet of ours that does.
  bool MayArrive(const Packet& packet, const uint8_t* bytes, size_t length) const;

 private:
  struct Block {
    size_t key;                     // Bytes of a key.
    size_t choice_width;            // Bytes of an address, or 0 for plain routes.
    std::vector<uint8_t> keys;      // Sorted.
    std::vector<uint32_t> services;
    std::vector<RouteChoice> choices;  // Empty unless the routes are narrowed.
  };
  struct Class {
    uint8_t family, source, dest;
    bool narrowed;
    std::vector<const Block*> blocks;  // None is empty.
    // Of a class with the blocks of the common policy.
    uint32_t service = kNoService;
    std::vector<uint8_t> except = {};
  };
  // A packet as the routes see it: an answer is turned round.
  struct Question {
    const uint8_t* source;
    const uint8_t* dest;
    size_t address_length;
    uint8_t protocol;
    int32_t port;
  };
  struct Side {
    uint32_t fallback = kNoService;
    std::vector<std::shared_ptr<const Block>> blocks;
    std::vector<Class> classes;
    bool empty() const { return fallback == kNoService && classes.empty(); }
    bool Read(Reader& in, const Side* previous, const Side* common);
    static bool ReadCommon(Reader& in, const Side* common, uint32_t first, size_t key, Class* to);
    uint32_t Find(const Question& question) const;
  };

  static std::shared_ptr<const Block> ReadBlock(Reader& in, size_t key, uint32_t routes, size_t choice_width);
  // The service of a packet that a route of `asked` takes, or that answers one which a route of `answered` takes.
  static Use ServiceOf(const Side& asked, const Side& answered, const Packet& packet, const uint8_t* bytes, size_t length);

  Side entries_;  // This host is the source.
  Side exits_;    // The peer is.
  std::shared_ptr<const Policy> common_;
};

}  // namespace arctic::tunnel
