#include "table_slot.h"

#include <sys/eventfd.h>
#include <unistd.h>

namespace arctic::tunnel {

TableSlot::TableSlot() : fd_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {}
TableSlot::~TableSlot() { close(fd_); }

void TableSlot::Put(std::shared_ptr<const Table> table) {
  std::lock_guard<std::mutex> guard(mutex_);
  table_.swap(table);
  version_.fetch_add(1, std::memory_order_release);
}

void TableSlot::Stop() {
  stopped_.store(true, std::memory_order_release);
  Wake();
}

void TableSlot::Wake() {
  const uint64_t one = 1;
  if (write(fd_, &one, sizeof one) < 0) return;
}

void TableSlot::Drain() {
  uint64_t count;
  if (read(fd_, &count, sizeof count) < 0) return;
}

bool TableSlot::Take(std::shared_ptr<const Table>* held) {
  if (version_.load(std::memory_order_acquire) == taken_) return false;
  std::shared_ptr<const Table> old;
  std::lock_guard<std::mutex> guard(mutex_);
  taken_ = version_.load(std::memory_order_relaxed);
  old = std::move(*held);
  *held = table_;
  return true;
}

void TableSlot::Return(std::shared_ptr<const Table>* held) {
  taken_ = 0;
  held->reset();
}

}  // namespace arctic::tunnel
