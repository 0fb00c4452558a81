// Large buffers that go back to the system when they are released. From the heap, thousands of them would leave it large for
// good.
#pragma once

#include <sys/mman.h>

#include <cstddef>
#include <cstdint>

namespace arctic::relay {

#if defined(__SANITIZE_ADDRESS__)
// Of the heap, whose bounds the sanitizer watches.
inline uint8_t* AcquirePages(size_t length) { return new uint8_t[length]; }
inline void ReleasePages(uint8_t* pages, size_t) { delete[] pages; }
#else
// Null when the system has no memory.
inline uint8_t* AcquirePages(size_t length) {
  // cppcheck-suppress invalidFunctionArg
  void* pages = mmap(nullptr, length, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  return pages == MAP_FAILED ? nullptr : static_cast<uint8_t*>(pages);
}
inline void ReleasePages(uint8_t* pages, size_t length) { munmap(pages, length); }
#endif

}  // namespace arctic::relay
