// Joins two services at a hub. The exit dials the entry's listener over loopback, so each half is an ordinary flow that can
// resume, move and be handed over. The entry's first two bytes on that connection are the outcome of the far exit's dial: an
// errno, or 0xff and the notes of its OPENED.
#pragma once

#include <atomic>
#include <mutex>
#include <optional>
#include <unordered_map>

#include "../wire/frames.h"

namespace arctic::relay {

// A flow that has passed so many hubs is in a loop. MOST_HUBS of src/vocabulary/net/hubs.ts.
constexpr uint8_t kMostHubs = 4;

// All threads share it.
class Junction {
 public:
  struct Onward {
    // Of the hub's own service.
    uint32_t mark;
    Open open;
  };

  void SetListener(uint16_t port) { listener_ = port; }
  // A connecting socket and its port, or -errno.
  int Dial(Onward onward, uint32_t own_mark, uint16_t* port);
  // The flow for which the connection between these ends was dialed.
  std::optional<Onward> Take(const Open& ends);
  // Call before the dialed socket is closed, because another program may get its port.
  void Forget(uint16_t port);

  static void Report(int fd, int error);
  static void ReportOpened(int fd, int notes);
  // The errno or 0, and nothing while the outcome has not come.
  static std::optional<int> Outcome(int fd, uint8_t* notes);

 private:
  std::atomic<uint16_t> listener_{0};
  std::mutex mutex_;
  std::unordered_map<uint16_t, Onward> dialed_;
};

}  // namespace arctic::relay
