// One way to a peer, with all that the threads keep for it. Every peer has path 0. The engine judges the paths by their counts
// (src/engines/iptun/judge.ts), and names in each table those that carry packets.
#pragma once

#include <array>
#include <atomic>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

#include "../base/udp_path.h"
#include "datagram.h"
#include "gauge.h"
#include "link.h"
#include "repair_encoder.h"
#include "shaper.h"
#include "socket.h"

namespace arctic::tunnel {

inline void Add(std::atomic<uint64_t>& counter, uint64_t value) { counter.fetch_add(value, std::memory_order_relaxed); }
// For a counter that only one thread writes.
inline void AddAlone(std::atomic<uint64_t>& counter, uint64_t value) {
  counter.store(counter.load(std::memory_order_relaxed) + value, std::memory_order_relaxed);
}

// The tunnel's part of a path's line. It belongs to the peer's egress thread, but the ingress thread brings the receipts. Times
// are microseconds.
struct Line {
  explicit Line(std::shared_ptr<line::Ledger> ledger) : gauge(std::move(ledger)) {}
  bool holds() const { return held_until == Gauge::kNever; }

  // These spare the lock to traffic that is not held back.
  int64_t due_at = Gauge::kNever, heeds_sparse_at = 0, heeds_bulk_at = 0;
  // The count of sent loads at which the gauge wants to probe for loss.
  std::atomic<uint64_t> heeds_loads{0};
  // kNever while all packets pass the shaper. Afterwards no packet may overtake until the last of those has surely arrived.
  int64_t held_until = 0;
  // Guards the gauge.
  std::mutex mutex;
  Gauge gauge;
  Shaper shaper{Shaper::Holds::kBulk};
};

// The parity of a path. It belongs to the peer's egress thread.
struct Repair {
  std::atomic<bool> is_on{false};
  // Bytes of parity that the line's shaper has yet to count.
  uint64_t uncharged = 0;
  RepairEncoder encoder;
};

// What the answers to a path's probes have shown. The engine's tickets name the kind of a probe (src/engines/iptun/totals.ts).
// The egress thread calls OnProbe, and the ingress thread OnAnswer. Times are microseconds.
class Answers {
 public:
  static constexpr uint64_t kEcho = uint64_t{1} << 48, kTrial = uint64_t{1} << 50;

  void OnProbe(uint64_t ticket, int64_t now) {
    if ((ticket & kEcho) != 0) SlotOf(ticket).store(ticket << 32 | static_cast<uint32_t>(now), std::memory_order_relaxed);
  }
  // `arrived`: the peer's clock at the probe's arrival, for a train.
  void OnAnswer(uint64_t ticket, int64_t now, uint32_t arrived) {
    if ((ticket & kEcho) != 0) {
      const uint64_t sent = SlotOf(ticket).load(std::memory_order_relaxed);
      if (sent == 0 || sent >> 32 != static_cast<uint32_t>(ticket)) return;
      SlotOf(ticket).store(0, std::memory_order_relaxed);
      rtt_us = static_cast<uint32_t>(now) - static_cast<uint32_t>(sent);
      echoed = ticket;
      echoes += 1;
    } else if ((ticket & kTrain) != 0) {
      if (ticket != train) {
        train_began_ = arrived;
        cars = 0;
        train = ticket;
      }
      train_us = arrived - train_began_;
      cars += 1;
    } else if ((ticket & kTrial) != 0) {
      trials += 1;
    } else if (ticket > sized) {
      sized = ticket;
    }
  }

  // The highest ticket of a probe for the size.
  std::atomic<uint64_t> sized{0};
  // The count of echoes, and the ticket and the round trip of the last one.
  std::atomic<uint64_t> echoes{0}, echoed{0}, rtt_us{0};
  // The count of answered trials, which are the probes over UDP beside a link.
  std::atomic<uint64_t> trials{0};
  // A train is a burst of probes with one ticket: that ticket, the count of answers, and the time from the first arrival to the
  // last.
  std::atomic<uint64_t> train{0}, cars{0}, train_us{0};

 private:
  std::atomic<uint64_t>& SlotOf(uint64_t ticket) { return sent_[ticket % sent_.size()]; }

  // The low halves of an echo's ticket and of its time.
  std::array<std::atomic<uint64_t>, 64> sent_{};
  uint32_t train_began_ = 0;
};

// The addresses and ports of a path. One end always has the tunnel's port, so counters and firewalls recognise every datagram.
struct Ends : UdpPath {
  bool SameRemote(const UdpPath& other) const {
    return remote.sin6_port == other.remote.sin6_port && IN6_ARE_ADDR_EQUAL(&remote.sin6_addr, &other.remote.sin6_addr);
  }

  bool over_link() const { return link != nullptr; }

  // The socket of a fresh port (ports.h). Null for the tunnel's port.
  std::shared_ptr<Socket> fresh{};
  // It takes the place of UDP. `remote` is its other end then.
  std::shared_ptr<Link> link{};
};

class Path {
 public:
  Path(PathNumber number, std::shared_ptr<Socket> socket, std::shared_ptr<line::Ledger> ledger)
      : number(number), socket(std::move(socket)), line(std::move(ledger)) {}

  Count sent() const {
    constexpr auto kOrder = std::memory_order_relaxed;
    return {sent_datagrams.load(kOrder), sent_bytes.load(kOrder), sent_loads.load(kOrder)};
  }
  Count received() const {
    return {received_datagrams.load(std::memory_order_relaxed), received_bytes.load(std::memory_order_relaxed)};
  }

  // The remote port is 0 while no endpoint is known.
  Ends ends(bool configured = false) const {
    std::lock_guard<std::mutex> guard(mutex_);
    if (configured) return {configured_};
    return link_ && link_->state() == Link::State::kOpen ? Ends{{link_->remote()}, nullptr, link_} : ends_;
  }
  // They follow the peer beside a link too.
  Ends udp_ends() const {
    std::lock_guard<std::mutex> guard(mutex_);
    return ends_;
  }
  // An answer returns over UDP if its probe came so. A datagram from a link has no remote port.
  Ends EndsToAnswer(const UdpPath& seen) const { return seen.remote.sin6_port == 0 ? ends() : udp_ends(); }
  Link::State link_state() const {
    std::lock_guard<std::mutex> guard(mutex_);
    return link_ ? link_->state() : Link::State::kClosed;
  }
  // Replaces the link. Null returns the path to UDP.
  void Attach(std::shared_ptr<Link> link) {
    std::lock_guard<std::mutex> guard(mutex_);
    link_.swap(link);
    moves += 1;
  }
  // `mark`: 0 for that of the socket.
  void Configure(const sockaddr_in6& endpoint, uint32_t mark) {
    std::lock_guard<std::mutex> guard(mutex_);
    configured_ = {endpoint, {}, false, mark};
    ends_ = {configured_};
    link_.reset();
    moves += 1;
  }
  // The ends for a probe from a fresh port. The port of the last try closes, unless the path has moved there.
  Ends Try(std::shared_ptr<Socket> fresh, int64_t now) {
    std::lock_guard<std::mutex> guard(mutex_);
    tried_at_ = now;
    tried_ = std::move(fresh);
    return {configured_, tried_};
  }
  // Closes a fresh port that the path has not used for a while. Times are microseconds.
  void Expire(int64_t now) {
    std::lock_guard<std::mutex> guard(mutex_);
    if (ends_.fresh) tried_at_ = now;
    if (now - tried_at_ > kTriedUs) tried_.reset();
  }
  // Takes the ends of an authenticated datagram. Any datagram returns the path to the tunnel's port, but only an `answer` moves
  // it to the port that it tries. So the tunnel's port wins where both work.
  void Follow(const UdpPath& seen, const std::shared_ptr<Socket>& fresh, bool answer) {
    if (seen.remote.sin6_port == 0) return;
    std::lock_guard<std::mutex> guard(mutex_);
    if (fresh == ends_.fresh && ends_.SameRemote(seen) && IN6_ARE_ADDR_EQUAL(&ends_.local, &seen.local)) return;
    if (fresh && fresh != ends_.fresh && !(answer && fresh == tried_)) return;
    ends_.Follow(seen, socket->fd);
    ends_.fresh = fresh;
    moves += 1;
  }
  // The same for an answer that has no number of this path, and thus proves only the port.
  void FollowPort(const std::shared_ptr<Socket>& fresh) {
    std::lock_guard<std::mutex> guard(mutex_);
    if (fresh == ends_.fresh || (fresh && fresh != tried_)) return;
    ends_ = {configured_, fresh};
    moves += 1;
  }
  void Unpin() {
    std::lock_guard<std::mutex> guard(mutex_);
    ends_ = {ends_.Unpinned(), ends_.fresh};
    moves += 1;
  }

  const PathNumber number;
  // It sends from the tunnel's port.
  const std::shared_ptr<Socket> socket;
  Line line;
  Repair repair;
  Answers answers;
  std::atomic<uint64_t> sent_packets{0}, sent_datagrams{0}, sent_bytes{0}, sent_loads{0}, unsegmented_until_ns{0};
  // The errno of the last echo, or 0. It is EAGAIN also while the socket's queue does not drain.
  std::atomic<uint64_t> send_error{0};
  // The egress thread's: the bytes in that queue at the last echo, and the echoes in a row at which they had not fallen.
  int queued = 0, undrained = 0;
  // Counts the changes of the ends.
  std::atomic<uint64_t> moves{0};
  // For readings.h.
  std::vector<uint64_t> last_read;
  // The ingress thread's cache line. A load is a datagram with records.
  alignas(64) std::atomic<uint64_t> received_datagrams{0};
  std::atomic<uint64_t> received_bytes{0}, received_loads{0};

 private:
  // Longer than the time between two keepalives of a peer.
  static constexpr int64_t kTriedUs = 30'000'000;

  alignas(64) mutable std::mutex mutex_;
  Ends ends_;
  UdpPath configured_;
  std::shared_ptr<Socket> tried_;
  std::shared_ptr<Link> link_;
  int64_t tried_at_ = 0;
};

}  // namespace arctic::tunnel
