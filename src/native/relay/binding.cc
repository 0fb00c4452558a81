// The relay's face to JavaScript: slots, commands as Buffers, events and counters as text. No callback enters V8 from
// the relay's threads; they signal `relayEventFd`, which TypeScript polls.
#include <errno.h>

#include <map>
#include <memory>
#include <mutex>

#include "../atlas_handle.h"
#include "../napi.h"
#include "core/parcel.h"
#include "ends/syn_queue.h"
#include "relay.h"

namespace {

using arctic::Arguments;
using arctic::Number;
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

napi_value Text(napi_env env, const std::string& text) {
  napi_value result = nullptr;
  napi_create_string_utf8(env, text.data(), text.size(), &result);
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

napi_value RelayEventFd(napi_env env, napi_callback_info info) {
  Arguments args(env, info);
  Relay* relay = Find(args.Int(0));
  if (!args.ok()) return nullptr;
  return Number(env, relay == nullptr ? -EBADF : relay->events().fd());
}

// One command (native-commands.ts); 0 or -errno.
napi_value RelayCommand(napi_env env, napi_callback_info info) {
  Arguments args(env, info);
  Relay* relay = Find(args.Int(0));
  const arctic::Bytes bytes = args.Buffer(1);
  if (!args.ok()) return nullptr;
  if (relay == nullptr) return Number(env, -EBADF);
  auto command = arctic::relay::DecodeCommand(bytes.data, bytes.length);
  if (!command) return Number(env, -EINVAL);
  relay->Post(std::move(*command));
  return Number(env, 0);
}

napi_value RelayEvents(napi_env env, napi_callback_info info) {
  Arguments args(env, info);
  Relay* relay = Find(args.Int(0));
  if (!args.ok()) return nullptr;
  return Text(env, relay == nullptr ? std::string() : relay->events().Drain());
}

napi_value RelayStats(napi_env env, napi_callback_info info) {
  Arguments args(env, info);
  Relay* relay = Find(args.Int(0));
  if (!args.ok()) return nullptr;
  return Text(env, relay == nullptr ? std::string() : relay->Stats());
}

// The view that an event `flows` has announced.
napi_value RelayFlows(napi_env env, napi_callback_info info) {
  Arguments args(env, info);
  Relay* relay = Find(args.Int(0));
  const uint32_t token = static_cast<uint32_t>(args.Int(1));
  if (!args.ok()) return nullptr;
  return Text(env, relay == nullptr ? std::string() : relay->events().TakeSample(token));
}

napi_value RelayOpenTestFlow(napi_env env, napi_callback_info info) {
  Arguments args(env, info);
  Relay* relay = Find(args.Int(0));
  const auto mark = static_cast<uint32_t>(args.Long(1));
  if (!args.ok()) return nullptr;
  return Number(env, relay == nullptr ? -EBADF : relay->OpenTestFlow(mark));
}

napi_value RelayTestFlows(napi_env env, napi_callback_info info) {
  Arguments args(env, info);
  Relay* relay = Find(args.Int(0));
  if (!args.ok()) return nullptr;
  return Text(env, relay == nullptr ? std::string() : relay->events().TakeTestFlows());
}

// A call without further arguments; 0 or -errno.
template <void (Relay::*kCall)()>
napi_value RelayCall(napi_env env, napi_callback_info info) {
  Arguments args(env, info);
  Relay* relay = Find(args.Int(0));
  if (!args.ok()) return nullptr;
  if (relay != nullptr) (relay->*kCall)();
  return Number(env, relay == nullptr ? -EBADF : 0);
}

napi_value RelayHandOver(napi_env env, napi_callback_info info) {
  Arguments args(env, info);
  Relay* relay = Find(args.Int(0));
  if (!args.ok()) return nullptr;
  return Number(env, relay == nullptr ? -EBADF : relay->HandOver());
}

napi_value RelayTakeListeners(napi_env env, napi_callback_info info) {
  Arguments args(env, info);
  const int parcel = args.Int(0);
  if (!args.ok()) return nullptr;
  std::string text;
  for (auto& listener : arctic::relay::TakeListeners(parcel)) text += std::to_string(listener.Release()) + '\n';
  return Text(env, text);
}

napi_value RelayInherit(napi_env env, napi_callback_info info) {
  Arguments args(env, info);
  Relay* relay = Find(args.Int(0));
  const int parcel = args.Int(1);
  if (!args.ok()) return nullptr;
  if (relay != nullptr) relay->Inherit(parcel);
  return Number(env, relay == nullptr ? -EBADF : 0);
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
  arctic::Export(env, exports, "relayEventFd", RelayEventFd);
  arctic::Export(env, exports, "relayCommand", RelayCommand);
  arctic::Export(env, exports, "relayEvents", RelayEvents);
  arctic::Export(env, exports, "relayStats", RelayStats);
  arctic::Export(env, exports, "relayFlows", RelayFlows);
  arctic::Export(env, exports, "relayOpenTestFlow", RelayOpenTestFlow);
  arctic::Export(env, exports, "relayTestFlows", RelayTestFlows);
  arctic::Export(env, exports, "relayHoldListeners", RelayCall<&Relay::HoldListeners>);
  arctic::Export(env, exports, "relayHandOver", RelayHandOver);
  arctic::Export(env, exports, "relayTakeListeners", RelayTakeListeners);
  arctic::Export(env, exports, "relayInherit", RelayInherit);
  arctic::Export(env, exports, "relayAdopt", RelayCall<&Relay::Adopt>);
  arctic::Export(env, exports, "relayStop", RelayStop);
  return exports;
}
