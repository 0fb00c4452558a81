// Reads a `RelayCommand` of src/engines/tproxy/native-commands.ts, field by field.
#pragma once

#include <map>

#include "../napi.h"
#include "config/commands.h"

namespace arctic::relay {

// A JavaScript object. Its first missing or malformed field throws a TypeError with that field's name.
class Fields {
 public:
  Fields(napi_env env, napi_value object, Fields* root = nullptr) : env_(env), object_(object), root_(root ? root : this) {}

  bool ok() const { return ok_; }
  template <typename Value>
  Fields& operator()(const char* name, Value& to) {
    napi_value value = nullptr;
    return Require(name, ok_ && napi_get_named_property(env_, object_, name, &value) == napi_ok && Convert(value, to));
  }
  Fields& Require(const char* name, bool valid) {
    if (ok_ && !valid) napi_throw_type_error(env_, nullptr, (std::string("the relay got no valid ") + name).c_str());
    ok_ = ok_ && valid;
    return *this;
  }

 private:
  using SharedBytes = std::shared_ptr<const std::vector<uint8_t>>;
  using SharedNetworks = std::shared_ptr<const std::vector<Network>>;

  bool Convert(napi_value from, bool& to) { return napi_get_value_bool(env_, from, &to) == napi_ok; }
  bool Convert(napi_value from, std::string& to) { return ReadText(env_, from, &to); }
  bool Convert(napi_value from, Bytes& to) { return ReadBytes(env_, from, &to); }
  // A Buffer that a command names several times is copied once. An empty one gives null.
  bool Convert(napi_value from, SharedBytes& to) {
    Bytes bytes;
    if (!Convert(from, bytes)) return false;
    if (bytes.length == 0) return true;
    SharedBytes& copy = root_->copies_[{bytes.data, bytes.length}];
    if (!copy) copy = std::make_shared<std::vector<uint8_t>>(bytes.data, bytes.data + bytes.length);
    to = copy;
    return true;
  }
  // A Buffer with 18 bytes for each network: the address's width, the prefix length, and the address. It is read once, too.
  bool Convert(napi_value from, SharedNetworks& to) {
    constexpr size_t kRecord = 18;
    Bytes bytes;
    if (!Convert(from, bytes) || bytes.length % kRecord != 0) return false;
    SharedNetworks& copy = root_->networks_[{bytes.data, bytes.length}];
    if (!copy) {
      auto networks = std::make_shared<std::vector<Network>>();
      for (size_t at = 0; at < bytes.length; at += kRecord) {
        Network& one = networks->emplace_back();
        one.address.width = bytes.data[at];
        one.length = bytes.data[at + 1];
        if ((one.address.width != 4 && one.address.width != 16) || one.length > one.address.width * 8) return false;
        std::copy_n(bytes.data + at + 2, one.address.width, one.address.bytes);
      }
      copy = std::move(networks);
    }
    to = copy;
    return true;
  }
  template <size_t kLength>
  bool Convert(napi_value from, std::array<uint8_t, kLength>& to) {
    Bytes bytes;
    if (!Convert(from, bytes) || bytes.length != kLength) return false;
    std::copy_n(bytes.data, kLength, to.begin());
    return true;
  }
  template <typename Element>
  bool Convert(napi_value from, std::vector<Element>& to) {
    uint32_t length = 0;
    if (napi_get_array_length(env_, from, &length) != napi_ok) return false;
    for (uint32_t index = 0; index < length; index += 1) {
      napi_value element = nullptr;
      if (napi_get_element(env_, from, index, &element) != napi_ok || !Convert(element, to.emplace_back())) return false;
    }
    return true;
  }
  // A number that fits, or a record with a function Read.
  template <typename Value>
  bool Convert(napi_value from, Value& to) {
    if constexpr (std::is_integral_v<Value>) {
      int64_t number = -1;
      napi_get_value_int64(env_, from, &number);
      to = static_cast<Value>(number);
      return number >= 0 && static_cast<int64_t>(to) == number;
    } else {
      Fields inner(env_, from, root_);
      Read(inner, to);
      return inner.ok();
    }
  }

  const napi_env env_;
  const napi_value object_;
  Fields* const root_;
  std::map<std::pair<const uint8_t*, size_t>, SharedBytes> copies_;
  std::map<std::pair<const uint8_t*, size_t>, SharedNetworks> networks_;
  bool ok_ = true;
};

// clang-format off
inline void Read(Fields& in, Limits& to) {
  bool aegis = false;
  in("warm", to.warm)("most", to.most_links)("waitTimeout", to.wait_timeout)("idleTimeout", to.idle_timeout)
    ("idleWarm", to.idle_warm)("idleAfter", to.idle_after)
    ("pingEvery", to.ping_every)("handshakeTimeout", to.handshake_timeout)("rekeyFrames", to.rekey_frames)
    ("rekeyAfter", to.rekey_after)("userTimeout", to.user_timeout)("silenceTimeout", to.silence_timeout)
    ("mostFlows", to.most_flows)("mostServiceFlows", to.most_service_flows)("mostPeerFlows", to.most_peer_flows)
    ("flowIdleTimeout", to.flow_idle_timeout)("keepalive", to.keepalive)("mostHandshakes", to.most_handshakes)
    ("mostSourceHandshakes", to.most_source_handshakes)("socketBudget", to.socket_budget)("resumeTimeout", to.resume_timeout)
    ("resumeBudget", to.resume_budget)("ownMark", to.own_mark)("aegis", aegis)("refuses", to.refuses);
  to.suite = FastestSuite(aegis);
}
// clang-format on

// Empty for no address.
inline std::optional<Address> ReadAddress(Fields& in) {
  Bytes bytes;
  in("address", bytes).Require("address", bytes.length == 0 || bytes.length == 4 || bytes.length == 16);
  if (!in.ok() || bytes.length == 0) return std::nullopt;
  Address address;
  address.width = static_cast<uint8_t>(bytes.length);
  std::copy_n(bytes.data, bytes.length, address.bytes);
  return address;
}

inline void Read(Fields& in, Network& to) {
  const std::optional<Address> address = ReadAddress(in("length", to.length));
  in.Require("network", address && to.length <= address->width * 8);
  to.address = address.value_or(Address{});
}

inline void Read(Fields& in, Masquerade& to) {
  const std::optional<Address> address = ReadAddress(in("clients", to.clients));
  in.Require("address", address && address->width == to.clients.address.width);
  to.address = address.value_or(Address{});
}

inline void Read(Fields& in, Service& to) {
  in("serviceId", to.id)("peerId", to.peer)("standbyPeerIds", to.standby)("mark", to.mark)("fullyTransparent", to.transparent);
  in("kcp", to.kcp)("probed", to.probed)("avoidsUdp", to.avoids_udp)("limitBitsPerSecond", to.bits_per_second);
  in("hasTunnel", to.has_tunnel)("filtered", to.filtered)("inspected", to.inspected);
  uint8_t traffic_class = 0;
  in("avoidsStandby", to.avoids_standby)("trafficClass", traffic_class).Require("trafficClass", traffic_class < line::kClasses);
  to.traffic_class = static_cast<line::Class>(traffic_class);
  in("sources", to.sources)("masquerades", to.masquerades)("countsFor", to.counts_for).Require("serviceId", IsServiceId(to.id));
}

inline void Read(Fields& in, PathSetting& to) {
  in("number", to.number)("mark", to.mark)("standby", to.standby)("sharers", to.sharers);
  in.Require("number", path::IsValid(to.number));
  to.address = ReadAddress(in);
}

inline void Read(Fields& in, PeerAddress& to) {
  const std::optional<Address> address = ReadAddress(in("peerId", to.id));
  in.Require("address", address.has_value())("port", to.port)("paths", to.paths)("apiPort", to.api_port);
  to.address = address.value_or(Address{});
}

inline void Read(Fields& in, RuleClass& to) {
  Bytes keys, choices;
  in("width", to.width)("source", to.source)("destination", to.destination)("keys", keys)("choices", choices)("list", to.list);
  to.keys.assign(keys.data, keys.data + keys.length);
  in.Require("routes", to.Complete(Reader(choices.data, choices.length)));
}

inline void Read(Fields& in, ServiceRules& to) {
  Rules rules;
  in("serviceId", to.first)("rules", rules);
  to.second = std::make_shared<Rules>(std::move(rules));
}

inline void ReadRanges(Fields& in, const char* name, AddressRanges& to) {
  Bytes bytes;
  in(name, bytes);
  in.Require(name, to.Read(Reader(bytes.data, bytes.length)));
}

inline void Read(Fields& in, AccessRule& to) {
  Bytes ports;
  in("counter", to.counter)("denies", to.denies)("origins", to.origins)("ports", ports);
  Reader reader(ports.data, ports.length);
  in.Require("ports", to.ports.Read(reader, 4));
  ReadRanges(in, "sources", to.sources);
  ReadRanges(in, "destinations", to.destinations);
}

inline void Read(Fields& in, AccessSender& to) {
  ReadRanges(in("peerId", to.peer)("site", to.site)("limited", to.limited), "own", to.own);
}

inline void Read(Fields& in, SetAccess& to) {
  std::vector<AccessRule> rules;
  std::vector<AccessSender> senders;
  AddressRanges listed;
  ReadRanges(in("rules", rules)("senders", senders), "listed", listed);
  to.policy = std::make_shared<AccessPolicy>(std::move(rules), std::move(listed), senders);
}

inline void Read(Fields& in, SetSession& to) {
  in("id", to.id)("key", to.key)("peerId", to.peer)("initiator", to.initiator)("current", to.current);
}

inline void Read(Fields& in, SetPath& to) {
  bool is_short = false;
  in("peerId", to.path.peer)("number", to.path.number)("short", is_short).Require("number", path::IsValid(to.path.number));
  to.kind = is_short ? PathKind::kShort : PathKind::kLong;
}

inline void Read(Fields& in, DialTunnel& to) {
  in("peerId", to.path.peer)("number", to.path.number).Require("number", path::IsValid(to.path.number));
}

inline void Read(Fields& in, ResetFlows& to) {
  in("serviceId", to.service)("chosen", to.chosen)("sparedMs", to.spared_ms)("allowed", to.allowed);
}

inline void Read(Fields& in, Configure& to) { in("entries", to.entries)("exits", to.exits)("peers", to.peers); }
inline void Read(Fields& in, SetRules& to) { in("services", to.services)("settling", to.settling); }
inline void Read(Fields& in, NoSession& to) { in("id", to.id); }
inline void Read(Fields& in, Retire& to) { in("id", to.id)("peerId", to.peer)("removed", to.removed); }
inline void Read(Fields& in, Listen& to) { in("fd", to.fd)("captured", to.captured)("port", to.port); }
inline void Read(Fields& in, ListenDatagrams& to) { in("port", to.port); }
inline void Read(Fields& in, ListenSyns& to) { in("fd", to.fd)("queue", to.queue); }
inline void Read(Fields& in, OwnVerdict& to) { in("question", to.question)("errno", to.error)("onward", to.onward); }
inline void Read(Fields& in, SampleFlows& to) { in("token", to.token)("serviceId", to.service); }

inline void Read(Fields& in, Command& to) {
  std::string kind;
  in("kind", kind);
  if (kind == "limits") return Read(in, to.emplace<Limits>());
  if (kind == "configure") return Read(in, to.emplace<Configure>());
  if (kind == "setRules") return Read(in, to.emplace<SetRules>());
  if (kind == "setAccess") return Read(in, to.emplace<SetAccess>());
  if (kind == "setSession") return Read(in, to.emplace<SetSession>());
  if (kind == "noSession") return Read(in, to.emplace<NoSession>());
  if (kind == "retire") return Read(in, to.emplace<Retire>());
  if (kind == "listen") return Read(in, to.emplace<Listen>());
  if (kind == "listenDatagrams") return Read(in, to.emplace<ListenDatagrams>());
  if (kind == "listenSyns") return Read(in, to.emplace<ListenSyns>());
  if (kind == "ownVerdict") return Read(in, to.emplace<OwnVerdict>());
  if (kind == "setPath") return Read(in, to.emplace<SetPath>());
  if (kind == "sampleFlows") return Read(in, to.emplace<SampleFlows>());
  if (kind == "resetFlows") return Read(in, to.emplace<ResetFlows>());
  if (kind == "dialTunnel") return Read(in, to.emplace<DialTunnel>());
  if (kind == "resetAll") return void(to.emplace<ResetAll>());
  in.Require("kind", kind == "stopAccepting");
  to.emplace<StopAccepting>();
}

}  // namespace arctic::relay
