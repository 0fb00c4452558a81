// The carrier's frames (ops/docs/carrier-format.md). Pure.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "../../base/byte_order.h"
#include "../../crypto/aead.h"
#include "../../line/feedback.h"

namespace arctic::relay {

enum class FrameType : uint8_t {
  kData = 1,
  kOpen = 2,
  kOpened = 3,
  kReset = 4,
  kFinish = 5,
  kPing = 6,
  kPong = 7,
  kPad = 8,
  kRekey = 9,
  kConfirm = 10,
  // Only between agents that resume flows.
  kAck = 11,
  kResume = 12,
  kMissing = 13,
  kLost = 14,
  kBye = 15,
  kLine = 16,
  // Each of these two takes the place of the dialer's CONFIRM.
  kCalls = 17,
  kTurn = 18,
  kCall = 19,
  // It takes the place of the dialer's CONFIRM too, and is the last frame.
  kTunnel = 20,
};

constexpr size_t kHeaderLength = 4;
constexpr size_t kMaxPayload = 65536;
constexpr size_t kMaxFrame = kHeaderLength + kMaxPayload + kTagLength;
constexpr size_t kMaxServiceId = 64;
constexpr size_t kOpenFixed = 11, kWayLength = 3;
constexpr size_t kMaxOpen = kOpenFixed + 16 + 16 + kMaxServiceId + kWayLength + sizeof(uint64_t);
constexpr size_t kResetLength = 6;
constexpr size_t kFlowLength = 4;
// The notes of OPENED: a relay on the way is nearly full, and a firewall on the way decides for each client.
constexpr uint8_t kNoteCrowded = 1, kNoteFiltered = 2, kAllNotes = 3;
constexpr size_t kAckLength = 13, kResumeLength = 40, kMissingLength = 12, kLostLength = 8, kLineLength = 25, kCallLength = 10;

// What Linux sends at once: 64 KiB without MAX_TCP_HEADER, which is at most 320, and one byte (net/core/sock.c, sk_setup_caps).
constexpr size_t kLargePacket = 65536 - 320 - 1;
// Of a packet of 1,500 bytes over IPv4 with timestamps: taken for a link whose own is not known yet.
constexpr size_t kOrdinarySegment = 1448;

// The longest payload whose frame leaves as one packet of whole segments of `mss` bytes (net/ipv4/tcp.c, tcp_xmit_size_goal). A
// full frame leaves as that and a small packet behind it, which costs every host on the way as much as a large one.
constexpr size_t WholeSegments(size_t mss) {
  const size_t segment = std::max<size_t>(mss, 1);
  const size_t frame = std::max<size_t>(kLargePacket / segment, 1) * segment;
  return std::clamp<size_t>(frame, kHeaderLength + 1 + kTagLength, kMaxFrame) - kHeaderLength - kTagLength;
}

struct Header {
  FrameType type = FrameType::kData;
  uint32_t length = 0;
};

struct Address {
  // 4 or 16.
  uint8_t width = 4;
  uint8_t bytes[16] = {};
};

// How a connection has come to the entry. Only agents that resume flows know these fields.
struct Way {
  uint8_t hubs = 0, dscp = 0;
  // Of a SYN that may be the exit's own; 0 for any other.
  uint8_t ttl = 0;

  bool empty() const { return hubs == 0 && dscp == 0 && ttl == 0; }
};

struct Open {
  uint32_t flow = 0;
  std::string service;
  Address destination, source;
  uint16_t destination_port = 0, source_port = 0;
  // Names a resumable flow between its two agents. 0 for any other flow.
  uint64_t id = 0;
  Way way;
  // The client's SYN still waits, so the tunnel can carry the connection instead.
  bool may_spill = false;

  // A flow between the two agents themselves (src/line-test). It has neither client nor destination, and nothing is dialed.
  bool IsLineTest() const;
};

// Offsets count the bytes of a direction, and its FINISH as one more.
struct Ack {
  uint32_t flow = 0;
  uint64_t offset = 0;
  // The sender of the frame could not resume its own direction now.
  bool fragile = false;
};
struct Resume {
  uint32_t flow = 0;
  uint64_t id = 0;
  uint32_t attempt = 0;
  uint64_t offset = 0;
  // The id of the session under which its OPEN was sent.
  std::array<uint8_t, 16> opened_under{};
};
struct Missing {
  uint64_t id = 0;
  uint32_t attempt = 0;
};

// From the entry: the links that it wants, and the token of a KCP knock or 0. From the exit: the links that it refuses.
struct Call {
  uint16_t links = 0;
  uint64_t token = 0;
};

inline bool IsConfirmation(FrameType type) {
  return type == FrameType::kConfirm || type == FrameType::kCalls || type == FrameType::kTurn || type == FrameType::kTunnel;
}

// False for an unknown type or a length the type does not allow; known before any payload is awaited.
bool DecodeHeader(const uint8_t* bytes, Header* header);
void EncodeHeader(FrameType type, uint32_t length, uint8_t* bytes);

// False for anything EncodeOpen would not have written.
bool DecodeOpen(const uint8_t* payload, size_t length, Open* open);
// `payload` has room for kMaxOpen; answers the length, 0 when the addresses differ in family or the id is unusable.
size_t EncodeOpen(const Open& open, uint8_t* payload);

// Each payload has the length of its type.
bool DecodeAck(const uint8_t* payload, Ack* ack);
void EncodeAck(const Ack& ack, uint8_t* payload);
Resume DecodeResume(const uint8_t* payload);
void EncodeResume(const Resume& resume, uint8_t* payload);
Missing DecodeMissing(const uint8_t* payload);
void EncodeMissing(const Missing& missing, uint8_t* payload);
line::View DecodeLine(const uint8_t* payload);
void EncodeLine(const line::View& view, uint8_t* payload);

bool IsServiceId(std::string_view text);
std::string AddressText(const Address& address);
inline std::string DestinationText(const Open& open) {
  return AddressText(open.destination) + " port " + std::to_string(open.destination_port);
}

}  // namespace arctic::relay
