// KCP: the UDP sockets, and the lines (associations) to peers. All flows to a peer share one line for each path, so
// only the peer's home thread has its lines (homes.h). On the other threads KCP does not reach that peer.
#pragma once

#include "../core/mail.h"
#include "../flow/flows.h"

namespace arctic::relay {

// A UDP socket of the KCP endpoint.
struct DatagramSocket : Pollable {
  DatagramSocket() : Pollable(Kind::kDatagrams) {}
  // When epoll has named it before, and how often in a row that was only just ago.
  int64_t named_at = 0;
  int busy = 0;
  // Not watched: looked at from time to time.
  bool paused = false;
  Timer look;
};

class Lines : private kcp::Owner {
 public:
  using KnockAsker = std::function<void(const path::Id& path, uint64_t token)>;

  Lines(Thread& thread, Directory& directory, Links& links, Flows& flows, Mail& mail, std::function<void(Peer*)> on_up, KnockAsker ask)
      : thread_(thread), directory_(directory), links_(links), flows_(flows), mail_(mail), on_up_(std::move(on_up)), ask_(std::move(ask)) {}
  // The endpoint reports the end of its lines while it is destroyed.
  ~Lines() override { endpoint_.reset(); }

  void Listen(kcp::Listeners* listeners);
  // Follows the directory.
  void Want();
  void Renew(const Peer* peer);
  // `session` may be null.
  void Retire(const relay::Retire& retire, const std::shared_ptr<Session>& session);
  bool Reaches(const Peer* peer, const Flow* flow) { return LineTo(peer, flow) != nullptr; }
  // KCP reaches the peer only over a standby, while TCP has an active path.
  bool IsMetered(const Peer* peer) const;
  // Suspended flows wait for this path. `at_once`: there is another way to open it, too.
  void Hurry(const Path* path, bool at_once = false);
  void Knock(const Path* path, uint64_t token);
  // A link for one flow, or null if KCP does not reach the peer now.
  Link* Open(const Peer* peer, const Flow* flow);
  void OnDatagrams(DatagramSocket* socket);
  void OnForwarded(kcp::Misdirected datagram);
  void OnWanted(const LineWanted& wanted);
  // Call at the end of each round.
  void Flush();
  // Judges and counts the associations. It repeats itself unless the thread is idle.
  void Review();
  // At the last review, a line was waiting for an overdue answer.
  bool has_doubts() const { return has_doubts_; }

 private:
  std::shared_ptr<Session> FindSession(const SessionId& id, bool ask) override;
  kcp::Route RouteOf(const path::Id& id) override;
  size_t HomeOf(const std::string& peer) override { return directory_.PeerOf(peer)->home; }
  void Forward(size_t thread, kcp::Misdirected datagram) override;
  void ReadClock() override { thread_.ReadClock(); }
  void OnLineUp(const path::Id& id) override;
  bool AllowsHello(const path::Id& id, bool failing) override;
  void AskForKnock(const path::Id& path, uint64_t token) override { ask_(path, token); }
  void OnStreams(kcp::Line* line) override;
  void OnLineDown(kcp::Line* line, const char* reason) override;
  bool IsHome(const Peer* peer) const { return peer->home == thread_.index(); }
  kcp::Line* LineTo(const Peer* peer, const Flow* flow);
  void Watch(int fd, bool watched);
  void Judge(path::Transport* state, const kcp::Line& line);
  void Pause(DatagramSocket* socket, int64_t us);
  void Count(const Path* path, const kcp::Line& line);
  void CountPaths();

  Thread& thread_;
  Directory& directory_;
  Links& links_;
  Flows& flows_;
  Mail& mail_;
  const std::function<void(Peer*)> on_up_;
  const KnockAsker ask_;
  std::map<int, std::unique_ptr<DatagramSocket>> datagram_sockets_;
  std::unique_ptr<kcp::Endpoint> endpoint_;
  Timer reviewing_;
  // This thread's part of the relay's count.
  uint64_t streams_ = 0;
  bool has_doubts_ = false;
};

}  // namespace arctic::relay
