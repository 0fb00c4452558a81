// The tunnel's threads. They never enter V8.
//
// Each peer has one egress and one ingress thread, which keeps its packets in order. The egress thread reads the peer's TUN device,
// seals and sends. The ingress thread receives on a socket of its own, opens, and writes to the device.
#pragma once

#include <sys/socket.h>

#include <array>
#include <atomic>
#include <deque>
#include <memory>
#include <mutex>
#include <thread>
#include <vector>

#include "../base/short_sleeps.h"
#include "../base/usage.h"
#include "bell.h"
#include "datagram.h"
#include "flows.h"
#include "pacer.h"
#include "ports.h"
#include "readings.h"
#include "sender.h"
#include "table_slot.h"

namespace arctic::tunnel {

class Egress {
 public:
  Egress(bool aegis, Bell* bell) : bell_(*bell), sender_(aegis) {}
  ~Egress();
  void Run();
  Usage& usage() { return sender_.usage; }
  // Its table has only its own peers.
  TableSlot slot;

 private:
  // What is sent between two looks at the device, little enough that small flows hardly wait. A frame of 64 KiB is slightly more
  // than a UDP_SEGMENT send takes: alone it needs two sends, while three frames need four.
  static constexpr int kMostFrames = 128;
  static constexpr size_t kMostBytes = 180 * 1024;
  // What one visit takes when many other peers have something to send, and when none has.
  static constexpr size_t kLeastVisit = 60 * 1024, kMostVisit = 1024 * 1024;

  void Adopt();
  void Send(const PeerEntry& entry, const Signal& signal);
  // Sends what the device has, up to `budget` bytes of it.
  void Visit(const PeerEntry& entry, size_t budget);
  // Reads until nothing is there or `budget` is used up; what may overtake is sent at once. False when nothing more was there.
  bool Fill(const PeerEntry& entry, size_t* budget);
  void Frame(const PeerEntry& entry, uint8_t* frame, size_t length, Label label, uint8_t flags);
  // Stops reading a device that is gone.
  void Abandon(const PeerEntry& entry);
  // The index of the path for a frame of a bulk flow.
  uint8_t Place(const PeerEntry& entry, uint32_t flow, size_t length);
  void Enqueue(const PeerEntry& entry, Limit& limit, const Segmenter& segments, Label label);
  // Sends the packets that this thread's limits and lines allow now. Answers the milliseconds until the next one, or -1.
  int Shape();

  Bell& bell_;
  int epoll_ = -1;
  std::shared_ptr<const Table> table_;
  std::vector<std::pair<const PeerEntry*, Limit*>> limited_;
  FrameQueue waiting_;
  ShortSleeps sleeps_;
  Flows flows_;
  // When frames were last read.
  uint64_t filled_ns_ = 0;
  Sender sender_;
  Pacer pacer_{&sender_};
};

class Ingress : private Receiver {
 public:
  Ingress(size_t number, Ports* ports, bool aegis, SocketTotals* totals, std::deque<Egress>* egress, Bell* bell);
  void Run();
  TableSlot slot;
  Usage usage;

 private:
  static constexpr size_t kBatch = 8;
  static constexpr size_t kBuffer = 65536;
  // Messages that wait for those that may overtake them.
  static constexpr size_t kSlots = 32;
  // What is delivered between two looks at the socket. A TCP frame of 64 KiB spans two messages, since UDP_SEGMENT takes less.
  // This is room for all messages of a sender's batch, so that each frame is whole again: one write, one acknowledgement.
  static constexpr size_t kMostBytes = 240 * 1024;
  // Overtaking messages taken at a time, so that they cannot keep the others waiting for good.
  static constexpr size_t kMostOvertaking = 16;

  struct Message : UdpArrival {
    // Null for the tunnel's port.
    std::shared_ptr<Socket> fresh{};
  };

  // Takes what the socket has while there is room, and delivers what may overtake. Null: the socket of the tunnel's port.
  void Receive(const std::shared_ptr<Socket>& fresh);
  // Delivers at once, because the sender has put the datagrams in order.
  void ReceiveFrom(Link& link);
  // Delivers of what waits.
  void Work();
  // Delivers the datagrams of one kind; answers how many are of the other.
  size_t Datagrams(size_t slot, bool overtaking);
  void Datagram(uint8_t* bytes, size_t length, const Message& arrival);
  void Unpack(const PeerEntry& entry, uint8_t* text, size_t length, uint8_t tos);
  void OnProbe(const PeerEntry& entry, const DatagramHeader& header, const Message& arrival, const uint8_t* text, size_t length,
               Inbound* inbound);
  void OnAnswer(const PeerEntry& entry, const DatagramHeader& header, const Message& arrival, const uint8_t* text, size_t length);
  // Whether it is a datagram of ours under a receiver index we gave; counted when not.
  bool Known(const uint8_t* bytes, size_t length, DatagramHeader* header);
  // Whether it is worth a look at its tag: known, and no replay. Counted when not.
  bool MayOpen(const uint8_t* bytes, size_t length);
  bool MayDeliver(const Packet& packet, const uint8_t* bytes, size_t length) override;
  bool TakesUdpFrames() const override { return entry_->udp_frames; }
  void Deliver(const Packet& first, const iovec* parts, int count, size_t packets, size_t bytes) override;

  // The repair (ingress_repair.cc). A null entry drops the loads.
  void Decode(const PeerEntry& entry, const std::shared_ptr<ReceiveKey>& key, const RepairDecoder::Arrival& arrival);
  void DeliverReady(const PeerEntry* entry, size_t from);
  // Gives up the groups whose parity is overdue. Answers the milliseconds until the next one, or -1.
  int ExpireGroups();
  // `sent`: the probe's count of loads.
  static LossReport Report(Peer* peer, const DatagramHeader& probe, Inbound* inbound, uint32_t sent);

  struct OpenGroup {
    std::shared_ptr<ReceiveKey> key;
    Inbound* inbound;
    std::shared_ptr<Peer> peer;
  };
  std::vector<OpenGroup> open_;
  // The decoders' output, which lasts until the unpacker has been flushed.
  RepairDecoder::Ready ready_;

  ShortSleeps sleeps_;
  const size_t number_;
  Ports& ports_;
  bool aegis_;
  SocketTotals* totals_;
  std::deque<Egress>& egress_;
  Bell& bell_;
  std::shared_ptr<const Table> table_;
  const PeerEntry* entry_ = nullptr;
  // Of the frame that the unpacker collects.
  Use use_;
  Unpacker unpacker_{this};
  std::vector<uint8_t> buffers_, link_buffer_;
  std::array<Message, kSlots> messages_{};
  // The slots that are free, and those that wait in the order of their arrival.
  std::vector<size_t> free_;
  std::deque<size_t> waiting_;
};

// Where a probe goes: by the ends that its path follows, to the configured endpoint, there from a fresh port, or over UDP beside a link.
enum class Target : uint8_t { kCurrent, kConfigured, kFresh, kUdp };

// All threads over one bound UDP socket, of which it holds its own descriptor.
class Loop {
 public:
  // 0 or -errno. `aegis`: offer AEGIS-128L where the processor has it, and take it up. `threads`: for each direction, from 1.
  int Start(int socket, bool aegis, size_t threads, std::shared_ptr<line::Atlas> atlas);
  void Stop();
  ~Loop() { Stop(); }

  int Apply(const uint8_t* bytes, size_t length);
  bool SetPolicy(uint32_t id, const uint8_t* bytes, size_t length) { return builder_.SetPolicy(id, bytes, length); }
  void DropPolicy(uint32_t id) { builder_.DropPolicy(id); }
  void Name(uint32_t peer, std::string name) { builder_.Name(peer, std::move(name)); }
  // False when the peer is not known.
  bool NoteRequest(uint32_t peer, const Askers::Ends& request);
  // Sends a probe (see Signal). False when the peer or the path is not known, or no fresh port can be opened.
  bool Probe(uint32_t peer, PathNumber path, uint16_t size, uint64_t ticket, Target target);
  // Sends the smallest probe to an address at which the peer may be. Path 0 follows the answer. False when the peer is not known.
  bool Knock(uint32_t peer, const sockaddr_in6& to);
  // Gives a path a link, of which it owns `fd`; -1 closes its link. False when the peer or the path is not known.
  bool Attach(uint32_t peer, PathNumber path, int fd, bool is_dialer);
  // The counters that have changed since the last call, as JSON.
  std::string Read() { return readings_.Take(totals_, builder_.known()); }
  // The payload since the last call, as JSON.
  std::string TakeUsage();
  Bell& bell() { return bell_; }

 private:
  void Publish(const std::shared_ptr<const Table>& table);

  std::unique_ptr<Ports> ports_;
  bool running_ = false;
  SocketTotals totals_;
  Readings readings_;
  Bell bell_;
  TableBuilder builder_;
  std::deque<Egress> egress_;
  std::deque<Ingress> ingress_;
  // The last table of each egress thread.
  std::vector<std::shared_ptr<const Table>> parts_;
  std::vector<std::thread> threads_;
};

// Readies a TUN descriptor opened with IFF_VNET_HDR: header length, checksum and segmentation offloads. 1 with UDP segmentation,
// 0 without, or -errno.
int PrepareTun(int fd);

}  // namespace arctic::tunnel
