// An association with a bundle of its own, as one object.
#pragma once

#include "../../../src/native/kcp/association.h"

namespace arctic::kcp {

class Solo : public Association {
 public:
  using Association::Association;

  Stream* Open() { return bundle().Open(); }
  void SetClient(Stream* stream, line::Client client) { bundle().SetClient(stream, client); }
  void Write(Stream* stream, const uint8_t* bytes, size_t length) { bundle().Write(stream, bytes, length); }
  bool Writable(const Stream* stream) const { return bundle().Writable(stream); }
  size_t Peek(const Stream* stream, uint8_t* to, size_t room) const { return bundle().Peek(stream, to, room); }
  void Consume(Stream* stream, size_t length, int64_t now_us) { bundle().Consume(stream, length, now_us); }
  void Finish(Stream* stream) { bundle().Finish(stream); }
  void Kill(Stream* stream) { bundle().Kill(stream); }
  size_t streams() const { return bundle().streams(); }
  size_t held() const { return bundle().held(); }

  std::vector<Stream*>&opened = bundle().opened, &readable = bundle().readable;
  std::vector<Stream*>&writable = bundle().writable, &killed = bundle().killed;
};

}  // namespace arctic::kcp
