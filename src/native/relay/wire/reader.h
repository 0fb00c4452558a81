// Reads big-endian values; after a read past the end `ok` is false and everything is zero.
#pragma once

#include <string.h>

#include <array>
#include <string>
#include <string_view>

#include "frames.h"

namespace arctic::relay {

class Reader {
 public:
  Reader(const uint8_t* bytes, size_t length) : at_(bytes), left_(length) {}

  bool done() const { return ok_ && left_ == 0; }
  bool ok() const { return ok_; }
  void Fail() { ok_ = false; }

  uint8_t U8() {
    const uint8_t* from = Take(1);
    return from == nullptr ? 0 : *from;
  }
  uint16_t U16() {
    const uint8_t* from = Take(2);
    return from == nullptr ? 0 : Load16(from);
  }
  uint32_t U32() {
    const uint8_t* from = Take(4);
    return from == nullptr ? 0 : Load32(from);
  }
  uint64_t U64() {
    const uint64_t high = U32();
    return high << 32 | U32();
  }
  bool Flag() { return U8() != 0; }
  std::string_view View(size_t length) {
    const uint8_t* from = Take(length);
    return from == nullptr ? std::string_view() : std::string_view(reinterpret_cast<const char*>(from), length);
  }
  std::string Text() { return std::string(View(U8())); }
  template <size_t N>
  void Array(std::array<uint8_t, N>* out) {
    const uint8_t* from = Take(N);
    if (from != nullptr) memcpy(out->data(), from, N);
  }

 private:
  const uint8_t* Take(size_t count) {
    if (!ok_ || count > left_) {
      ok_ = false;
      return nullptr;
    }
    const uint8_t* from = at_;
    at_ += count;
    left_ -= count;
    return from;
  }

  const uint8_t* at_;
  size_t left_;
  bool ok_ = true;
};

}  // namespace arctic::relay
