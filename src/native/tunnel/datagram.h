// The tunnel's datagrams.
//
//    0      1      2        4                 8                          16
//    | type | ver |flags|path| receiver index | counter u64 LE           |   16 bytes, all additional data
//    | AEAD ciphertext: records ...                                      |
//    | tag 16                                                            |
//    record: | length u16 LE | flags u8 | zero u8 | IP packet (length bytes) |
//
// The type names the AEAD. Flags: bit 0, the sender opens AEGIS-128L beside the two that everyone does; bit 1, the packets are of
// flows that send little and may be delivered before what came earlier; bit 3, this is a probe; bit 4, this is the answer to
// one; bit 6, this probe asks for a receipt, or this answer is one. Bits 2, 5 and 7 are always set: without them, 1.11 sends no
// probes, asks for no receipts and repairs no loss. All is authenticated, so nobody on the way can
// take a better choice away. A datagram without records keeps an endpoint alive.
//
// The path is the sender's number of it (path/number.h). Each path has its own counter and replay window, so a fast path cannot
// outrun a slow one. The nonce is the counter with the path in its highest byte.
// A path that the receiver does not list counts for its path 0 (strays.h).
//
// A probe and its answer have no records. Their text is empty, or a ticket (u64 BE) that the answer repeats; zeros pad a probe to the
// size that it tests. A ticket's highest byte is the prober's number of the
// path, because the answer may return on another one.
//
// A receipt's integers are big-endian:
//    | ticket u64 | datagrams received u64 | their bytes u64 | clock at the probe's arrival u32 | time since then u32 |
// The counts are the path's totals under all keys, and the times are microseconds. The plain answer to a ticket
// with bit 49 has this text too, so that a train of probes shows the line's rate in one direction.
//
// The rest serves the repair of loss. A load is a datagram with records.
// - A probe that asks for a receipt has the path's count of sent loads (u32) behind its ticket. The receipt then ends with
//      | loads arrived u32 | loads repaired u32 | datagrams u32 | runs of missing ones u32 | missing u32 |
// - A record with bit 1 in its flags is filler for a line test, and is dropped.
// - Version 2 is a load in a group, and version 3 is parity. Their counter has 40 bits, and three bytes follow it:
//      load:   | index | follows | zero |
//      parity: | index | count   | row  |
//   A group is `count` consecutive counters, and begins `index` before this one. The group's last load of the same flow and DSCP
//   lies `follows` before this one, or that byte is 0. Parity's text is that row of the code in parity/reed_solomon.h over the texts
//   of the group's loads; a datagram of version 1 among them counts as empty. Parity is thus no longer than the longest load.
#pragma once

#include <sys/uio.h>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "../crypto/aead.h"
#include "../path/number.h"
#include "loss_report.h"
#include "packet.h"

namespace arctic::tunnel {

constexpr size_t kHeaderLength = 16;
constexpr size_t kRecordHeader = 4;
constexpr size_t kOverhead = kHeaderLength + kTagLength;
constexpr uint8_t kVersion = 1;
// The transport checksum is open; the receiver's kernel completes it if the packet ever leaves the host.
constexpr uint8_t kRecordNeedsCsum = 1;
constexpr uint8_t kRecordFiller = 2;
constexpr size_t kMaxDatagram = 65507;

constexpr uint8_t kCanAegis = 1;
constexpr uint8_t kOvertakes = 2;
constexpr uint8_t kProbe = 8;
constexpr uint8_t kAnswer = 16;
constexpr uint8_t kReceipt = 64;
constexpr uint8_t kAlwaysSet = 4 | 32 | 128;
constexpr size_t kTicketLength = 8;
constexpr uint64_t kTrain = uint64_t{1} << 49;
// The engine asks for a datagram of filler as for a probe with this ticket.
constexpr uint64_t kFiller = uint64_t{1} << 51;
constexpr size_t kReceiptLength = 32;
constexpr size_t kLoadsLength = 4, kReportLength = 20;

using PathNumber = path::Number;
constexpr size_t kMostPaths = (path::kMostUplinks + 1) * (path::kMostUplinks + 1);
// Below kMostPaths for a valid number.
constexpr size_t IndexOf(PathNumber number) { return (number >> 4) * size_t{path::kMostUplinks + 1} + (number & 15); }
// A counter or a ticket with a path in its highest byte.
constexpr int kPathShift = 56;
constexpr uint64_t OnPath(PathNumber number, uint64_t value) { return uint64_t{number} << kPathShift ^ value; }

// Datagrams, their bytes without IP and UDP, and the loads among them.
struct Count {
  uint64_t datagrams = 0, bytes = 0, loads = 0;
};

struct Receipt {
  uint64_t ticket = 0;
  Count received;
  uint32_t arrived_us = 0, held_us = 0;
  std::optional<LossReport> report{};
};

void WriteReceipt(const Receipt& receipt, uint8_t* to);
// False when the text is too short. Bytes behind a receipt are ignored.
bool ReadReceipt(const uint8_t* text, size_t length, Receipt* receipt);

// A datagram's place in a group with parity.
struct GroupPlace {
  // The version on the wire.
  enum Kind : uint8_t { kNone = kVersion, kLoad, kParity };

  Kind kind = kNone;
  uint8_t index = 0, follows = 0, count = 0, row = 0;
};

struct DatagramHeader {
  Aead aead;
  uint8_t flags;
  uint32_t index;
  uint64_t counter;
  PathNumber path = 0;
  GroupPlace place{};

  CipherNonce nonce() const { return NonceOf(aead, OnPath(path, counter)); }
};

void WriteHeader(const DatagramHeader& header, uint8_t* to);
// False when this is no datagram of ours.
bool ReadHeader(const uint8_t* bytes, size_t length, DatagramHeader* header);
// Whether a datagram says so, before it is known to be genuine: at worst the order of work changes.
inline bool MayOvertake(const uint8_t* bytes, size_t length) {
  return length >= kOverhead && bytes[1] == kVersion && (bytes[2] & kOvertakes) != 0;
}

// The length of a restored text without the zeros that pad it.
size_t LengthOfRecords(const uint8_t* text, size_t length);
// The DSCP that all packets of a load share. Unlike the one in the outer header, no router can have changed it.
uint8_t DscpOfRecords(const uint8_t* text, size_t length);

// Fills datagrams with records, one after the other in one arena, so that a run of equal lengths is one UDP_SEGMENT send.
class Packer {
 public:
  struct Datagram {
    size_t offset;  // Of the header in the arena.
    size_t text;    // Length of the records.
    uint8_t tos;
    uint32_t flow;
  };

  Packer() : arena_(kCapacity) {}
  // Empties the arena. `most_text` is what a datagram's records may amount to; one larger record travels alone.
  void Start(size_t most_text);
  // Where to write a packet of `length` bytes; null when the arena is full. Packets of different `flow`s share no datagram.
  uint8_t* Append(size_t length, uint8_t flags, uint8_t tos, uint32_t flow = 0);
  // A datagram of `text` zeros instead of records. Answers where they are; null when the arena is full.
  uint8_t* AppendBlank(size_t text, uint8_t tos = 0);
  uint8_t* at(size_t offset) { return arena_.data() + offset; }
  const std::vector<Datagram>& datagrams() const { return datagrams_; }

 private:
  // A frame of 64 KiB cut for the smallest MTU of IPv4 hosts, twice.
  static constexpr size_t kCapacity = 256 * 1024;
  bool Open(size_t room, uint8_t tos, uint32_t flow);

  std::vector<uint8_t> arena_;
  std::vector<Datagram> datagrams_;
  size_t most_text_ = 0;
};

// What becomes of the packets of a peer's datagrams.
class Receiver {
 public:
  virtual ~Receiver() = default;
  // Whether the peer may send this packet. The next Deliver is for the last packet that was allowed, and those that joined it.
  virtual bool MayDeliver(const Packet& packet, const uint8_t* bytes, size_t length) = 0;
  // Whether the device takes several UDP packets as one frame (Linux 6.2).
  virtual bool TakesUdpFrames() const { return true; }
  // One write to the TUN device: `parts[0]` is the virtio_net_hdr. `packets` of `bytes` in all are in it, `first` at `parts[1]`.
  virtual void Deliver(const Packet& first, const iovec* parts, int count, size_t packets, size_t bytes) = 0;
};

// Takes the records out of decrypted datagrams and joins those that continue each other to one frame. The peer is authenticated
// and still not believed: every length and offset is checked.
class Unpacker {
 public:
  struct Result {
    uint32_t malformed = 0;
    uint32_t refused = 0;
    uint32_t congested = 0;
  };

  explicit Unpacker(Receiver* receiver) : receiver_(receiver) {}
  // `text` must stay as it is until Flush, and is written to.
  Result Feed(uint8_t* text, size_t length, uint8_t outer_tos);
  void Flush();

 private:
  // More small packets in one write overrun a socket's default receive buffer before its program runs.
  static constexpr size_t kMostDatagramsInFrame = 16;
  static constexpr size_t kMostParts = 64;
  static constexpr size_t kMostFrame = kMaxPacket;

  bool Join(const Packet& packet, uint8_t* bytes, size_t length, size_t headers);
  void Begin(const Packet& packet, uint8_t* bytes, size_t length, size_t headers, bool needs_csum);

  Receiver* receiver_;
  uint8_t* first_ = nullptr;
  Packet packet_{};
  size_t headers_ = 0;      // 0: the frame cannot be continued.
  size_t segment_ = 0;      // Payload of each packet but the last.
  size_t total_ = 0;        // Length of the frame.
  size_t packets_ = 0;
  size_t bytes_ = 0;
  bool closed_ = false;     // The last packet was short or pushed.
  bool needs_csum_ = false;
  VnetHeader vnet_{};
  iovec parts_[kMostParts + 1];
  int count_ = 0;
};

}  // namespace arctic::tunnel
