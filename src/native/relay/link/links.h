// The links of one thread: their handshakes (handshake.cc), and their frames over TCP (links.cc) or KCP (stream_link.cc).
#pragma once

#include "../config/capacity.h"
#include "../core/balancer.h"
#include "memory.h"
#include "congestion.h"

namespace arctic::relay {

// The frames of a bulk flow that one read takes. The kernel answers each read with a window update, which costs both hosts a packet.
constexpr size_t kFramesAtOnce = 4;

class Links {
 public:
  class Handler {
   public:
    // A link has completed its handshake, and this side is its dialer from now on.
    virtual void OnDialed(Link* link) = 0;
    virtual void OnAccepted(Link* link) = 0;
    // Whether an accepted connection has come through a service of this peer.
    virtual bool IsCarriedFor(int fd, const std::string& peer) = 0;
    // False if the format does not allow the frame now.
    virtual bool OnFrame(Link* link, FrameType type, const uint8_t* payload, size_t length) = 0;
    virtual void OnWritable(Flow* flow) = 0;
    // `flow` has lost its link, and may be null. `reason` is null if this side wanted the end.
    virtual void OnClosed(Link* link, Flow* flow, const char* reason) = 0;
  };

  Links(Thread& thread, Handler& handler, Directory& directory, Capacity& capacity, Congestion& congestion, const Memory& memory,
        Balancer& balancer)
      : thread_(thread), handler_(handler), directory_(directory), capacity_(capacity), congestion_(congestion), memory_(memory),
        balancer_(balancer), buffers_(kInput, thread.count()) {}

  const LinkSet& all() const { return links_; }
  // For a loop that may close links.
  std::vector<Link*> Snapshot() const { return {links_.begin(), links_.end()}; }

  // Null with errno set if the dial fails at once. Without `step` its segments have the path's size, and without `port` it goes to
  // the path's port.
  Link* Dial(Path* path, Link::Role role = Link::Role::kDialed, std::optional<path::Size::Step> step = std::nullopt,
             std::optional<path::Port> port = std::nullopt);
  // `head`: the bytes that the API has read from a connection to its own port.
  void Accept(int fd, const sockaddr_storage& from, const std::vector<uint8_t>& head = {});
  // Continues the handshakes that wait for this session; null if TypeScript does not know it.
  void OnSession(const SessionId& id, const std::shared_ptr<Session>& session);
  Link* OpenStream(kcp::Endpoint* endpoint, kcp::Line* line, kcp::Stream* stream, bool dialer);

  void OnEvents(Link* link);
  void Read(Link* link);
  // Seals a frame behind those that wait in `out`. Flush sends them.
  void Append(Link* link, FrameType type, const uint8_t* payload, size_t length);
  void Flush(Link* link);
  void Ping(Link* link, uint64_t token);
  void SendCall(Link* link, const Call& call);
  // Replaces the ACK that the link owes for the same flow.
  void Owe(Link* link, const Ack& ack);
  void SendOwed(Link* link);
  // The peer does not read. It gets no more frames that it has merely caused.
  bool IsBackedUp(const Link* link) const;
  // Whether the kernel closes the link with FIN if the agent dies. On a dialer's idle link, that tells the exit.
  void SetGentle(Link* link, bool gentle);
  // `spread`: the keepalives are so many times further apart than usual.
  void ScheduleKeepalive(Link* link, int64_t spread);
  // The agent stops for good: its idle links end without BYE.
  void Leave() { leaving_ = true; }
  // Room for kMaxPayload bytes, which SendData can seal in place.
  uint8_t* payload() { return scratch_.get() + kHeaderLength; }
  void SendData(Link* link, const uint8_t* bytes, size_t length);
  // The link's flow is over. A conversation of KCP ends with it.
  void Release(Link* link);
  // `reason` is for the log; null if this side wants the end.
  void Close(Link* link, const char* reason);

  // For a move between threads.
  void Detach(Link* link);
  void Adopt(Link* link);

 private:
  static constexpr size_t kInput = kFramesAtOnce * kMaxFrame;

  Link* Begin(int fd);
  void CheckHandshake(Link* link);
  void Tune(int fd);
  void StartHello(Link* link);
  void ContinueHello(Link* link, std::shared_ptr<Session> session);
  void Agree(Link* link, bool dialer_is_initiator, const Nonce& acceptor, Suite suite);
  bool Confirmed(Link* link, FrameType type, const uint8_t* payload);
  void HandToTunnel(Link* link);
  void CountApiLink(const Link* link, bool has_begun);

  void DropInput(Link* link);
  // False when the link is closed.
  bool Parse(Link* link, size_t* budget);
  bool Step(Link* link, size_t* budget, bool* progress);
  bool OnFrame(Link* link, FrameType type, const uint8_t* payload, size_t length);
  void AppendRaw(Link* link, const uint8_t* bytes, size_t length);
  void AppendOwed(Link* link);
  void NoteSending(Link* link);
  void NoteEnd(Link* link, bool orderly);
  void NoteFailedDial(Link* link);
  void Charge(const Link* link, int64_t bytes);
  void RekeyIfDue(Link* link);
  void Remove(Link* link, const char* reason);

  void ReadStream(Link* link);
  size_t ParseStream(Link* link, const uint8_t* bytes, size_t length);
  void WriteStream(Link* link, const uint8_t* bytes, size_t length);
  void CloseStream(Link* link, bool orderly);

  Thread& thread_;
  Handler& handler_;
  Directory& directory_;
  Capacity& capacity_;
  Congestion& congestion_;
  const Memory& memory_;
  Balancer& balancer_;
  BufferPool buffers_;
  LinkSet links_;
  bool leaving_ = false;
  std::unique_ptr<uint8_t[]> scratch_{new uint8_t[kMaxFrame]}, stream_scratch_{new uint8_t[kMaxFrame]};
};

}  // namespace arctic::relay
