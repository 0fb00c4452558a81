// The relay's face to JavaScript: slots, commands as objects, events and counters as JSON. No callback enters V8 from
// the relay's threads; they signal `relayEventFd`, which TypeScript polls.
#include <errno.h>

#include "../atlas_handle.h"
#include "../slots.h"
#include "core/parcel.h"
#include "ends/trials.h"
#include "read_command.h"
#include "relay.h"

namespace arctic::relay {
namespace {

using Relays = Slots<Relay>;

// Starts a relay with so many threads; answers its slot or -errno.
napi_value Start(napi_env env, napi_callback_info info) {
  Arguments args(env, info);
  const int threads = args.Int(0);
  if (!args.ok()) return nullptr;
  auto atlas = AtlasArgument(env, args, 1);
  if (threads < 1 || !atlas) return Number(env, -EINVAL);
  auto relay = std::make_shared<Relay>(static_cast<size_t>(threads), std::move(atlas));
  const int error = relay->Start();
  return Number(env, error < 0 ? error : Relays::Add(env, std::move(relay)));
}

napi_value Post(napi_env env, napi_callback_info info) {
  Arguments args(env, info);
  const auto relay = Relays::Find(args.Int(0));
  if (!args.ok()) return nullptr;
  Command command;
  Fields fields(env, args.raw(1));
  Read(fields, command);
  if (!fields.ok()) return nullptr;
  if (relay) relay->Post(std::move(command));
  return Number(env, relay ? 0 : -EBADF);
}

int EventFd(int slot) {
  const auto relay = Relays::Find(slot);
  return relay ? relay->events().fd() : -EBADF;
}

std::string TakeEvents(int slot) {
  const auto relay = Relays::Find(slot);
  if (!relay) return "[]";
  Json events = relay->events().Drain();
  relay->events().TakeSockets(&events);
  return events.text();
}

std::string Stats(int slot) {
  const auto relay = Relays::Find(slot);
  return relay ? relay->Stats().text() : "null";
}

std::string TakeUsage(int slot) {
  const auto relay = Relays::Find(slot);
  return relay ? relay->counters().TakeUsage() : "[]";
}

std::string ListenersOf(int parcel) {
  Json listeners = Json::Array();
  for (Descriptor& listener : TakeListeners(parcel)) listeners.Push(listener.Release());
  return listeners.text();
}

int OpenTestFlow(int slot, uint32_t mark) {
  const auto relay = Relays::Find(slot);
  return relay ? relay->OpenTestFlow(mark) : -EBADF;
}

int AcceptLink(int slot, int fd, Bytes head) {
  const auto relay = Relays::Find(slot);
  return relay ? relay->AcceptLink(fd, {head.data, head.data + head.length}) : -EBADF;
}

std::string ClientOf(int slot, int fd, Bytes sockaddr) {
  const auto relay = Relays::Find(slot);
  sockaddr_storage destination{};
  memcpy(&destination, sockaddr.data, std::min(sockaddr.length, sizeof destination));
  return relay ? relay->ClientOf(fd, destination).text() : "null";
}

int ListenTrials(int slot, uint16_t queue) {
  const auto relay = Relays::Find(slot);
  const int fd = relay ? SynQueue::Bind(queue) : -EBADF;
  if (fd >= 0) relay->trials().Listen(fd, queue);
  return std::min(fd, 0);
}

int SetDevice(int slot, std::string peer, int fd) {
  const auto relay = Relays::Find(slot);
  if (relay) relay->trials().SetDevice(peer, fd);
  return relay ? 0 : -EBADF;
}

int HandOver(int slot) {
  const auto relay = Relays::Find(slot);
  return relay ? relay->HandOver() : -EBADF;
}

int Inherit(int slot, int parcel) {
  const auto relay = Relays::Find(slot);
  if (relay) relay->Inherit(parcel);
  return relay ? 0 : -EBADF;
}

template <void (Relay::*kMethod)()>
int Method(int slot) {
  const auto relay = Relays::Find(slot);
  if (relay) (*relay.*kMethod)();
  return relay ? 0 : -EBADF;
}

}  // namespace
}  // namespace arctic::relay

NAPI_MODULE_INIT() {
  using namespace arctic;
  using namespace arctic::relay;
  Export(env, exports, "relayAtlas", NewAtlas);
  Export(env, exports, "relayStart", Start);
  Export(env, exports, "relayCommand", Post);
  Export(env, exports, "relayStop", Relays::Close);
  Export<SynQueue::Bind>(env, exports, "relayBindQueue");
  Export<ListenTrials>(env, exports, "relayListenTrials");
  Export<SetDevice>(env, exports, "relaySetDevice");
  Export<EventFd>(env, exports, "relayEventFd");
  Export<TakeEvents>(env, exports, "relayEvents");
  Export<Stats>(env, exports, "relayStats");
  Export<TakeUsage>(env, exports, "relayTakeUsage");
  Export<ListenersOf>(env, exports, "relayTakeListeners");
  Export<OpenTestFlow>(env, exports, "relayOpenTestFlow");
  Export<Method<&Relay::HoldListeners>>(env, exports, "relayHoldListeners");
  Export<AcceptLink>(env, exports, "relayAcceptLink");
  Export<ClientOf>(env, exports, "relayClientOf");
  Export<HandOver>(env, exports, "relayHandOver");
  Export<Inherit>(env, exports, "relayInherit");
  Export<Method<&Relay::Adopt>>(env, exports, "relayAdopt");
  return exports;
}
