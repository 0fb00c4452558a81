// The UDP sockets of KCP. All datagrams for the relay's port arrive on one listener for each family. Each path sends from that
// port with a socket of its own, because Linux charges a queued packet to its socket: a stalled modem would fill a common one.
//
// A NAT may keep a dead translation for as long as packets use it. So a silent path also tries a spare socket, with a random
// port.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <unordered_map>

#include "../base/udp_path.h"
#include "../path/number.h"
#include "../path/state.h"

namespace arctic::kcp {

// Open for as long as a path or a line holds it.
using Socket = std::shared_ptr<const int>;

class Ports {
 public:
  // Called with true for each socket that has to be read, and with false before it is closed.
  using Watcher = std::function<void(int fd, bool watched)>;

  // 0 or errno.
  int Listen(uint16_t port, int mark, Watcher watcher);
  bool Has(const UdpName& to) const { return listeners_[IndexOf(to)] != nullptr; }
  // The path's socket on the relay's port.
  Socket Usual(const path::Id& path, const UdpName& to);
  // The path's spare socket, which gets another port every few seconds. Null if none can be opened.
  Socket Spare(const path::Id& path, const UdpName& to, int64_t now_us);
  // The socket that answers a datagram which has arrived on `fd`.
  Socket Answering(const path::Id& path, const UdpName& from, int fd);
  // Null unless it is a spare one.
  Socket SpareOf(int fd) const;
  // Counts the knocks with one token, from 1.
  int CountKnock(const path::Id& path, uint64_t token);
  // Closes the sockets that no line holds, but those of the wanted paths and recent spare ones.
  void Trim(int64_t now_us, const std::function<bool(const path::Id&)>& wanted);

  // The reason for a silence on that socket. `error` is that of its last send.
  static path::Cause CauseOf(const Socket& socket, int error);

 private:
  struct OfPath {
    Socket usual[2], spare;
    size_t spare_family = 0;
    int64_t spare_at = 0;
    uint64_t token = 0;
    int knocks = 0;
  };

  static size_t IndexOf(const UdpName& name) { return name.any.sa_family == AF_INET6 ? 1 : 0; }
  Socket Own(int fd, bool watched);

  uint16_t port_ = 0;
  int mark_ = 0;
  Watcher watcher_;
  std::unordered_map<int, std::weak_ptr<const int>> spares_;
  Socket listeners_[2];
  std::map<path::Id, OfPath> paths_;
};

}  // namespace arctic::kcp
