#include "delivery.h"

#include <errno.h>

#include <utility>

namespace arctic::tunnel {

void WriteFrame(const Arrival& arrival, const iovec* parts, int count) {
  Totals& totals = arrival.from->peer->totals;
  ssize_t written;
  do {
    written = writev(arrival.from->tun->writer(), parts, count);
  } while (written < 0 && errno == EINTR);
  if (written < 0) return Add(totals.undelivered, arrival.packets);
  Add(totals.received_packets, arrival.packets);
  Add(totals.received_bytes, arrival.bytes);
}

void Delivery::Run() {
  for (Batch batch;;) {
    {
      std::unique_lock<std::mutex> lock(mutex_);
      writing_ = false;
      filled_.wait(lock, [this] { return stopped_ || !queued_.frames.empty(); });
      if (queued_.frames.empty()) return;
      writing_ = true;
      std::swap(batch, queued_);
    }
    emptied_.notify_one();
    for (const Batch::Frame& frame : batch.frames) {
      const iovec whole{batch.bytes.data() + frame.offset, frame.length};
      WriteFrame(frame.arrival, &whole, 1);
    }
    batch.frames.clear();
    batch.bytes.clear();
    batch.tables.clear();
  }
}

void Delivery::Stop() {
  std::lock_guard<std::mutex> guard(mutex_);
  stopped_ = true;
  filled_.notify_one();
}

void Delivery::Push(const std::shared_ptr<const Table>& table, const Arrival& arrival, const iovec* parts, int count) {
  std::unique_lock<std::mutex> lock(mutex_);
  while (queued_.bytes.size() >= kMostBytes || queued_.frames.size() >= kMostFrames) {
    filled_.notify_one();
    emptied_.wait(lock);
  }
  if (queued_.tables.empty() || queued_.tables.back() != table) queued_.tables.push_back(table);
  const size_t offset = queued_.bytes.size();
  for (int i = 0; i < count; ++i) {
    const auto* part = static_cast<const uint8_t*>(parts[i].iov_base);
    queued_.bytes.insert(queued_.bytes.end(), part, part + parts[i].iov_len);
  }
  queued_.frames.push_back({arrival, offset, queued_.bytes.size() - offset});
  pushed_ = true;
}

void Delivery::Wake() {
  if (std::exchange(pushed_, false)) filled_.notify_one();
}

bool Delivery::Idle() {
  std::lock_guard<std::mutex> guard(mutex_);
  return !writing_ && queued_.frames.empty();
}

}  // namespace arctic::tunnel
