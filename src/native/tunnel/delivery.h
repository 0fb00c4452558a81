// Writes received frames to TUN devices. The kernel routes and filters a packet inside that write, which makes it the largest
// cost of receiving.
#pragma once

#include <sys/uio.h>

#include <condition_variable>
#include <memory>
#include <mutex>
#include <vector>

#include "table.h"

namespace arctic::tunnel {

// A frame's sender, and the packets that the frame stands for in the sender's totals.
struct Arrival {
  const PeerEntry* from;
  size_t packets, bytes;
};

// Writes one frame and counts it.
void WriteFrame(const Arrival& arrival, const iovec* parts, int count);

// A thread that writes frames for the ingress thread, in the order in which they were pushed.
class Delivery {
 public:
  // Returns after Stop, once all frames are written.
  void Run();
  void Stop();

  // Copies a frame whose sender is in `table`. Waits while the queue is full, so that overload drops datagrams at the socket,
  // before they cost anything.
  void Push(const std::shared_ptr<const Table>& table, const Arrival& arrival, const iovec* parts, int count);
  // Wakes the thread if frames were pushed since the last call.
  void Wake();
  // All frames are written.
  bool Idle();

 private:
  // A few milliseconds of work.
  static constexpr size_t kMostBytes = 1024 * 1024, kMostFrames = 1024;

  struct Batch {
    struct Frame {
      Arrival arrival;
      size_t offset, length;
    };
    std::vector<Frame> frames;
    std::vector<uint8_t> bytes;
    // They keep the senders alive.
    std::vector<std::shared_ptr<const Table>> tables;
  };

  std::mutex mutex_;
  std::condition_variable filled_, emptied_;
  Batch queued_;
  bool writing_ = false, stopped_ = false;
  // Only the ingress thread uses it.
  bool pushed_ = false;
};

}  // namespace arctic::tunnel
