#include "relay.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <signal.h>

#include "loop.h"

namespace arctic::relay {
namespace {

void* RunLoop(void* loop) {
  static_cast<Loop*>(loop)->Run();
  return nullptr;
}

}  // namespace

Relay::Relay(size_t threads, std::shared_ptr<line::Atlas> atlas) : shared_(std::make_unique<Shared>(threads, std::move(atlas))) {}

Relay::~Relay() { Stop(); }

Trials& Relay::trials() { return shared_->trials; }

Counters& Relay::counters() { return shared_->counters; }

Json Relay::Stats() { return counters().Stats(MonotonicUs(), &told_); }

Events& Relay::events() { return shared_->events; }

int Relay::Start() {
  for (size_t index = 0; index < counters().threads.size(); index += 1) {
    loops_.push_back(std::make_unique<Loop>(index, *shared_));
    if (!loops_.back()->usable() || events().fd() < 0) return -EMFILE;
  }
  // Signals are Node's business: the threads inherit a mask that takes none.
  sigset_t all, before;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  int error = 0;
  for (const std::unique_ptr<Loop>& loop : loops_) {
    pthread_t thread;
    error = pthread_create(&thread, nullptr, RunLoop, loop.get());
    if (error != 0) break;
    pthread_setname_np(thread, ("arctic-relay-" + std::to_string(threads_.size())).c_str());
    threads_.push_back(thread);
  }
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
  return -error;
}

void Relay::Stop() { Join(nullptr); }

void Relay::HoldListeners() {
  for (const std::weak_ptr<Descriptor>& listener : carrier_listeners_) {
    if (std::shared_ptr<Descriptor> held = listener.lock()) held_listeners_.push_back(std::move(held));
  }
}

int Relay::HandOver() {
  ParcelWriter parcel;
  Join(&parcel);
  std::vector<int> listeners;
  for (const std::shared_ptr<Descriptor>& listener : held_listeners_) listeners.push_back(listener->fd());
  shared_->rosters.ForEach([&](const std::string& peer, Roster& roster) { parcel.AddRecollection(peer, roster.Save()); });
  const int sealed = parcel.Seal(listeners);
  if (sealed >= 0) events().Emit("handed-over", {{"connections", parcel.connections()}});
  return sealed;
}

void Relay::Inherit(int parcel) {
  inheritance_ = std::make_unique<Inheritance>(parcel);
  for (const Inheritance::Heir& heir : inheritance_->heirs()) {
    shared_->rosters.Of(heir.flow.peer).Claim(heir.flow.side, heir.flow.open.id);
  }
  for (const auto& [peer, recollection] : inheritance_->recollections())
    shared_->rosters.Of(peer).Restore(recollection, MonotonicUs());
}

void Relay::Adopt() {
  if (inheritance_ != nullptr) shared_->mail.Send(kFirstThread, std::move(inheritance_));
}

void Relay::Join(ParcelWriter* parcel) {
  shared_->mail.Broadcast(Quit{});
  for (const pthread_t thread : std::exchange(threads_, {})) pthread_join(thread, nullptr);
  for (const std::unique_ptr<Loop>& loop : loops_) loop->Finish(parcel);
  loops_.clear();
}

int Relay::OpenTestFlow(uint32_t mark) {
  if (!shared_->capacity.AdmitSocket()) return -ENOBUFS;
  int ends[2];
  if (!OpenPair(ends)) {
    const int error = errno;
    shared_->capacity.RemoveSocket();
    return -error;
  }
  shared_->mail.Send(kFirstThread, Captured{Descriptor(ends[0]), mark, Open{}});
  return ends[1];
}

int Relay::AcceptLink(int fd, std::vector<uint8_t> head) {
  // A dialer sends nothing more before it is answered.
  if (head.size() > kHelloLength) return -EPROTO;
  sockaddr_storage from;
  if (socklen_t length = sizeof from; getpeername(fd, reinterpret_cast<sockaddr*>(&from), &length) < 0) return -errno;
  Descriptor copy(fcntl(fd, F_DUPFD_CLOEXEC, 3));
  if (copy.fd() < 0) return -errno;
  shared_->mail.Send(api_links_++ % counters().threads.size(), ApiLink{std::move(copy), from, std::move(head)});
  return 0;
}

Json Relay::ClientOf(int fd, const sockaddr_storage& destination) {
  sockaddr_storage source;
  if (socklen_t length = sizeof source; getpeername(fd, reinterpret_cast<sockaddr*>(&source), &length) < 0) return nullptr;
  Address from, to;
  uint16_t from_port = 0, to_port = 0;
  FromSockaddr(source, &from, &from_port);
  FromSockaddr(destination, &to, &to_port);
  const std::optional<Dials::Client> client = shared_->dialed.Find(from, from_port, to, to_port);
  if (!client) return nullptr;
  return {{"serviceId", client->service}, {"address", AddressText(client->address)}, {"hubs", client->hubs}};
}

void Relay::Post(Command command) {
  // The part of a command that is done once for all threads.
  const Overloaded prepare{
      [this](Limits& limits) -> Order {
        shared_->capacity.SetLimits(limits);
        own_mark_ = limits.own_mark;
        counters().retained.budget = limits.resume_timeout == 0 ? 0 : limits.resume_budget;
        return limits;
      },
      [this](Configure& config) -> Order {
        entries_ = NextServices(std::move(entries_), std::move(config.entries), Side::kEntry, &counters(), MonotonicUs());
        exits_ = NextServices(std::move(exits_), std::move(config.exits), Side::kExit, &counters(), MonotonicUs());
        return Configuration{entries_, exits_, std::move(config.peers)};
      },
      [this](Listen& listen) -> Order {
        // accept4 runs until EAGAIN.
        fcntl(listen.fd, F_SETFL, fcntl(listen.fd, F_GETFL) | O_NONBLOCK);
        // Accepted connections inherit it, which saves a call for each.
        SetInt(listen.fd, IPPROTO_TCP, TCP_NODELAY, 1);
        const auto socket = std::make_shared<Descriptor>(listen.fd);
        if (!listen.captured) carrier_listeners_.push_back(socket);
        return SharedListener{socket, listen.captured, listen.port};
      },
      [this](ListenDatagrams& listen) -> Order {
        const auto listeners = std::make_shared<kcp::Listeners>(listen.port, static_cast<int>(own_mark_), counters().threads.size());
        if (listeners->error != 0) events().Emit("datagrams", {{"port", listen.port}, {"error", listeners->error}});
        return listeners;
      },
      [](ListenSyns& listen) -> Order { return SharedSyns{std::make_shared<Descriptor>(listen.fd), listen.queue}; },
      [](auto& other) -> Order { return std::move(other); },
  };
  shared_->mail.Broadcast(std::visit(prepare, command));
}

}  // namespace arctic::relay
