// The counters for TypeScript: JSON with the names of src/engines/iptun/totals.ts. A hub reads them ten times a second for many
// peers, so a reading has only the counters that have changed since the last one. Only the main thread uses this.
#pragma once

#include <arpa/inet.h>

#include <charconv>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "table.h"

namespace arctic::tunnel {

struct SocketTotals {
  // Datagrams that are none of ours, name no key we hold, or do not open.
  std::atomic<uint64_t> foreign{0}, unknown{0}, forged{0};
};

class Readings {
 public:
  std::string Take(const SocketTotals& socket, const std::unordered_map<uint32_t, TableBuilder::Known>& peers) {
    text_ = "{";
    Field("foreign", socket.foreign.load());
    Field("unknown", socket.unknown.load());
    Field("forged", socket.forged.load());
    text_ += "\"peers\":[";
    for (const auto& [id, known] : peers) WritePeer(known);
    End(']');
    End('}');
    text_.pop_back();
    return text_;
  }

 private:
  void WritePeer(const TableBuilder::Known& known) {
    Peer& peer = *known.peer;
    const Totals& t = peer.totals;
    const size_t begin = Begin(&peer.last_read);
    Counter("sentBytes", t.sent_bytes);
    Counter("droppedUnready", t.dropped_unready);
    Counter("droppedSocket", t.dropped_socket);
    Counter("droppedLimit", t.dropped_limit);
    Counter("droppedLine", t.dropped_line);
    Counter("receivedPackets", t.received_packets);
    Counter("receivedBytes", t.received_bytes);
    Counter("lost", static_cast<uint64_t>(std::max<int64_t>(t.lost, 0)));
    Counter("parityBytes", t.parity_bytes);
    Counter("loadsOut", t.loads_out.sent);
    Counter("lostOut", t.loads_out.lost);
    Counter("repairedOut", t.loads_out.repaired);
    Counter("loadsIn", t.loads_in.sent);
    Counter("lostIn", t.loads_in.lost);
    Counter("repairedIn", t.loads_in.repaired);
    Counter("replayed", t.replayed);
    Counter("forged", t.forged);
    Counter("malformed", t.malformed);
    Counter("refused", t.refused);
    Counter("congested", t.congested);
    Counter("undelivered", t.undelivered);
    Counter("opensAegis", peer.opens_aegis);
    Keys("sent", known.sending, [](const SendKey& key) { return key.sent(); });
    Keys("received", known.receiving, [](const ReceiveKey& key) { return key.received.load(); });
    const size_t counted = text_.size();
    text_ += "\"paths\":[";
    for (const PathEntry& one : known.paths) WritePath(*one.path);
    if (text_.back() == '[')
      text_.resize(counted);
    else
      End(']');
    Finish(begin, "id", peer.id);
  }

  void WritePath(Path& path) {
    const Answers& a = path.answers;
    const size_t begin = Begin(&path.last_read);
    Counter("sentPackets", path.sent_packets);
    Counter("sentDatagrams", path.sent_datagrams);
    Counter("sentWireBytes", path.sent_bytes);
    Counter("receivedDatagrams", path.received_datagrams);
    Counter("receivedWireBytes", path.received_bytes);
    Counter("receivedLoads", path.received_loads);
    Counter("sized", a.sized);
    Counter("echoes", a.echoes);
    Counter("echoed", a.echoed);
    Counter("rttUs", a.rtt_us);
    Counter("train", a.train);
    Counter("cars", a.cars);
    Counter("trainUs", a.train_us);
    Counter("sendError", path.send_error);
    Counter("trials", a.trials);
    const auto link = static_cast<uint64_t>(path.link_state());
    Counter("link", link);
    if (Differs(path.moves << 2 | link)) WriteEnds(path);
    Finish(begin, "number", path.number);
  }

  void WriteEnds(const Path& path) {
    const Ends ends = path.ends(), udp = path.udp_ends();
    Field("onFreshPort", ends.fresh != nullptr);
    Field("roams", udp.fresh || udp.pinned || !udp.SameRemote(path.ends(true)));
    if (ends.remote.sin6_port == 0) {
      text_ += "\"endpoint\":null,";
      return;
    }
    char address[INET6_ADDRSTRLEN];
    inet_ntop(ends.ipv4() ? AF_INET : AF_INET6, ends.remote.sin6_addr.s6_addr + (ends.ipv4() ? 12 : 0), address, sizeof address);
    text_.append("\"endpoint\":{\"address\":\"").append(address) += "\",";
    Field("port", ntohs(ends.remote.sin6_port));
    End('}');
  }

  // All keys that have carried a datagram, as pairs of id and count, if any count has changed.
  template <typename Map, typename Count>
  void Keys(std::string_view name, const Map& keys, const Count& count_of) {
    uint64_t digest = 0;
    for (const auto& [id, key] : keys) digest += count_of(*key) * (id * 0x9e3779b97f4a7c15 | 1);
    if (!Differs(digest)) return;
    Name(name);
    text_ += '[';
    for (const auto& [id, key] : keys) {
      if (count_of(*key) == 0) continue;
      text_ += '[';
      Number(id);
      Number(count_of(*key));
      End(']');
    }
    End(']');
  }

  // Begins an object, whose counters are compared with `last`. Finish takes it back if none has changed.
  size_t Begin(std::vector<uint64_t>* last) {
    last_ = last;
    at_ = 0;
    text_ += '{';
    return text_.size() - 1;
  }
  void Finish(size_t begin, std::string_view name, uint64_t value) {
    if (text_.size() == begin + 1) return text_.resize(begin);
    Field(name, value);
    End('}');
  }
  bool Differs(uint64_t value) {
    const bool first = at_ == last_->size();
    if (first) last_->emplace_back();
    return std::exchange((*last_)[at_++], value) != value || first;
  }
  void Counter(std::string_view name, uint64_t value) {
    if (Differs(value)) Field(name, value);
  }

  // Every value ends in a comma.
  void Field(std::string_view name, uint64_t value) {
    Name(name);
    Number(value);
  }
  void Name(std::string_view name) { text_.append(1, '"').append(name) += "\":"; }
  void Number(uint64_t value) {
    char digits[20];
    text_.append(digits, std::to_chars(digits, digits + sizeof digits, value).ptr) += ',';
  }
  void End(char bracket) {
    if (text_.back() == ',') text_.pop_back();
    text_.append(1, bracket) += ',';
  }

  std::string text_;
  std::vector<uint64_t>* last_ = nullptr;
  size_t at_ = 0;
};

}  // namespace arctic::tunnel
