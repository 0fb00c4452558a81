// The UDP sockets of KCP. Each thread has a listener for each family, and the kernel chooses among them by the association that a
// datagram names. Each path sends from the relay's port with a socket of its own, because Linux charges a queued packet to its
// socket: a stalled modem would fill a common one.
//
// A NAT may keep a dead translation for as long as packets use it. So a silent path also tries a spare socket, with a random
// port.
#pragma once

#include <array>
#include <functional>
#include <map>
#include <memory>
#include <unordered_map>
#include <vector>

#include "../base/udp_path.h"
#include "../path/number.h"
#include "../path/state.h"

namespace arctic::kcp {

// Open for as long as a path or a line holds it.
using Socket = std::shared_ptr<const int>;

// The listeners of all threads. The kernel numbers the sockets of a port as they are bound, so one thread opens them all.
struct Listeners {
  Listeners(uint16_t port, int mark, size_t threads);
  // Closes those that no thread has taken.
  ~Listeners();
  Listeners(const Listeners&) = delete;
  Listeners& operator=(const Listeners&) = delete;

  const uint16_t port;
  const int mark;
  // 0 or errno.
  int error = 0;
  // By family and thread. A family that has failed has none.
  std::array<std::vector<int>, 2> fds;
};

// The thread whose listener gets a datagram with this name of an association, or a knock whose token begins with it.
constexpr size_t ThreadOf(uint32_t name, size_t threads) { return name % threads; }

class Ports {
 public:
  // Called with true for each socket that has to be read, and with false before it is closed.
  using Watcher = std::function<void(int fd, bool watched)>;

  // Takes the listeners of this thread.
  void Listen(Listeners* listeners, size_t thread, Watcher watcher);
  // The listener that a datagram from there would have reached; -1 without one.
  int ListenerFor(const UdpName& from) const { return Has(from) ? *listeners_[IndexOf(from)] : -1; }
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
