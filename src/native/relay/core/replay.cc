#include "replay.h"

#include <stdlib.h>
#include <string.h>

#include <algorithm>
#include <new>

#include "pages.h"

namespace arctic::relay {
namespace {

constexpr size_t kBlock = 64 * 1024;
// A smaller piece comes from the heap. The least one takes some keystrokes.
constexpr size_t kLeastPiece = 256, kMostPiece = 16 * 1024;
// A flow that holds more than this cannot use the last quarter of the budget. So stalled downloads leave room for logins.
constexpr uint64_t kBulk = 128 * 1024;

}  // namespace

ReplayMemory::~ReplayMemory() {
  for (uint8_t* block : spare_) ReleasePages(block, kBlock);
}

Piece* ReplayMemory::Take(size_t wanted, uint64_t held) {
  // Pieces grow with the replay, so that many small writes make few pieces.
  const uint64_t asked = sizeof(Piece) + std::max<uint64_t>({wanted, held, kLeastPiece});
  const size_t length = asked > kMostPiece ? kBlock : static_cast<size_t>(asked);
  const uint64_t budget = counters_.budget.load(std::memory_order_relaxed);
  void* memory = nullptr;
  if ((counters_.bytes += length) <= (held > kBulk ? budget / 4 * 3 : budget)) {
    if (length == kBlock) {
      const std::lock_guard lock(mutex_);
      if (!spare_.empty()) {
        memory = spare_.back();
        spare_.pop_back();
        unused_ = std::min(unused_, spare_.size());
      }
    }
    if (memory == nullptr) memory = length == kBlock ? AcquirePages(kBlock) : malloc(length);
  }
  if (memory != nullptr) return new (memory) Piece{nullptr, 0, static_cast<uint32_t>(length - sizeof(Piece))};
  counters_.bytes -= length;
  return nullptr;
}

void ReplayMemory::Give(Piece* piece) {
  const size_t length = sizeof(Piece) + piece->capacity;
  counters_.bytes -= length;
  if (length != kBlock) return free(piece);
  const std::lock_guard lock(mutex_);
  spare_.push_back(reinterpret_cast<uint8_t*>(piece));
}

void ReplayMemory::Trim() {
  std::vector<uint8_t*> unused;
  {
    const std::lock_guard lock(mutex_);
    const auto end = spare_.begin() + static_cast<long>(unused_);
    unused.assign(spare_.begin(), end);
    spare_.erase(spare_.begin(), end);
    unused_ = spare_.size();
  }
  for (uint8_t* block : unused) ReleasePages(block, kBlock);
}

void Replay::Append(ReplayMemory* memory, const uint8_t* bytes, size_t length) {
  while (length > 0) {
    if (last_ == nullptr || last_->size == last_->capacity) {
      Piece* piece = memory->Take(length, size());
      if (piece == nullptr) {
        if (first_ == nullptr) return DropBefore(end_ + length);
        DropBefore(base_ + first_->size);
        continue;
      }
      Append(memory, piece);
    }
    const size_t part = std::min<size_t>(length, last_->capacity - last_->size);
    memcpy(last_->bytes() + last_->size, bytes, part);
    last_->size += static_cast<uint32_t>(part);
    end_ += part;
    bytes += part;
    length -= part;
  }
}

void Replay::Append(ReplayMemory* memory, Piece* piece) {
  memory_ = memory;
  (last_ == nullptr ? first_ : last_->next) = piece;
  last_ = piece;
  end_ += piece->size;
}

void Replay::DropBefore(uint64_t offset) {
  start_ = std::max(start_, offset);
  while (first_ != nullptr && base_ + first_->size <= start_) {
    base_ += first_->size;
    memory_->Give(std::exchange(first_, first_->next));
  }
  if (first_ != nullptr) return;
  last_ = nullptr;
  base_ = end_ = start_;
}

size_t Replay::Copy(uint64_t offset, uint8_t* to, size_t most) const {
  size_t copied = 0;
  uint64_t skipped = offset - base_;
  for (Piece* piece = first_; piece != nullptr && copied < most; piece = piece->next) {
    if (skipped >= piece->size) {
      skipped -= piece->size;
      continue;
    }
    const size_t part = std::min<size_t>(piece->size - skipped, most - copied);
    memcpy(to + copied, piece->bytes() + std::exchange(skipped, 0), part);
    copied += part;
  }
  return copied;
}

}  // namespace arctic::relay
