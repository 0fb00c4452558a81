#include "commands.h"

#include <string.h>

namespace arctic::relay {
namespace {

// Reads big-endian values; after a read past the end `ok` is false and everything is zero.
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
  std::string Text() {
    const size_t length = U8();
    const uint8_t* from = Take(length);
    return from == nullptr ? std::string() : std::string(reinterpret_cast<const char*>(from), length);
  }
  template <size_t N>
  void Array(std::array<uint8_t, N>* out) {
    const uint8_t* from = Take(N);
    if (from != nullptr) memcpy(out->data(), from, N);
  }
  std::vector<uint8_t> Bytes(size_t length) {
    const uint8_t* from = Take(length);
    return from == nullptr ? std::vector<uint8_t>() : std::vector<uint8_t>(from, from + length);
  }
  Address Ip() {
    Address address;
    address.width = U8();
    if (address.width != 4 && address.width != 16) {
      ok_ = false;
      address.width = 4;
    }
    const uint8_t* from = Take(address.width);
    if (from != nullptr) memcpy(address.bytes, from, address.width);
    return address;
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

RuleClass ReadRuleClass(Reader& in) {
  RuleClass one;
  one.width = in.U8();
  one.source = in.U8();
  one.destination = in.U8();
  if ((one.width != 4 && one.width != 16) || one.key_length() == 0) in.Fail();
  for (const uint8_t length : {one.source, one.destination}) {
    if (length != RuleClass::kAny && length > one.width * 8) in.Fail();
  }
  one.keys = in.Bytes(in.U32() * one.key_length());
  return one;
}

SetRules ReadRules(Reader& in) {
  SetRules change;
  for (uint32_t count = in.U32(); count > 0 && in.ok(); count -= 1) {
    auto rules = std::make_shared<Rules>();
    change.services.emplace_back(in.Text(), rules);
    for (uint32_t classes = in.U32(); classes > 0 && in.ok(); classes -= 1) rules->push_back(ReadRuleClass(in));
  }
  return change;
}

std::vector<Service> ReadServices(Reader& in) {
  std::vector<Service> services;
  for (uint32_t count = in.U32(); count > 0 && in.ok(); count -= 1) {
    Service service;
    service.id = in.Text();
    service.peer = in.Text();
    service.mark = in.U32();
    service.transparent = in.Flag();
    const uint8_t transport = in.U8();
    service.kcp = (transport & 1) != 0;
    service.probed = (transport & 2) != 0;
    if (transport > 3) in.Fail();
    service.bits_per_second = in.U64();
    if (!IsServiceId(service.id)) in.Fail();
    for (uint8_t peers = in.U8(); peers > 0 && in.ok(); peers -= 1) service.standby.push_back(in.Text());
    services.push_back(std::move(service));
  }
  return services;
}

Configure ReadConfigure(Reader& in) {
  Configure config;
  config.entries = ReadServices(in);
  config.exits = ReadServices(in);
  for (uint32_t count = in.U32(); count > 0 && in.ok(); count -= 1) {
    PeerAddress peer;
    peer.id = in.Text();
    peer.address = in.Ip();
    peer.port = in.U16();
    config.peers.push_back(std::move(peer));
  }
  return config;
}

Limits ReadLimits(Reader& in) {
  Limits limits;
  for (uint32_t* value :
       {&limits.warm, &limits.most_links, &limits.wait_timeout, &limits.idle_timeout, &limits.ping_every, &limits.backoff_least,
        &limits.backoff_most, &limits.handshake_timeout, &limits.rekey_frames, &limits.rekey_after, &limits.connect_timeout,
        &limits.most_flows, &limits.most_handshakes, &limits.renewal_grace, &limits.silence_timeout, &limits.own_mark,
        &limits.carrier_buffer, &limits.not_sent_low_water, &limits.user_timeout, &limits.training, &limits.trained_links,
        &limits.most_service_flows, &limits.most_peer_flows, &limits.most_source_handshakes, &limits.flow_idle_timeout,
        &limits.aegis, &limits.short_path_us, &limits.short_low_water, &limits.unread, &limits.keepalive}) {
    *value = in.U32();
  }
  limits.congestion_control = in.Text();
  limits.short_congestion = in.Text();
  return limits;
}

SetSession ReadSession(Reader& in) {
  SetSession session;
  in.Array(&session.id);
  in.Array(&session.key);
  session.peer = in.Text();
  session.initiator = in.Flag();
  session.current = in.Flag();
  return session;
}

}  // namespace

bool Service::Allows(const std::string& from_peer, const Open& open) const {
  if (from_peer != peer || open.service != id || open.destination_port == 0) return false;
  if (open.source.width != open.destination.width) return false;
  // Nobody's client has such an address; a server of the exit itself would take it for the exit.
  return !transparent || SpecialPrefix(open.source) < 0;
}

std::optional<Command> DecodeCommand(const uint8_t* bytes, size_t length) {
  Reader in(bytes, length);
  Command command;
  switch (in.U8()) {
    case 1:
      command = ReadLimits(in);
      break;
    case 2:
      command = ReadConfigure(in);
      break;
    case 3:
      command = ReadSession(in);
      break;
    case 4: {
      NoSession none;
      in.Array(&none.id);
      command = none;
      break;
    }
    case 5: {
      Retire retire;
      in.Array(&retire.id);
      retire.peer = in.Text();
      retire.removed = in.Flag();
      command = retire;
      break;
    }
    case 6: {
      Listen listen;
      listen.fd = static_cast<int>(in.U32());
      listen.captured = in.Flag();
      listen.port = in.U16();
      command = listen;
      break;
    }
    case 7:
      command = StopAccepting{};
      break;
    case 8:
      command = ResetAll{};
      break;
    case 9:
      command = ListenDatagrams{in.U16()};
      break;
    case 10: {
      SampleFlows sample;
      sample.token = in.U32();
      sample.service = in.Text();
      command = sample;
      break;
    }
    case 11: {
      SetPath path;
      path.peer = in.Text();
      const uint8_t kind = in.U8();
      if (kind > static_cast<uint8_t>(PathKind::kLong)) in.Fail();
      path.kind = static_cast<PathKind>(kind);
      command = path;
      break;
    }
    case 12:
      command = ListenSyns{static_cast<int>(in.U32()), in.U16()};
      break;
    case 13:
      command = OwnVerdict{in.Text(), in.U16()};
      break;
    case 14:
      command = ReadRules(in);
      break;
    default:
      return std::nullopt;
  }
  if (!in.done()) return std::nullopt;
  return command;
}

}  // namespace arctic::relay
