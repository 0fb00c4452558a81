#include "loop.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <netinet/in.h>
#include <netinet/udp.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <string>

#include "../crypto/aegis128l.h"

namespace arctic::tunnel {
namespace {

// linux/if_tun.h of 6.2; older headers do not have them, older kernels refuse them.
constexpr unsigned kTunUso4 = 0x20, kTunUso6 = 0x40;

class Writer {
 public:
  Writer(uint8_t* to, size_t room) : to_(to), room_(room) {}
  void U64(uint64_t value) {
    if (used_ + 8 <= room_) {
      for (int i = 0; i < 8; ++i) to_[used_ + static_cast<size_t>(i)] = static_cast<uint8_t>(value >> (8 * i));
    }
    used_ += 8;
  }
  size_t used() const { return used_; }

 private:
  uint8_t* to_;
  size_t room_, used_ = 0;
};

template <typename T>
uint64_t Get(const std::atomic<T>& counter) {
  return static_cast<uint64_t>(counter.load(std::memory_order_relaxed));
}

// Calls `each` with every number of a peer's counters, in the order in which they are written.
template <typename F>
void EachCounter(const TableBuilder::Known& known, const F& each) {
  const Peer& peer = *known.peer;
  const Totals& t = peer.totals;
  for (const auto* counter : {&t.sent_bytes, &t.dropped_unready, &t.dropped_socket, &t.dropped_limit, &t.dropped_line,
                              &t.received_packets, &t.received_bytes})
    each(Get(*counter));
  each(Get(t.lost));
  for (const auto* counter : {&t.replayed, &t.forged, &t.malformed, &t.refused, &t.congested, &t.undelivered, &t.too_big,
                              &t.tun_faults})
    each(Get(*counter));
  each(peer.opens_aegis.load(std::memory_order_relaxed) ? 1 : 0);
  each(Get(peer.answers));
  each(known.paths.size());
  for (const PathEntry& one : known.paths) {
    const Path& p = *one.path;
    const Answers& a = p.answers;
    each(p.number);
    for (const auto* counter : {&p.sent_packets, &p.sent_datagrams, &p.sent_bytes, &p.received_datagrams, &p.received_bytes,
                                &p.received_loads, &a.sized, &a.echoes, &a.echoed, &a.rtt_us, &a.train, &a.cars, &a.train_us})
      each(counter->load());
    const sockaddr_in6 endpoint = p.ends().remote;
    each(ntohs(endpoint.sin6_port));
    uint64_t halves[2];
    memcpy(halves, &endpoint.sin6_addr, sizeof halves);
    for (const uint64_t half : halves) each(le64toh(half));
  }
}

// Of all that is written of a peer, so that nothing new is missed. Never zero.
uint64_t Digest(const TableBuilder::Known& known) {
  // FNV-1a's numbers, over words instead of bytes.
  uint64_t digest = 0xcbf29ce484222325;
  const auto mix = [&digest](uint64_t value) { digest = (digest ^ value) * 0x100000001b3; };
  EachCounter(known, mix);
  for (const auto& [id, key] : known.sending) mix(key->sent());
  for (const auto& [id, key] : known.receiving) mix(Get(key->received));
  return digest | 1;
}

void Write(const TableBuilder::Known& known, Writer* out) {
  out->U64(known.peer->id);
  EachCounter(known, [out](uint64_t value) { out->U64(value); });
  out->U64(known.sending.size());
  for (const auto& [key_id, key] : known.sending) {
    out->U64(key_id);
    out->U64(key->sent());
  }
  out->U64(known.receiving.size());
  for (const auto& [key_id, key] : known.receiving) {
    out->U64(key_id);
    out->U64(Get(key->received));
  }
}

int Set(int fd, int level, int option, int value) {
  return setsockopt(fd, level, option, &value, sizeof value) < 0 ? -errno : 0;
}

// struct sched_attr (linux/sched/types.h), which older C libraries do not have.
struct SchedulingAttributes {
  uint32_t size;
  uint32_t policy;
  uint64_t flags;
  int32_t nice;
  uint32_t priority;
  uint64_t runtime, deadline, period;
};

// At 5 a sender of small packets hardly got to fill a batch, at 0 TCP inside lost a third (ops/docs/performance.md).
constexpr int kAheadOfPrograms = 2;
constexpr uint64_t kSliceNs = 100'000;

// What waits for these threads are packets of every program of the host, so they go before the programs, and often rather than
// long: kernels from 6.12 take the runtime as the length of a turn. Where that is not allowed they work with what they have.
void PreferLatency() {
  SchedulingAttributes wanted{};
  wanted.size = sizeof wanted;
  wanted.nice = std::max(-20, getpriority(PRIO_PROCESS, 0) - kAheadOfPrograms);
  wanted.runtime = kSliceNs;
  if (syscall(SYS_sched_setattr, 0, &wanted, 0) < 0) return;
}

template <typename Worker>
std::thread Spawn(const char* name, size_t number, Worker* worker) {
  return std::thread([=] {
    prctl(PR_SET_NAME, (name + std::to_string(number)).c_str());
    PreferLatency();
    worker->Run();
  });
}

}  // namespace

// The length of the device's queue is what a burst of small packets may be long without loss.
constexpr int kQueueLength = 2000;

int PrepareTun(int fd) {
  int length = sizeof(VnetHeader);
  ifreq request{};
  if (ioctl(fd, TUNGETIFF, &request) < 0) return -errno;
  if ((request.ifr_flags & IFF_MULTI_QUEUE) != 0) {
    request.ifr_flags = IFF_DETACH_QUEUE;
    if (ioctl(fd, TUNSETQUEUE, &request) < 0) return -errno;
  }
  const int control = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (control >= 0) {
    request.ifr_qlen = kQueueLength;
    // A shorter queue works too.
    (void)ioctl(control, SIOCSIFTXQLEN, &request);
    close(control);
  }
  if (ioctl(fd, TUNSETVNETHDRSZ, &length) < 0) return -errno;
  const unsigned basic = TUN_F_CSUM | TUN_F_TSO4 | TUN_F_TSO6;
  if (ioctl(fd, TUNSETOFFLOAD, basic | kTunUso4 | kTunUso6) == 0) return 1;
  return ioctl(fd, TUNSETOFFLOAD, basic) < 0 ? -errno : 0;
}

int PrepareSocket(int fd) {
  int domain = 0;
  socklen_t length = sizeof domain;
  if (getsockopt(fd, SOL_SOCKET, SO_DOMAIN, &domain, &length) < 0) return -errno;
  // Without GRO every datagram comes by itself.
  Set(fd, SOL_UDP, UDP_GRO, 1);
  int failed = Set(fd, SOL_IP, IP_RECVTOS, 1);
  // DF until the path says otherwise; then the kernel fragments what was under way, and the device's MTU follows.
  if (failed == 0) failed = Set(fd, SOL_IP, IP_MTU_DISCOVER, IP_PMTUDISC_WANT);
  if (failed == 0) failed = domain == AF_INET6 ? Set(fd, SOL_IPV6, IPV6_RECVPKTINFO, 1) : Set(fd, SOL_IP, IP_PKTINFO, 1);
  if (domain == AF_INET6) {
    if (failed == 0) failed = Set(fd, SOL_IPV6, IPV6_RECVTCLASS, 1);
    if (failed == 0) failed = Set(fd, SOL_IPV6, IPV6_MTU_DISCOVER, IPV6_PMTUDISC_WANT);
  }
  return failed;
}

int Loop::Start(int socket, bool aegis, size_t threads, std::shared_ptr<line::Atlas> atlas) {
  const int prepared = PrepareSocket(socket);
  if (prepared < 0) return prepared;
  socket_ = fcntl(socket, F_DUPFD_CLOEXEC, 3);
  if (socket_ < 0) return -errno;
  const bool usable = aegis && HasAegis();
  builder_ = TableBuilder(threads, std::move(atlas));
  for (size_t i = 0; i < threads; ++i) {
    egress_slots_.emplace_back();
    egress_.emplace_back(socket_, usable, i, &egress_slots_);
    if (threads > 1) deliveries_.emplace_back();
  }
  ingress_ = std::make_unique<Ingress>(socket_, usable, &totals_, &egress_slots_[0], &deliveries_);
  Publish(std::make_shared<const Table>());
  for (size_t i = 0; i < threads; ++i) threads_.push_back(Spawn("arctic-tun-out", i, &egress_[i]));
  for (size_t i = 0; i < deliveries_.size(); ++i) threads_.push_back(Spawn("arctic-tun-in", i + 1, &deliveries_[i]));
  ingress_thread_ = Spawn("arctic-tun-in", 0, ingress_.get());
  running_ = true;
  return 0;
}

void Loop::Publish(const std::shared_ptr<const Table>& table) {
  for (TableSlot& slot : egress_slots_) slot.Put(table);
  ingress_->slot.Put(table);
}

void Loop::Stop() {
  if (!running_) return;
  running_ = false;
  for (TableSlot& slot : egress_slots_) slot.Stop();
  ingress_->slot.Stop();
  // The ingress thread may be waiting for a delivery thread.
  ingress_thread_.join();
  for (Delivery& delivery : deliveries_) delivery.Stop();
  for (std::thread& thread : threads_) thread.join();
  threads_.clear();
  ingress_.reset();
  deliveries_.clear();
  egress_.clear();
  egress_slots_.clear();
  builder_ = TableBuilder();
  close(socket_);
  socket_ = -1;
}

int Loop::Apply(const uint8_t* bytes, size_t length) {
  if (!running_) return -ECANCELED;
  std::shared_ptr<const Table> table;
  const int failed = builder_.Build(bytes, length, &table);
  if (failed != 0) return failed;
  Publish(table);
  return 0;
}

bool Loop::Probe(uint32_t peer, PathNumber path, uint16_t size, uint64_t ticket, bool to_configured) {
  const auto found = builder_.known().find(peer);
  if (!running_ || found == builder_.known().end()) return false;
  const std::vector<PathEntry>& paths = found->second.paths;
  const auto one = std::find_if(paths.begin(), paths.end(), [path](const PathEntry& entry) { return entry.path->number == path; });
  if (one == paths.end()) return false;
  Signal probe{path, kProbe, size, ticket};
  if (to_configured) probe.to = one->path->ends(true);
  found->second.peer->Queue(probe, paths.size());
  egress_slots_[0].Wake();
  return true;
}

std::string Loop::TakeUsage() {
  Usage::Taken taken;
  for (Egress& egress : egress_) egress.usage().Take(&taken);
  if (ingress_) ingress_->usage.Take(&taken);
  return UsageJson(taken, [](uint32_t number) { return std::to_string(number); });
}

size_t Loop::Read(uint8_t* to, size_t room) {
  Writer out(to, room);
  for (const auto* counter : {&totals_.foreign, &totals_.unknown, &totals_.forged}) out.U64(Get(*counter));
  std::vector<std::pair<TableBuilder::Known*, uint64_t>> told;
  for (auto& [id, known] : builder_.known()) {
    const uint64_t digest = Digest(known);
    if (digest != known.read) told.emplace_back(&known, digest);
  }
  out.U64(told.size());
  for (const auto& [known, digest] : told) Write(*known, &out);
  if (out.used() <= room)
    for (const auto& [known, digest] : told) known->read = digest;
  return out.used();
}

}  // namespace arctic::tunnel
