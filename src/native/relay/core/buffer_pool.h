// Input buffers of links: a few are kept for the next, the others go back to the system at once.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "pages.h"

namespace arctic::relay {

class BufferPool {
 public:
  struct Return {
    BufferPool* pool = nullptr;
    void operator()(uint8_t* buffer) const { pool->Give(buffer); }
  };
  using Buffer = std::unique_ptr<uint8_t[], Return>;

  BufferPool(size_t length, size_t threads) : length_(length), most_spare_(std::max<size_t>(kMostSpare / threads, 8)) {}
  ~BufferPool() {
    for (uint8_t* buffer : spare_) ReleasePages(buffer, length_);
  }
  BufferPool(const BufferPool&) = delete;
  BufferPool& operator=(const BufferPool&) = delete;

  // Empty when the system has no memory.
  Buffer Take() {
    if (spare_.empty()) return Buffer(AcquirePages(length_), Return{this});
    uint8_t* buffer = spare_.back();
    spare_.pop_back();
    return Buffer(buffer, Return{this});
  }
  // Takes over a buffer of another thread's pool.
  void Adopt(Buffer* buffer) { buffer->get_deleter().pool = this; }

 private:
  // Of all threads together.
  static constexpr size_t kMostSpare = 64;

  void Give(uint8_t* buffer) {
    if (spare_.size() < most_spare_) {
      spare_.push_back(buffer);
    } else {
      ReleasePages(buffer, length_);
    }
  }

  const size_t length_, most_spare_;
  std::vector<uint8_t*> spare_;
};

}  // namespace arctic::relay
