// The entry: turns captured SYNs and connections into flows, and finds each a link.
#pragma once

#include "../config/own_host.h"
#include "../peer/lines.h"
#include "../peer/pool.h"
#include "../peer/spreader.h"
#include "admission.h"
#include "junction.h"

namespace arctic::relay {

class Entry : public FlowOwner {
 public:
  Entry(Thread& thread, Directory& directory, Capacity& capacity, Flows& flows, Pool& pool, Spreader& spreader, Lines& lines,
        Mail& mail, const OwnHost& own_host, Destinations& destinations, Junction& junction)
      : thread_(thread), directory_(directory), capacity_(capacity), flows_(flows), pool_(pool), spreader_(spreader), lines_(lines),
        mail_(mail), own_host_(own_host), destinations_(destinations), junction_(junction) {}

  void Listen(const SharedSyns& listen);
  void OnSyns();
  // One that this thread or the first has read.
  void OnSyn(Syn syn);
  void Accept(int fd, const sockaddr_storage& from, uint16_t listen_port);
  // A connection that another thread has accepted.
  void OnForwarded(Captured captured);
  // Finds the flow a link: to its own exit if it is suspended, else to its service's.
  void Lease(Flow* flow);
  // Starts a suspended flow over, of which no byte has left.
  void Reopen(Flow* flow);
  // Finds another link for a flow without an id that has lost its own. False if the flow has to end.
  bool Retry(Flow* flow);
  // Flows that wait for a link to this peer follow their service to another exit, to KCP, or to a better path.
  void Redirect(Peer* peer);
  // Call at the end of each round: sends the flows that need KCP to the home of their peer.
  void Exchange();
  void Stop();

 private:
  void OnOpened(Flow* flow) override;
  void OnClosing(Flow* flow, int error) override;
  void OnSuspended(Flow* flow) override { Lease(flow); }
  void OnEnded(Flow* flow) override;
  void OnReleased(Link* link) override { pool_.OnReleased(link); }
  void Redirect(Path* path);
  void Take(Captured captured);
  bool IsCrowded(const ServiceState& service);
  void TellCrowded(const ServiceState& service);
  size_t ThreadFor(const ServiceState* service, const Open& open);
  Peer* PeerOf(const Flow* flow) { return flow->suspended() ? flow->resume.peer : directory_.PeerOf(flow->service->config->peer); }
  bool IsAway(const Flow* flow, const Peer* peer) const;
  void NoteClient(const ServiceState& service, const Address& source);
  void RefuseStray(Captured captured);

  Thread& thread_;
  Directory& directory_;
  Capacity& capacity_;
  Flows& flows_;
  Pool& pool_;
  Spreader& spreader_;
  Lines& lines_;
  Mail& mail_;
  const OwnHost& own_host_;
  Destinations& destinations_;
  Junction& junction_;
  // Only on a kernel with packet queues.
  std::unique_ptr<Admission> admission_;
  Pollable syns_{Pollable::Kind::kSyns};
  // They wait for Exchange.
  FlowSet leaving_;
  // The last source that was this host's own. A host without clients need not ask the kernel for each connection.
  std::string own_source_;
  bool stopped_ = false;
};

}  // namespace arctic::relay
