#include "loop.h"

#include <errno.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <string>

#include "../crypto/aegis128l.h"
#include "clock.h"

namespace arctic::tunnel {
namespace {

// linux/if_tun.h of 6.2; older headers do not have them, older kernels refuse them.
constexpr unsigned kTunUso4 = 0x20, kTunUso6 = 0x40;

// struct sched_attr (linux/sched/types.h), which older C libraries do not have.
struct SchedulingAttributes {
  uint32_t size;
  uint32_t policy;
  uint64_t flags;
  int32_t nice;
  uint32_t priority;
  uint64_t runtime, deadline, period;
};

// At 5 a sender of small packets hardly got to fill a batch, at 0 TCP inside lost a third.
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

int Loop::Start(int socket, bool aegis, size_t threads, std::shared_ptr<line::Atlas> atlas) {
  if (bell_.fd() < 0) return -EMFILE;
  ports_ = std::make_unique<Ports>();
  if (const int failed = ports_->Start(socket, threads)) return failed;
  const bool usable = aegis && HasAegis();
  builder_ = TableBuilder(threads, std::move(atlas), [this] { return ports_->OpenShared(); });
  for (size_t i = 0; i < threads; ++i) {
    egress_.emplace_back(usable, &bell_);
    ingress_.emplace_back(i, ports_.get(), usable, &totals_, &egress_, &bell_);
  }
  parts_.resize(threads);
  Publish(std::make_shared<const Table>());
  for (size_t i = 0; i < threads; ++i) {
    threads_.push_back(Spawn("arctic-tun-out", i, &egress_[i]));
    threads_.push_back(Spawn("arctic-tun-in", i, &ingress_[i]));
  }
  running_ = true;
  return 0;
}

// A peer's new key wakes only that peer's egress thread. An ingress thread takes the table with its next datagram.
void Loop::Publish(const std::shared_ptr<const Table>& table) {
  ports_->Steer(*table);
  for (size_t i = 0; i < egress_.size(); ++i) {
    Table part{{}, {}, table->treatments};
    for (const PeerEntry& entry : table->peers)
      if (entry.peer->home == i) part.peers.push_back(entry);
    if (parts_[i] && parts_[i]->peers == part.peers && parts_[i]->treatments == part.treatments) continue;
    parts_[i] = std::make_shared<const Table>(std::move(part));
    egress_[i].slot.Put(parts_[i]);
    egress_[i].slot.Wake();
  }
  for (Ingress& ingress : ingress_) ingress.slot.Put(table);
}

void Loop::Stop() {
  if (!running_) return;
  running_ = false;
  for (Egress& egress : egress_) egress.slot.Stop();
  for (Ingress& ingress : ingress_) ingress.slot.Stop();
  for (std::thread& thread : threads_) thread.join();
  threads_.clear();
  ingress_.clear();
  egress_.clear();
  parts_.clear();
  builder_ = TableBuilder();
  ports_.reset();
}

int Loop::Apply(const uint8_t* bytes, size_t length) {
  if (!running_) return -ECANCELED;
  std::shared_ptr<const Table> table;
  const int failed = builder_.Build(bytes, length, &table);
  if (failed != 0) return failed;
  Publish(table);
  return 0;
}

bool Loop::NoteRequest(uint32_t peer, const Askers::Ends& request) {
  if (builder_.known().count(peer) == 0) return false;
  builder_.askers().NoteRequest(request, static_cast<uint32_t>(time(nullptr)));
  return true;
}

bool Loop::Probe(uint32_t peer, PathNumber path, uint16_t size, uint64_t ticket, Target target) {
  const auto found = builder_.known().find(peer);
  if (!running_ || found == builder_.known().end()) return false;
  const std::vector<PathEntry>& paths = found->second.paths;
  const auto one = std::find_if(paths.begin(), paths.end(), [path](const PathEntry& entry) { return entry.path->number == path; });
  if (one == paths.end()) return false;
  Signal probe{path, kProbe, size, ticket};
  const int64_t now = Microseconds(MonotonicNanoseconds());
  one->path->Expire(now);
  const size_t home = found->second.peer->home;
  const auto fresh = target == Target::kFresh ? ports_->OpenFresh(home) : nullptr;
  if (target == Target::kFresh && !fresh) return false;
  if (target == Target::kUdp) probe.to.emplace(one->path->udp_ends());
  else if (target != Target::kCurrent) probe.to.emplace(fresh ? one->path->Try(fresh, now) : one->path->ends(true));
  found->second.peer->Queue(probe, paths.size());
  egress_[home].slot.Wake();
  return true;
}

bool Loop::Knock(uint32_t peer, const sockaddr_in6& to) {
  const auto found = builder_.known().find(peer);
  if (!running_ || found == builder_.known().end()) return false;
  found->second.peer->Queue({0, kProbe, 0, 0, Ends{{to}}}, found->second.paths.size());
  egress_[found->second.peer->home].slot.Wake();
  return true;
}

bool Loop::Attach(uint32_t peer, PathNumber path, int fd, bool is_dialer) {
  const auto found = builder_.known().find(peer);
  if (!running_ || found == builder_.known().end()) return false;
  for (const PathEntry& one : found->second.paths) {
    if (one.path->number != path) continue;
    one.path->Attach(fd < 0 ? nullptr : ports_->OpenLink(fd, is_dialer, found->second.peer->home));
    return true;
  }
  return false;
}

std::string Loop::TakeUsage() {
  Usage::Taken taken;
  for (Egress& egress : egress_) egress.usage().Take(&taken);
  for (Ingress& ingress : ingress_) ingress.usage.Take(&taken);
  return UsageJson(taken, [](uint32_t number) { return std::to_string(number); });
}

}  // namespace arctic::tunnel
