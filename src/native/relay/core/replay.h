// The bytes that a flow has sent and its peer has not acknowledged. A resumed flow sends them again.
#pragma once

#include <mutex>
#include <vector>

#include "../config/counters.h"

namespace arctic::relay {

// A part of a Replay. Its bytes follow it in memory.
struct Piece {
  Piece* next = nullptr;
  uint32_t size = 0, capacity = 0;

  uint8_t* bytes() { return reinterpret_cast<uint8_t*>(this + 1); }
};

// The memory of all replays, under one budget.
class ReplayMemory {
 public:
  explicit ReplayMemory(RetainedCounters& counters) : counters_(counters) {}
  ~ReplayMemory();

  // A piece for up to `wanted` bytes of a replay that has `held` already. Null beyond the budget.
  Piece* Take(size_t wanted, uint64_t held);
  void Give(Piece* piece);
  // Releases the spare blocks that no flow has needed since the last call.
  void Trim();

 private:
  RetainedCounters& counters_;
  std::mutex mutex_;
  std::vector<uint8_t*> spare_;
  size_t unused_ = 0;
};

// Holds the offsets from start() to end() of a stream.
class Replay {
 public:
  Replay() = default;
  ~Replay() { DropBefore(end_); }
  Replay(const Replay&) = delete;
  Replay& operator=(const Replay&) = delete;

  uint64_t start() const { return start_; }
  uint64_t end() const { return end_; }
  uint64_t size() const { return end_ - start_; }

  // Never waits for memory: it drops the oldest bytes instead.
  void Append(ReplayMemory* memory, const uint8_t* bytes, size_t length);
  // The same without a copy, for a piece of `memory` that the caller has filled.
  void Append(ReplayMemory* memory, Piece* piece);
  // An offset beyond end() empties the replay, and moves it there.
  void DropBefore(uint64_t offset);
  // `offset` lies between start() and end(). Answers the number of bytes.
  size_t Copy(uint64_t offset, uint8_t* to, size_t most) const;

 private:
  ReplayMemory* memory_ = nullptr;
  Piece* first_ = nullptr;
  Piece* last_ = nullptr;
  // `base_` is the offset of the first piece's first byte.
  uint64_t base_ = 0, start_ = 0, end_ = 0;
};

}  // namespace arctic::relay
