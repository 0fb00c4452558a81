// One egress thread's way out: packs packets into datagrams, seals them and sends them on a path.
#pragma once

#include <array>
#include <functional>
#include <optional>

#include "../base/usage.h"
#include "datagram.h"
#include "table.h"

namespace arctic::tunnel {

class Sender {
 public:
  explicit Sender(bool aegis) : aegis_(aegis) {}

  // Sets the path and the flags of the next packets. Waiting packets with others leave first. Flush before the table changes.
  void Aim(const PeerEntry& entry, Path& path, uint8_t flags) {
    if (!packer_.datagrams().empty()) {
      if (path_ == &path && flags_ == flags) return;
      Flush();
    }
    entry_ = &entry;
    path_ = &path;
    flags_ = flags;
    protects_ = (flags & (kProbe | kAnswer)) == 0 && path.repair.is_on.load(std::memory_order_relaxed);
    packer_.Start(entry.most_text);
  }
  // A packet counts for its service here, so one that a shaper drops does not.
  void Append(const Segmenter& segments, const uint8_t* whole, const Label& label);
  void Append(const Shaper::Queued& packet);
  // `to`: instead of the endpoint that the path follows.
  void Flush(const Ends* to = nullptr);
  void Send(const PeerEntry& entry, Path& path, const Signal& signal);
  // Appends a load that the peer drops, for a line test. Only a peer that repairs gets it.
  void SendFiller(const PeerEntry& entry, Path& path, size_t length);
  // Turns the path's repair on or off, and sends the parity that is due. Answers the time of the next, in microseconds.
  int64_t TendRepair(const PeerEntry& entry, Path& path, const std::optional<Protection>& protection);

  Usage usage;

 private:
  // Room for a packet in the next datagrams; null, and counted as dropped, when it fits none.
  uint8_t* Room(size_t length, uint8_t flags, uint8_t tos, const Label& label);
  // Gives the place of the packer's datagram with this number, counter and text. None: the datagrams are not sent.
  using Placer = std::function<std::optional<GroupPlace>(size_t, uint64_t, const uint8_t*)>;
  // Seals and sends the packer's datagrams, and empties it. Without a placer they are in no group.
  void Transmit(const Ends& ends, bool are_loads, const Placer& placer);
  void FlushProtected(const Ends& ends);
  // Closes the path's group.
  void SendParity(const Ends& ends);
  void NoteUsage(Use use, const uint8_t* packet, size_t length);
  // These answer how many datagrams the socket has refused.
  size_t SendRuns(int socket, const Ends& ends);
  size_t SendSingly(int socket, UdpPath ends, size_t first, size_t count);

  const bool aegis_;
  const PeerEntry* entry_ = nullptr;
  Path* path_ = nullptr;
  uint8_t flags_ = 0;
  // The datagrams in `packer_` get parity; and the label of the last packet in each.
  bool protects_ = false;
  std::array<Label, RepairEncoder::kMaxBatch> labels_{};
  // The errno of the last datagram that a socket has refused.
  int error_ = 0;
  Packer packer_;
  // Takes the place of `packer_` for parity that precedes its loads.
  std::optional<Packer> spare_;
  // The packets in `packer_`. They are added to the totals once a send.
  size_t packets_ = 0, bytes_ = 0;
};

}  // namespace arctic::tunnel
