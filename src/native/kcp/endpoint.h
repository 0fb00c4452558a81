// The UDP sockets, the handshakes and the associations behind them. Each thread of the relay has one for its own peers.
#pragma once

#include <netinet/in.h>
#include <sys/socket.h>

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "../base/timers.h"
#include "../base/udp_path.h"
#include "../crypto/session.h"
#include "../path/state.h"
#include "association.h"
#include "ports.h"

namespace arctic::kcp {

// An association and where its datagrams go.
struct Line {
  uint32_t name = 0;
  std::shared_ptr<Session> session;
  std::unique_ptr<Association> association;
  path::Number number = 0;
  UdpPath path;
  // It sends on `socket`. The peer's newest datagram has arrived on `heard_on`.
  Socket socket;
  int heard_on = -1;
  // Of its last send.
  int error = 0;
  int64_t unsegmented_until_us = 0;
  // The acceptor's, once the dialer has used the keys.
  bool confirmed = false;
  // No further conversations: its session was renewed, or the peer moved.
  bool retiring = false;
  bool dirty = false, gone = false;
  // Conversations when it was last looked at.
  size_t streams = 0;
  // Its bytes that the owner has counted.
  uint64_t counted_sent = 0, counted_received = 0;
  // The acceptor's: what it answered to which nonce.
  Nonce dialer_nonce{};
  uint8_t welcome[kWelcomeLength] = {};
  Timer timer;
};

using path::Id;

// The owner's settings of a path.
struct Route {
  uint32_t mark = 0;
  bool standby = false;
  std::shared_ptr<line::Ledger> ledger;
};

// A datagram that has reached another thread than its peer's.
struct Misdirected {
  std::vector<uint8_t> bytes;
  UdpPath from;
};

// The relay as the endpoint needs it.
class Owner {
 public:
  virtual ~Owner() = default;
  // Null when it is not known (yet); with `ask` it then finds out.
  virtual std::shared_ptr<Session> FindSession(const SessionId& id, bool ask) = 0;
  virtual Route RouteOf(const Id& path) = 0;
  // The thread that has the peer's lines.
  virtual size_t HomeOf(const std::string& peer) = 0;
  // Gives it to that thread's Take, or drops it.
  virtual void Forward(size_t thread, Misdirected datagram) = 0;
  // Advances the endpoint's clock.
  virtual void ReadClock() = 0;
  // The association this host dials has come up.
  virtual void OnLineUp(const Id& path) = 0;
  // A peer that cannot be dialed sends a knock with this token, if the relay has a way to ask it.
  virtual void AskForKnock(const Id& /*path*/, uint64_t /*token*/) {}
  // Whether a metered line can afford a HELLO now. `failing`: earlier ones have had no answer.
  virtual bool AllowsHello(const Id& /*path*/, bool /*failing*/) { return true; }
  // `opened`, `readable`, `writable` or `killed` of its bundle is not empty.
  virtual void OnStreams(Line* line) = 0;
  // It is over. If its bundle has no other lane, every stream has to be let go before this returns.
  virtual void OnLineDown(Line* line, const char* reason) = 0;
};

class Endpoint {
 public:
  Endpoint(size_t thread, size_t threads, Timers* timers, const int64_t* now_us, Owner* owner)
      : thread_(thread), threads_(threads), timers_(timers), now_us_(now_us), owner_(owner) {}
  // Says goodbye on every line.
  ~Endpoint();
  Endpoint(const Endpoint&) = delete;
  Endpoint& operator=(const Endpoint&) = delete;

  // The suite of `settings` is the fastest on this host.
  void Configure(const Settings& settings, int64_t handshake_us, size_t most_handshakes) {
    settings_ = settings;
    handshake_us_ = handshake_us;
    most_handshakes_ = most_handshakes;
  }
  void Listen(Listeners* listeners, Ports::Watcher watcher) { ports_.Listen(listeners, thread_, std::move(watcher)); }
  // Closes the sockets that are no longer needed. Call it now and then.
  void Trim() {
    ports_.Trim(*now_us_, [this](const Id& path) { return dials_.count(path) > 0; });
  }
  struct Taken {
    // There may be more.
    bool more = false;
    size_t datagrams = 0;
    // How long the next look may wait without anybody noticing, in microseconds.
    int64_t patience_us = 0;
  };
  // At most a fair share of what is there.
  Taken Read(int socket);
  void Take(Misdirected datagram);
  // Sends what has come together since.
  void Flush();

  // Keeps a line on the path from now on, with `probed` one that measures the loss at once; `session` null while there is none.
  // Without an address it waits for a knock. The endpoint tells `state` of failed dials and lost lines, and the owner of answers.
  void Want(const Id& path, const std::optional<UdpName>& to, std::shared_ptr<Session> session, bool probed, path::Kcp* state);
  void Renew(const std::string& peer, std::shared_ptr<Session> session);
  // Asks a silent path for a new line once a second, whatever the backoff says.
  void Hurry(const Id& path, bool at_once = false);
  // Opens the way through a NAT for the HELLO of the peer at that address.
  void Knock(const Id& path, const UdpName& to, uint64_t token);
  void Unwant(const Id& path);
  // The owner's routes may have changed.
  void Reroute();
  // The session was renewed: flows under it go on.
  void Retire(const std::shared_ptr<Session>& session);
  // Ends every line with the peer, whatever session it is under.
  void Remove(const std::string& peer);

  // The line for new flows on the path; null while there is none.
  Line* UpTo(const Id& path);
  std::vector<Line*> LinesOf(const std::function<bool(const Line&)>& which) const;
  // Its lines may have something to send.
  void Touch(const Bundle& bundle);
  // Conversations, those included that only wait for what was sent last to be acknowledged. Each counts once a line.
  size_t streams() const { return streams_; }

 private:
  struct Dial {
    Id path;
    std::optional<UdpName> to;
    std::shared_ptr<Session> session;
    // The one that its HELLO names; null for a line that has a bundle of its own.
    std::shared_ptr<Bundle> bundle;
    path::Kcp* state = nullptr;
    uint32_t name = 0;
    Nonce nonce{};
    // Only the peer learns it, over its call link.
    uint64_t token = 0;
    uint8_t hello[kHelloLength] = {};
    int64_t began_at = 0, sent_at = 0;
    int attempts = 0;
    // Of its last HELLO from the relay's port.
    int error = 0;
    bool asking = false, probed = false;
    Line* up = nullptr;
    Timer timer;
  };

  static constexpr int kBatch = 16;
  static constexpr size_t kBuffer = 65536;
  static constexpr size_t kMostPendingOfOne = 4;

  void Datagram(uint8_t* bytes, size_t length, const UdpPath& from, int socket, int64_t waited_us);
  // False, and the datagram is on its way, unless `home` is this thread.
  bool IsHere(size_t home, const uint8_t* bytes, size_t length, const UdpPath& from, int socket);
  // Tells the owner of the lines that have had datagrams. Answers Taken::patience_us.
  int64_t ReportHeard();
  void OnHello(const uint8_t* bytes, size_t length, UdpPath from, int socket);
  void OnKnock(const uint8_t* bytes, size_t length, UdpPath from, int socket);
  void OnWelcome(const uint8_t* bytes, size_t length, UdpPath from, int socket);
  // The acceptor's: the dialer has so long to use the keys.
  void AwaitConfirmation(Line* line);
  void Begin(Dial* dial);
  void Forget(Dial* dial);
  void SayHello(Dial* dial);
  uint32_t FreshName();
  std::shared_ptr<Holdings> HoldingsOf(const std::string& peer);
  std::shared_ptr<Bundle> MakeBundle(bool dialer, const Id& path);
  std::shared_ptr<Bundle> BundleFor(const Dial& dial);
  void Abandon(const Bundle* bundle);
  Settings SettingsFor(Suite suite, const Id& path, std::shared_ptr<Bundle> bundle);
  Line* Add(std::shared_ptr<Session> session, const Id& path, const UdpPath& from, int socket, uint32_t name,
            std::unique_ptr<Association> association);
  void Confirm(Line* line);
  void Touch(Line* line);
  void Pump(Line* line);
  void End(Line* line, const char* reason);
  void Succeed(Line* line);
  void EndWhenEmpty(Line* line);
  void Leave(Line* line);
  void SendBatch(Line* line);
  void Answer(const Id& path, const UdpPath& from, int socket, const uint8_t* bytes, size_t length);
  // Answers the error on the relay's port. With `spare` it also sends from a random port.
  int SendOn(const Id& path, const UdpName& to, const uint8_t* bytes, size_t length, bool spare);
  void Follow(Line* line, const UdpPath& from, int socket);

  const size_t thread_, threads_;
  Timers* timers_;
  const int64_t* now_us_;
  Owner* owner_;
  Settings settings_;
  int64_t handshake_us_ = 5'000'000;
  size_t most_handshakes_ = 512, pending_ = 0;
  // Before the lines, which hold its sockets.
  Ports ports_;
  std::vector<uint8_t> buffers_;
  Batch batch_;
  std::unordered_map<uint32_t, std::unique_ptr<Line>> lines_;
  std::map<Id, std::unique_ptr<Dial>> dials_;
  // By peer.
  std::unordered_map<std::string, std::weak_ptr<Holdings>> holdings_;
  size_t streams_ = 0;
  std::vector<Line*> dirty_, heard_;
  std::vector<std::unique_ptr<Line>> graveyard_;
  // Sessions that somebody named and nobody here knew, within this second.
  int64_t unknown_since_ = 0;
  int unknown_ = 0;
};

}  // namespace arctic::kcp
