#include "commands.h"

#include "../wire/reader.h"

namespace arctic::relay {
namespace {

RuleClass ReadRuleClass(Reader& in) {
  RuleClass one;
  const uint8_t width = in.U8();
  one.width = width & static_cast<uint8_t>(~RuleClass::kNarrowed);
  one.source = in.U8();
  one.destination = in.U8();
  if ((one.width != 4 && one.width != 16) || one.key_length() == 0) in.Fail();
  for (const uint8_t length : {one.source, one.destination}) {
    if (length != RuleClass::kAny && length > one.width * 8) in.Fail();
  }
  const uint32_t count = in.U32();
  one.keys = in.Bytes(count * one.key_length());
  while ((width & RuleClass::kNarrowed) != 0 && one.choices.size() < count && in.ok()) {
    if (!one.choices.emplace_back().Read(in, one.width)) in.Fail();
  }
  return one;
}

Rules ReadRules(Reader& in) {
  Rules rules;
  for (uint32_t classes = in.U32(); classes > 0 && in.ok(); classes -= 1) rules.push_back(ReadRuleClass(in));
  return rules;
}

SetRules ReadSetRules(Reader& in) {
  SetRules change;
  for (uint32_t count = in.U32(); count > 0 && in.ok(); count -= 1) {
    std::string id = in.Text();
    change.services.emplace_back(std::move(id), std::make_shared<Rules>(ReadRules(in)));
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
    service.avoids_udp = (transport & 4) != 0;
    service.probed = (transport & 2) != 0;
    if (transport > 7) in.Fail();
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
       {&limits.warm, &limits.most_links, &limits.wait_timeout, &limits.idle_timeout, &limits.ping_every,
        &limits.handshake_timeout, &limits.rekey_frames, &limits.rekey_after, &limits.most_flows, &limits.silence_timeout,
        &limits.own_mark, &limits.user_timeout, &limits.most_service_flows, &limits.most_peer_flows, &limits.flow_idle_timeout,
        &limits.aegis, &limits.unread, &limits.keepalive, &limits.resume_timeout, &limits.resume_kilobytes,
        &limits.most_handshakes, &limits.most_source_handshakes}) {
    *value = in.U32();
  }
  return limits;
}

SetSession ReadSession(Reader& in) {
  SetSession session;
  in.Array(&session.id);
  in.Array(&session.key);
  session.peer = in.Text();
  session.initiator = in.Flag();
  session.current = in.Flag();
  session.resumes = in.Flag();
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
      command = OwnVerdict{in.Text(), in.U16(), in.U32()};
      break;
    case 14:
      command = ReadSetRules(in);
      break;
    case 15:
      command = ResetFlows{in.Text(), ReadRules(in), in.U32(), ReadRules(in)};
      break;
    default:
      return std::nullopt;
  }
  if (!in.done()) return std::nullopt;
  return command;
}

}  // namespace arctic::relay
