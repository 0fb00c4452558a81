// Reads fields from bytes. After a read past the end `ok` is false, and everything is zero.
#pragma once

#include <string.h>

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

namespace arctic {

template <bool kBigEndian>
class ByteReader {
 public:
  ByteReader(const uint8_t* bytes, size_t length) : rest_(reinterpret_cast<const char*>(bytes), length) {}

  bool ok() const { return ok_; }
  size_t left() const { return rest_.size(); }
  bool done() const { return ok_ && rest_.empty(); }
  void Fail() {
    ok_ = false;
    rest_ = {};
  }

  uint8_t U8() { return static_cast<uint8_t>(Integer(1)); }
  uint16_t U16() { return static_cast<uint16_t>(Integer(2)); }
  uint32_t U32() { return static_cast<uint32_t>(Integer(4)); }
  uint64_t U64() { return Integer(8); }
  bool Flag() { return U8() != 0; }
  std::string_view View(size_t length) {
    if (length > left()) Fail();
    const std::string_view taken = rest_.substr(0, length);
    rest_.remove_prefix(taken.size());
    return taken;
  }
  std::string Text() { return std::string(View(U8())); }
  void Copy(void* to, size_t length) {
    memset(to, 0, length);
    View(length).copy(static_cast<char*>(to), length);
  }
  template <size_t N>
  void Array(std::array<uint8_t, N>* out) {
    Copy(out->data(), N);
  }

 private:
  uint64_t Integer(size_t length) {
    uint8_t raw[8];
    Copy(raw, length);
    uint64_t value = 0;
    for (size_t at = 0; at < length; at += 1) value = value << 8 | raw[kBigEndian ? at : length - 1 - at];
    return value;
  }

  std::string_view rest_;
  bool ok_ = true;
};

namespace relay {
using Reader = ByteReader<true>;
}
namespace tunnel {
using Reader = ByteReader<false>;
}

}  // namespace arctic
