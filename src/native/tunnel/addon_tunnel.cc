// The tunnel's loop for TypeScript. JavaScript holds integer slots, never pointers.
#include <errno.h>

#include "../atlas_handle.h"
#include "../crypto/aegis128l.h"
#include "../slots.h"
#include "loop.h"

namespace arctic {
namespace {

using tunnel::Loop;
using Loops = Slots<Loop>;

// tunnelOpen(udpFd, aegis, threads, atlas?): a slot or -errno. The threads run from here on.
napi_value Open(napi_env env, napi_callback_info info) {
  Arguments args(env, info);
  const int fd = args.Int(0);
  const bool aegis = args.Int(1) != 0;
  const int threads = args.Int(2);
  if (!args.ok()) return nullptr;
  auto atlas = AtlasArgument(env, args, 3);
  if (threads < 1 || !atlas) return Number(env, -EINVAL);
  auto loop = std::make_shared<Loop>();
  const int failed = loop->Start(fd, aegis, static_cast<size_t>(threads), std::move(atlas));
  if (failed < 0) return Number(env, failed);
  return Number(env, Loops::Add(env, std::move(loop)));
}

// tunnelApply(slot, snapshot): 0 or -errno.
int64_t Apply(int slot, Bytes bytes) {
  const auto loop = Loops::Find(slot);
  return loop ? loop->Apply(bytes.data, bytes.length) : -ENOENT;
}

// tunnelPolicy(slot, id, policy): 0 or -errno; without a policy the one of that id is forgotten. For the next snapshot.
int64_t Policy(int slot, uint32_t id, std::optional<Bytes> bytes) {
  const auto loop = Loops::Find(slot);
  if (!loop) return -ENOENT;
  if (!bytes) {
    loop->DropPolicy(id);
    return 0;
  }
  return loop->SetPolicy(id, bytes->data, bytes->length) ? 0 : -EINVAL;
}

// tunnelName(slot, peer, peerId): 0 or -errno. For the snapshot that brings the peer.
int64_t Name(int slot, uint32_t peer, const std::string& name) {
  const auto loop = Loops::Find(slot);
  if (loop) loop->Name(peer, name);
  return loop ? 0 : -ENOENT;
}

// tunnelOpener(slot, peer, addresses, protocol, from, to): 0 or -errno.
int64_t Opener(int slot, uint32_t peer, Bytes addresses, uint8_t protocol, uint16_t from, uint16_t to) {
  if (addresses.length != 8 && addresses.length != 32) return -EINVAL;
  const size_t width = addresses.length / 2;
  const auto loop = Loops::Find(slot);
  return loop && loop->NoteRequest(peer, {addresses.data, addresses.data + width, width, protocol, from, to}) ? 0 : -ENOENT;
}

// tunnelProbe(slot, peer, path, size, ticket, target): 0 or -errno.
int64_t Probe(int slot, uint32_t peer, uint8_t path, uint16_t size, uint64_t ticket, uint8_t target) {
  if (target > static_cast<uint8_t>(tunnel::Target::kUdp)) return -EINVAL;
  const auto loop = Loops::Find(slot);
  return loop && loop->Probe(peer, path, size, ticket, static_cast<tunnel::Target>(target)) ? 0 : -ENOENT;
}

// tunnelKnock(slot, peer, sockaddr): 0 or -errno.
int64_t Knock(int slot, uint32_t peer, Bytes address) {
  UdpName name{};
  if (address.length > sizeof name) return -EINVAL;
  memcpy(&name, address.data, address.length);
  const auto loop = Loops::Find(slot);
  return loop && loop->Knock(peer, name.mapped()) ? 0 : -ENOENT;
}

// tunnelAttach(slot, peer, path, fd, isDialer): 0, and the threads own the descriptor; or -errno.
int64_t Attach(int slot, uint32_t peer, uint8_t path, int fd, int is_dialer) {
  const auto loop = Loops::Find(slot);
  return loop && loop->Attach(peer, path, fd, is_dialer != 0) ? 0 : -ENOENT;
}

// tunnelRead(slot): the counters that have changed (readings.h), or null in JSON.
std::string Read(int slot) {
  const auto loop = Loops::Find(slot);
  return loop ? loop->Read() : "null";
}

// tunnelBell(slot, arms): silences the bell, and answers its descriptor or -errno.
int64_t ResetBell(int slot, int arms) {
  const auto loop = Loops::Find(slot);
  if (!loop) return -ENOENT;
  loop->bell().Reset(arms != 0);
  return loop->bell().fd();
}

std::string TakeUsage(int slot) {
  const auto loop = Loops::Find(slot);
  return loop ? loop->TakeUsage() : "[]";
}

int64_t PrepareTun(int fd) {
  return tunnel::PrepareTun(fd);
}

napi_value HasAes(napi_env env, napi_callback_info) { return Number(env, arctic::HasAesInstructions() ? 1 : 0); }

napi_value HasAegis(napi_env env, napi_callback_info) { return Number(env, arctic::HasAegis() ? 1 : 0); }

}  // namespace

void RegisterTunnel(napi_env env, napi_value exports) {
  Export(env, exports, "tunnelOpen", Open);
  Export(env, exports, "tunnelClose", Loops::Close);
  Export<Apply>(env, exports, "tunnelApply");
  Export<Policy>(env, exports, "tunnelPolicy");
  Export<Name>(env, exports, "tunnelName");
  Export<Opener>(env, exports, "tunnelOpener");
  Export<Probe>(env, exports, "tunnelProbe");
  Export<Knock>(env, exports, "tunnelKnock");
  Export<Attach>(env, exports, "tunnelAttach");
  Export<Read>(env, exports, "tunnelRead");
  Export<ResetBell>(env, exports, "tunnelBell");
  Export<TakeUsage>(env, exports, "tunnelTakeUsage");
  Export<PrepareTun>(env, exports, "tunnelPrepareTun");
  Export(env, exports, "tunnelHasAes", HasAes);
  Export(env, exports, "tunnelHasAegis", HasAegis);
}

}  // namespace arctic
