// The relay's face to JavaScript: slots, commands as objects, events and counters as JSON. No callback enters V8 from
// the relay's threads; they signal `relayEventFd`, which TypeScript polls.
#include <errno.h>

#include <map>
#include <memory>
#include <mutex>

#include "../atlas_handle.h"
#include "../napi.h"
#include "core/parcel.h"
#include "ends/syn_queue.h"
#include "read_command.h"
#include "relay.h"

namespace {

using arctic::Arguments;
using arctic::Number;
using arctic::relay::Json;
using arctic::relay::Relay;

std::mutex mutex;
std::map<int, std::unique_ptr<Relay>> relays;
int next_slot = 1;

Relay* Find(int slot) {
  const std::lock_guard<std::mutex> lock(mutex);
  const auto found = relays.find(slot);
  return found == relays.end() ? nullptr : found->second.get();
}

std::unique_ptr<Relay> Remove(int slot) {
  const std::lock_guard<std::mutex> lock(mutex);
  const auto found = relays.find(slot);
  if (found == relays.end()) return nullptr;
  std::unique_ptr<Relay> relay = std::move(found->second);
  relays.erase(found);
  return relay;
}

// The environment goes (process exit, end of a worker): the threads must not outlive it.
void OnEnvironmentEnd(void* data) { Remove(static_cast<int>(reinterpret_cast<intptr_t>(data))); }

napi_value Result(napi_env env, int number) { return Number(env, number); }

napi_value Result(napi_env env, const Json& json) {
  napi_value result = nullptr;
  napi_create_string_utf8(env, json.text().data(), json.text().size(), &result);
  return result;
}

// Starts a relay with so many threads; answers its slot or -errno.
napi_value RelayStart(napi_env env, napi_callback_info info) {
  Arguments args(env, info);
  const int threads = args.Int(0);
  if (!args.ok()) return nullptr;
  auto atlas = arctic::AtlasArgument(env, args, 1);
  if (threads < 1 || !atlas) return Number(env, -EINVAL);
  auto relay = std::make_unique<Relay>(static_cast<size_t>(threads), std::move(atlas));
  const int error = relay->Start();
  if (error < 0) return Number(env, error);
  int slot = 0;
  {
    const std::lock_guard<std::mutex> lock(mutex);
    slot = next_slot++;
    relays.emplace(slot, std::move(relay));
  }
  napi_add_env_cleanup_hook(env, OnEnvironmentEnd, reinterpret_cast<void*>(static_cast<intptr_t>(slot)));
  return Number(env, slot);
}

napi_value RelayBindQueue(napi_env env, napi_callback_info info) {
  Arguments args(env, info);
  const auto number = static_cast<uint16_t>(args.Int(0));
  if (!args.ok()) return nullptr;
  return Number(env, arctic::relay::SynQueue::Bind(number));
}

// Calls a function with the relay whose slot is the first argument. A wrong second argument throws before the call.
template <auto kCall>
napi_value OnRelay(napi_env env, napi_callback_info info) {
  Arguments args(env, info);
  Relay* relay = Find(args.Int(0));
  const int64_t number = args.Has(1) ? args.Long(1) : -1;
  if (!args.ok()) return nullptr;
  return relay == nullptr ? Number(env, -EBADF) : Result(env, kCall(*relay, number));
}

int EventFd(Relay& relay, int64_t) { return relay.events().fd(); }
Json Stats(Relay& relay, int64_t) { return relay.Stats(); }
int OpenTestFlow(Relay& relay, int64_t mark) { return relay.OpenTestFlow(static_cast<uint32_t>(mark)); }
int HandOver(Relay& relay, int64_t) { return relay.HandOver(); }

Json Events(Relay& relay, int64_t) {
  Json events = relay.events().Drain();
  relay.events().TakeTestFlows(&events);
  return events;
}

int Inherit(Relay& relay, int64_t parcel) {
  relay.Inherit(static_cast<int>(parcel));
  return 0;
}

template <void (Relay::*kMethod)()>
int Call(Relay& relay, int64_t) {
  (relay.*kMethod)();
  return 0;
}

napi_value RelayCommand(napi_env env, napi_callback_info info) {
  Arguments args(env, info);
  Relay* relay = Find(args.Int(0));
  if (!args.ok()) return nullptr;
  arctic::relay::Command command;
  arctic::relay::Fields fields(env, args.raw(1));
  Read(fields, command);
  if (!fields.ok()) return nullptr;
  if (relay != nullptr) relay->Post(std::move(command));
  return Number(env, relay == nullptr ? -EBADF : 0);
}

napi_value RelayTakeListeners(napi_env env, napi_callback_info info) {
  Arguments args(env, info);
  const int parcel = args.Int(0);
  if (!args.ok()) return nullptr;
  Json listeners = Json::Array();
  for (auto& listener : arctic::relay::TakeListeners(parcel)) listeners.Push(listener.Release());
  return Result(env, listeners);
}

// Ends the threads and closes every descriptor.
napi_value RelayStop(napi_env env, napi_callback_info info) {
  Arguments args(env, info);
  const int slot = args.Int(0);
  if (!args.ok()) return nullptr;
  napi_remove_env_cleanup_hook(env, OnEnvironmentEnd, reinterpret_cast<void*>(static_cast<intptr_t>(slot)));
  const std::unique_ptr<Relay> relay = Remove(slot);
  return Number(env, relay == nullptr ? -EBADF : 0);
}

}  // namespace

NAPI_MODULE_INIT() {
  arctic::Export(env, exports, "relayAtlas", arctic::NewAtlas);
  arctic::Export(env, exports, "relayStart", RelayStart);
  arctic::Export(env, exports, "relayBindQueue", RelayBindQueue);
  arctic::Export(env, exports, "relayEventFd", OnRelay<EventFd>);
  arctic::Export(env, exports, "relayCommand", RelayCommand);
  arctic::Export(env, exports, "relayEvents", OnRelay<Events>);
  arctic::Export(env, exports, "relayStats", OnRelay<Stats>);
  arctic::Export(env, exports, "relayOpenTestFlow", OnRelay<OpenTestFlow>);
  arctic::Export(env, exports, "relayHoldListeners", OnRelay<Call<&Relay::HoldListeners>>);
  arctic::Export(env, exports, "relayHandOver", OnRelay<HandOver>);
  arctic::Export(env, exports, "relayTakeListeners", RelayTakeListeners);
  arctic::Export(env, exports, "relayInherit", OnRelay<Inherit>);
  arctic::Export(env, exports, "relayAdopt", OnRelay<Call<&Relay::Adopt>>);
  arctic::Export(env, exports, "relayStop", RelayStop);
  return exports;
}
