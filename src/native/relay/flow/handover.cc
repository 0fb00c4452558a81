#include "handover.h"

#include <errno.h>
#include <fcntl.h>

namespace arctic::relay {
namespace {

// For one peer. A witness that gets data ends with RST, so one is not enough.
constexpr size_t kWitnesses = 4;

void CloseLinks(Thread& thread, Links& links, ParcelWriter& parcel) {
  std::unordered_map<const Peer*, size_t> witnesses;
  for (Link* link : links.Snapshot()) {
    if (link->dead) continue;
    const bool quiet = link->flow == nullptr && link->tail == nullptr && link->pinged_at <= link->heard_at && link->out.empty();
    const bool witness =
        quiet && link->dialer() && link->established() && link->stream == nullptr && witnesses[link->peer]++ < kWitnesses;
    Descriptor copy(witness ? fcntl(link->fd, F_DUPFD_CLOEXEC, 0) : -1);
    thread.Unwatch(link);
    links.Close(link, "the agent restarts");
    if (copy.fd() >= 0) parcel.AddWitness(std::move(copy));
  }
}

void Store(Flow* flow, ParcelWriter& parcel) {
  const Continuity& resume = flow->resume;
  std::vector<uint8_t> retained(resume.replay.size());
  resume.replay.Copy(resume.replay.start(), retained.data(), retained.size());
  StoredFlow stored;
  stored.side = flow->side;
  stored.peer = resume.peer->id;
  stored.open = flow->open;
  stored.has_socket = flow->fd >= 0;
  stored.transparent = flow->service->config->transparent;
  stored.connecting = flow->connecting();
  stored.connected = flow->connected();
  stored.urgent = flow->urgent;
  stored.sent_finish = flow->sent == Ended::kFinished;
  stored.received_finish = flow->received == Ended::kFinished;
  stored.ends = flow->ends;
  stored.opened_under = resume.opened_under;
  stored.begun_at = flow->begun_at;
  stored.suspended_at = resume.suspended_at;
  stored.bytes_in = flow->bytes_in;
  stored.bytes_out = flow->bytes_out;
  stored.acknowledged = resume.acknowledged;
  stored.open_us = flow->open_us;
  stored.attempt = resume.attempt;
  stored.resumes = resume.count;
  stored.parked = {reinterpret_cast<const char*>(flow->parked.data()) + flow->parked_at, flow->parked.size() - flow->parked_at};
  stored.retained = {reinterpret_cast<const char*>(retained.data()), retained.size()};
  Memory::Unlock(flow);
  parcel.AddFlow(stored, std::exchange(flow->fd, -1));
  flow->local = Local::kClosed;
  flow->resume.replay.DropBefore(flow->bytes_in);
}

}  // namespace

void HandOver(Thread& thread, Links& links, Flows& flows, ParcelWriter& parcel) {
  for (Flow* flow : flows.Snapshot()) {
    if (!flow->resumable() || flow->junction != 0) flows.Reset(flow, ECONNABORTED);
  }
  CloseLinks(thread, links, parcel);
  for (Flow* flow : flows.all()) {
    if (flow->suspended() && !flow->held()) Store(flow, parcel);
  }
}

Flow* TakeOver(Inheritance::Heir& heir, FlowOwner* owner, Directory& directory, Capacity& capacity, Flows& flows) {
  const StoredFlow& stored = heir.flow;
  std::shared_ptr<ServiceState> service = directory.Find(stored.side, stored.open.service);
  if (service == nullptr || !service->config->HasExit(stored.peer) || (stored.transparent && !service->config->transparent) ||
      !capacity.AdmitFlow(*service, stored.side)) {
    return nullptr;
  }
  Flow* flow = flows.Begin(heir.socket.Release(), stored.side, owner, service);
  flow->open = stored.open;
  if (stored.connecting) flow->local = Local::kConnecting;
  if (stored.connected) flow->destination = Destination::kConnected;
  flow->urgent = stored.urgent;
  flow->sent = stored.sent_finish ? Ended::kFinished : Ended::kNo;
  flow->received = stored.received_finish ? Ended::kFinished : Ended::kNo;
  flow->ends = stored.ends;
  flow->begun_at = std::min(flow->begun_at, stored.begun_at);
  flow->bytes_in = stored.bytes_in;
  flow->bytes_out = stored.bytes_out;
  flow->open_us = stored.open_us;
  flow->parked.assign(stored.parked.begin(), stored.parked.end());
  Continuity& resume = flow->resume;
  resume.peer = directory.PeerOf(stored.peer);
  resume.opened_under = stored.opened_under;
  resume.acknowledged = stored.acknowledged;
  resume.attempt = stored.attempt;
  resume.count = stored.resumes;
  resume.replay.DropBefore(stored.bytes_in - stored.retained.size());
  resume.replay.Append(&flows.replays(), reinterpret_cast<const uint8_t*>(stored.retained.data()), stored.retained.size());
  flows.Adopt(flow, owner, std::move(service), resume.peer);
  if (!flows.Suspend(flow, nullptr)) flows.Reset(flow, ECONNRESET);
  // The wait began under the agent before.
  if (flow->suspended()) resume.suspended_at = std::min(resume.suspended_at, stored.suspended_at);
  return flow;
}

}  // namespace arctic::relay
