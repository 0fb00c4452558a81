// One thread of the relay. It wires the parts together, and routes events, letters and orders to them.
#pragma once

#include "core/listeners.h"
#include "ends/resumption.h"
#include "flow/watchdog.h"
#include "link/line_reports.h"
#include "link/pacing.h"
#include "peer/callbacks.h"
#include "peer/caller.h"
#include "peer/liveness.h"
#include "peer/port_search.h"
#include "peer/sizer.h"
#include "shared.h"

namespace arctic::relay {

class Loop final : private Thread::Handler, private Links::Handler {
 public:
  Loop(size_t index, Shared& shared);

  // False if the process had no descriptor left.
  bool usable() const { return thread_.usable() && mailbox_.fd >= 0; }
  // Returns after Quit.
  void Run();
  // Closes all links and flows; with a parcel, the resumable flows go into it. Call it when all threads have ended, or one of
  // them would report these flows as lost.
  void Finish(ParcelWriter* parcel);

 private:
  void OnEvents(Pollable* one, uint32_t events) override;
  void OnTurn(Pollable* one) override;
  void OnRoundEnd() override;

  void OnDialed(Link* link) override;
  void OnAccepted(Link* link) override;
  bool IsCarriedFor(int fd, const std::string& peer) override { return exit_.HasDialed(fd, peer); }
  bool OnFrame(Link* link, FrameType type, const uint8_t* payload, size_t length) override;
  void OnWritable(Flow* flow) override { flows_.Read(flow); }
  void OnClosed(Link* link, Flow* flow, const char* reason) override;

  void ReadMail();
  void Obey(const Order& order);
  void Apply(const Configuration& config);
  void Apply(const SetSession& given);
  void Apply(const Retire& retire);
  void Apply(const SetPath& given);
  void Apply(const DialTunnel& order);
  void Configure();
  void Renew(Path* path);
  void Adopt(Link* link);
  void Adopt(Flow* flow, Peer* peer);
  void Inherit(Inheritance& inheritance);
  FlowOwner* OwnerOf(Side side) { return side == Side::kEntry ? static_cast<FlowOwner*>(&entry_) : &exit_; }
  bool Dispatch(Link* link, FrameType type, const uint8_t* payload, size_t length);
  bool OnCallFrame(Link* link, FrameType type, const uint8_t* payload);
  void Sample();
  void Beat();
  void WatchIdleness();
  bool IsIdle();
  bool IsEmpty() const { return !thread_.first() && links_.all().empty() && flows_.all().empty(); }

  Shared& shared_;
  // Each part uses only those before it.
  Thread thread_;
  Directory directory_{shared_.counters, shared_.rosters, shared_.pools, shared_.homes};
  OwnHost own_host_{shared_.events};
  Congestion congestion_{thread_};
  Memory memory_{thread_, shared_.waiting};
  Balancer balancer_{thread_, shared_.loads};
  Links links_{thread_, *this, directory_, shared_.capacity, congestion_, memory_, balancer_};
  Pacing pacing_{thread_, links_.all()};
  LineReports line_reports_{thread_, links_};
  Training training_{thread_, links_};
  Flows flows_{thread_, links_, congestion_, memory_, shared_.capacity, shared_.replays};
  Watchdog watchdog_{thread_, links_, flows_, congestion_};
  Pool pool_{thread_, links_, flows_, training_, shared_.mail};
  Spreader spreader_{thread_, directory_, links_, flows_};
  Lines lines_;
  Entry entry_{thread_, directory_, shared_.capacity, flows_, pool_, spreader_, lines_, shared_.mail, own_host_, shared_.destinations,
               shared_.junction};
  Exit exit_{thread_, directory_, shared_.capacity, links_, flows_, own_host_, shared_.dialed, shared_.junction, shared_.trials};
  Callbacks callbacks_{thread_, directory_, links_, pool_, lines_, shared_.mail};
  Caller caller_{thread_, directory_, shared_.capacity, links_, lines_, pool_};
  Liveness liveness_{thread_, links_, flows_, congestion_, shared_.mail};
  Sizer sizer_{thread_, directory_, links_, flows_};
  PortSearch port_search_{thread_, directory_, links_, flows_, pool_, caller_};
  Resumption resumption_{thread_, directory_, links_, flows_, pool_, lines_, entry_, exit_, shared_.mail};
  Listeners listeners_;
  Configuration config_;
  Pollable mailbox_{Pollable::Kind::kMail};
  Timer sampling_, beating_;
  // When the thread last had a flow, a handshake or an order, and when it last ran its beat; 0 once the next is hastened.
  int64_t busy_at_ = 0, beat_at_ = 0;
  int64_t mailed_at_ = 0;
  bool quit_ = false;
};

// For std::visit.
template <typename... Cases>
struct Overloaded : Cases... {
  using Cases::operator()...;
};
template <typename... Cases>
Overloaded(Cases...) -> Overloaded<Cases...>;

}  // namespace arctic::relay
