// Hands the newest table to a thread that looks for it between batches.
#pragma once

#include <atomic>
#include <memory>
#include <mutex>

#include "table.h"

namespace arctic::tunnel {

class TableSlot {
 public:
  TableSlot();
  ~TableSlot();
  TableSlot(const TableSlot&) = delete;
  TableSlot& operator=(const TableSlot&) = delete;

  // Does not wake the thread.
  void Put(std::shared_ptr<const Table> table);
  void Stop();
  void Wake();
  // True when there is another table than `held`, which then is it. The caller's old one may die with this call.
  bool Take(std::shared_ptr<const Table>* held);
  // Lets go of `held` until the next Take, so that a sleeping thread keeps no retired key and no device.
  void Return(std::shared_ptr<const Table>* held);
  // Readable after Wake or Stop.
  int fd() const { return fd_; }
  void Drain();
  bool stopped() const { return stopped_.load(std::memory_order_acquire); }

 private:
  int fd_;
  std::atomic<bool> stopped_{false};
  std::atomic<uint64_t> version_{0};
  uint64_t taken_ = 0;
  std::mutex mutex_;
  std::shared_ptr<const Table> table_;
};

}  // namespace arctic::tunnel
