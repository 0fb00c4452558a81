#include "frames.h"

#include <arpa/inet.h>
#include <string.h>

namespace arctic::relay {
namespace {

struct Range {
  uint32_t least, most;
};

// Indexed by type.
constexpr Range kLengths[] = {
    {1, 0},                                  // 0 is no type
    {1, kMaxPayload},                        // DATA
    {kOpenFixed + 4 + 4 + 1, kMaxOpen},      // OPEN
    {kFlowLength, kFlowLength + 1},          // OPENED
    {kResetLength, kResetLength},            // RESET
    {kFlowLength, kFlowLength},              // FINISH
    {8, 8},                                  // PING
    {8, 8},                                  // PONG
    {0, kMaxPayload},                        // PAD
    {0, 0},                                  // REKEY
    {32, 32},                                // CONFIRM
    {kAckLength, kAckLength},                // ACK
    {kResumeLength, kResumeLength},          // RESUME
    {kMissingLength, kMissingLength},        // MISSING
    {kLostLength, kLostLength},              // LOST
    {0, 0},                                  // BYE
    {kLineLength, kLineLength},              // LINE
    {32, 32},                                // CALLS
    {32, 32},                                // TURN
    {kCallLength, kCallLength},              // CALL
    {32, 32},                                // TUNNEL
};

static_assert(WholeSegments(1448) == 45 * 1448 - 20 && WholeSegments(1460) == 44 * 1460 - 20, "a path of 1,500 bytes");
static_assert(WholeSegments(8948) == 7 * 8948 - 20, "a path of 9,000 bytes");
static_assert(WholeSegments(65483) == 65483 - 20 && WholeSegments(1 << 20) == kMaxPayload, "segments larger than a large packet");
static_assert(WholeSegments(1) <= kMaxPayload && WholeSegments(0) <= kMaxPayload, "no segment at all");

// connect(2) would turn ::ffff:a.b.c.d into IPv4 and so pass a check that was made for IPv6.
bool IsMapped(const Address& address) {
  static constexpr uint8_t kMapped[12] = {0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff};
  return address.width == 16 && memcmp(address.bytes, kMapped, sizeof kMapped) == 0;
}

}  // namespace

bool DecodeHeader(const uint8_t* bytes, Header* header) {
  const uint8_t type = bytes[0];
  const uint32_t length = Load32(bytes) & 0xffffff;
  if (type == 0 || type > static_cast<uint8_t>(FrameType::kTunnel)) return false;
  if (length < kLengths[type].least || length > kLengths[type].most) return false;
  header->type = static_cast<FrameType>(type);
  header->length = length;
  return true;
}

void EncodeHeader(FrameType type, uint32_t length, uint8_t* bytes) {
  Store32(bytes, length);
  bytes[0] = static_cast<uint8_t>(type);
}

line::View DecodeLine(const uint8_t* payload) {
  const auto ppm = [](const uint8_t* at) { return std::min<uint32_t>(Load32(at), 1'000'000); };
  return {Load64(payload), Load32(payload + 8), Load32(payload + 12), ppm(payload + 16), ppm(payload + 20), payload[24]};
}

void EncodeLine(const line::View& view, uint8_t* payload) {
  Store64(payload, view.bytes_per_second);
  Store32(payload + 8, view.base_rtt_us);
  Store32(payload + 12, view.queue_us);
  Store32(payload + 16, view.own_loss_ppm);
  Store32(payload + 20, view.congestion_loss_ppm);
  payload[24] = view.flags;
}

bool IsServiceId(std::string_view text) {
  if (text.empty() || text.size() > kMaxServiceId) return false;
  for (const char c : text) {
    if (c < 0x21 || c > 0x7e) return false;
  }
  return true;
}

bool Open::IsLineTest() const {
  return destination_port == 0 && source_port == 0 && destination.width == 4 && Load32(destination.bytes) == 0 && Load32(source.bytes) == 0;
}

bool DecodeOpen(const uint8_t* payload, size_t length, Open* open) {
  if (length < kOpenFixed) return false;
  const uint8_t family = payload[4];
  if ((family != 4 && family != 6) || payload[5] > 7) return false;
  const size_t width = family == 4 ? 4 : 16;
  const size_t id_length = payload[10];
  const bool resumable = (payload[5] & 1) != 0, has_way = (payload[5] & 2) != 0;
  const size_t way_at = kOpenFixed + 2 * width + id_length;
  if (length != way_at + (has_way ? kWayLength : 0) + (resumable ? sizeof open->id : 0)) return false;
  open->way = has_way ? Way{payload[way_at], payload[way_at + 1], payload[way_at + 2]} : Way{};
  if (has_way && (open->way.empty() || open->way.dscp > 63)) return false;
  open->id = resumable ? Load64(payload + length - sizeof open->id) : 0;
  if (resumable && open->id == 0) return false;
  open->may_spill = (payload[5] & 4) != 0;
  open->flow = Load32(payload);
  open->destination_port = Load16(payload + 6);
  open->source_port = Load16(payload + 8);
  open->destination.width = open->source.width = static_cast<uint8_t>(width);
  memcpy(open->destination.bytes, payload + kOpenFixed, width);
  memcpy(open->source.bytes, payload + kOpenFixed + width, width);
  if (IsMapped(open->destination) || IsMapped(open->source)) return false;
  open->service.assign(reinterpret_cast<const char*>(payload) + kOpenFixed + 2 * width, id_length);
  return IsServiceId(open->service);
}

size_t EncodeOpen(const Open& open, uint8_t* payload) {
  const size_t width = open.destination.width;
  if (open.source.width != width || !IsServiceId(open.service)) return 0;
  Store32(payload, open.flow);
  payload[4] = width == 4 ? 4 : 6;
  payload[5] = (open.id == 0 ? 0 : 1) | (open.way.empty() ? 0 : 2) | (open.may_spill ? 4 : 0);
  Store16(payload + 6, open.destination_port);
  Store16(payload + 8, open.source_port);
  payload[10] = static_cast<uint8_t>(open.service.size());
  memcpy(payload + kOpenFixed, open.destination.bytes, width);
  memcpy(payload + kOpenFixed + width, open.source.bytes, width);
  memcpy(payload + kOpenFixed + 2 * width, open.service.data(), open.service.size());
  size_t length = kOpenFixed + 2 * width + open.service.size();
  if (!open.way.empty()) {
    for (const uint8_t field : {open.way.hubs, open.way.dscp, open.way.ttl}) payload[length++] = field;
  }
  if (open.id == 0) return length;
  Store64(payload + length, open.id);
  return length + sizeof open.id;
}

bool DecodeAck(const uint8_t* payload, Ack* ack) {
  *ack = {Load32(payload), Load64(payload + 4), payload[12] == 1};
  return payload[12] <= 1;
}

void EncodeAck(const Ack& ack, uint8_t* payload) {
  Store32(payload, ack.flow);
  Store64(payload + 4, ack.offset);
  payload[12] = ack.fragile ? 1 : 0;
}

Resume DecodeResume(const uint8_t* payload) {
  Resume resume{Load32(payload), Load64(payload + 4), Load32(payload + 12), Load64(payload + 16)};
  memcpy(resume.opened_under.data(), payload + 24, resume.opened_under.size());
  return resume;
}

void EncodeResume(const Resume& resume, uint8_t* payload) {
  Store32(payload, resume.flow);
  Store64(payload + 4, resume.id);
  Store32(payload + 12, resume.attempt);
  Store64(payload + 16, resume.offset);
  memcpy(payload + 24, resume.opened_under.data(), resume.opened_under.size());
}

Missing DecodeMissing(const uint8_t* payload) { return {Load64(payload), Load32(payload + 8)}; }

void EncodeMissing(const Missing& missing, uint8_t* payload) {
  Store64(payload, missing.id);
  Store32(payload + 8, missing.attempt);
}

std::string AddressText(const Address& address) {
  char text[INET6_ADDRSTRLEN] = "";
  inet_ntop(address.width == 4 ? AF_INET : AF_INET6, address.bytes, text, sizeof text);
  return text;
}

}  // namespace arctic::relay
