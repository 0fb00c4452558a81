#include "syn_packet.h"

#include <netinet/in.h>
#include <string.h>

namespace arctic::relay {
namespace {

constexpr size_t kIpv4Header = 20, kIpv6Header = 40, kTcpHeader = 20;
constexpr uint8_t kSynFlag = 0x02, kHopLimit = 64;
// Some firewalls drop a SYN without a plausible MSS.
constexpr uint8_t kMssOption[] = {2, 4, 1220 >> 8, 1220 & 0xff};

}  // namespace

uint16_t InternetChecksum(const uint8_t* bytes, size_t length, uint32_t sum) {
  for (size_t at = 0; at < length; at += 1) sum += static_cast<uint32_t>(bytes[at]) << (at % 2 == 0 ? 8 : 0);
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >> 16);
  return static_cast<uint16_t>(~sum);
}

size_t FinishSyn(uint8_t* packet, size_t length) {
  if (length == 0) return 0;
  const bool six = packet[0] >> 4 == 6;
  const size_t header = six ? kIpv6Header : (packet[0] & 15) * 4u;
  if (header < kIpv4Header || length < header + kTcpHeader) return 0;
  uint8_t* tcp = packet + header;
  const size_t segment = (tcp[12] >> 4) * 4u;
  if (segment < kTcpHeader || length < header + segment) return 0;
  Store16(packet + (six ? 4 : 2), static_cast<uint16_t>(six ? segment : header + segment));
  if (!six) {
    Store16(packet + 10, 0);
    Store16(packet + 10, InternetChecksum(packet, header));
  }
  const auto addresses = static_cast<uint16_t>(~InternetChecksum(packet + (six ? 8 : 12), six ? 32 : 8));
  Store16(tcp + 16, 0);
  Store16(tcp + 16, InternetChecksum(tcp, segment, static_cast<uint32_t>(addresses + IPPROTO_TCP + segment)));
  return header + segment;
}

size_t WriteTrial(const Open& open, uint32_t serial, uint8_t* packet) {
  const size_t width = open.destination.width;
  const bool six = width == 16;
  memset(packet, 0, kMaxSynHeaders);
  Store16(packet, static_cast<uint16_t>(six ? 0x6000 | open.way.dscp << 6 : 0x4500 | open.way.dscp << 2));
  packet[six ? 6 : 9] = IPPROTO_TCP;
  packet[six ? 7 : 8] = kHopLimit;
  memcpy(packet + (six ? 8 : 12), open.source.bytes, width);
  memcpy(packet + (six ? 24 : 16), open.destination.bytes, width);
  uint8_t* tcp = packet + (six ? kIpv6Header : kIpv4Header);
  Store16(tcp, open.source_port);
  Store16(tcp + 2, open.destination_port);
  Store32(tcp + 4, kTrialSequence);
  Store32(tcp + 8, serial);
  tcp[12] = (kTcpHeader + sizeof kMssOption) / 4 << 4;
  tcp[13] = kSynFlag;
  Store16(tcp + 14, 0xffff);
  memcpy(tcp + kTcpHeader, kMssOption, sizeof kMssOption);
  return FinishSyn(packet, kMaxSynHeaders);
}

}  // namespace arctic::relay
