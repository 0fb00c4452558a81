// One key of one direction of a link or a KCP association (ops/docs/carrier-format.md). Its owner counts, and never repeats a
// counter. The next key comes from the same secret, and does not reveal this one.
#pragma once

#include <memory>
#include <string_view>

#include "aead.h"
#include "keys.h"

namespace arctic {

class TrafficKey {
 public:
  // `label` is a literal, such as "arctic v1 kcp".
  TrafficKey(std::string_view label, const Key& secret, bool sealing, Suite suite);
  ~TrafficKey();
  TrafficKey(const TrafficKey&) = delete;
  TrafficKey& operator=(const TrafficKey&) = delete;

  // `packet` has `header` bytes in clear, then `length` bytes of text, then the tag. `plain` may be that text.
  bool Seal(uint64_t counter, const uint8_t* plain, uint8_t* packet, size_t header, size_t length) {
    return cipher_->Seal(NonceOf(counter), packet, header, plain, packet + header, length);
  }
  bool Open(uint64_t counter, uint8_t* packet, size_t header, size_t length) {
    return cipher_->Open(NonceOf(counter), packet, header, packet + header, length);
  }
  std::unique_ptr<TrafficKey> Next() const;

 private:
  CipherNonce NonceOf(uint64_t counter) const;
  void Expand(std::string_view name, uint8_t* out, size_t length) const;

  const std::string_view label_;
  const bool sealing_;
  const Suite suite_;
  Key secret_;
  CipherNonce iv_{};
  std::unique_ptr<Cipher> cipher_;
};

}  // namespace arctic
