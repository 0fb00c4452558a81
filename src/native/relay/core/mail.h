// The mailboxes of the threads. TypeScript's commands reach all of them in the same order.
#pragma once

#include <functional>
#include <mutex>
#include <variant>

#include "../../kcp/endpoint.h"
#include "flow.h"
#include "parcel.h"

namespace arctic::relay {

// A Listen command as the threads get it. The socket closes when the last thread lets go of it.
struct SharedListener {
  std::shared_ptr<Descriptor> socket;
  bool captured;
  uint16_t port;
};
// The same for ListenDatagrams and ListenSyns.
using SharedDatagrams = std::shared_ptr<kcp::Listeners>;
struct SharedSyns {
  std::shared_ptr<Descriptor> socket;
  uint16_t queue;
};
struct Quit {};
using Order = std::variant<Limits, Configuration, SetSession, NoSession, Retire, SharedListener, StopAccepting, ResetAll,
                           SharedDatagrams, SampleFlows, SetPath, SharedSyns, OwnVerdict, SetRules, SetAccess, ResetFlows, DialTunnel, Quit>;

struct Syn;
// A captured connection.
struct Captured {
  Descriptor socket;
  uint32_t mark;
  Open open;
};
// A connection to the API's port, and the beginning of a HELLO that the API has read from it.
struct ApiLink {
  Descriptor socket;
  sockaddr_storage from;
  std::vector<uint8_t> head;
};
// A link, with its flow if it has one, that now belongs to the receiver.
struct MovedLink {
  Link* link;
};
// A flow of another thread waits for a link on this path.
struct LinkWanted {
  path::Id path;
};
// The verdict on one link concerns the others that have been silent since then.
struct LinksSilent {
  path::Id path;
  int64_t since;
  path::Verdict verdict;
};
// A flow without a link that now belongs to the receiver.
struct MovedFlow {
  Flow* flow;
  std::string peer;
};
// The peer's RESUME, MISSING or LOST for a flow of the receiver.
struct FlowNews {
  enum class Kind { kWanted, kMissing, kLost };
  Kind kind;
  std::string peer;
  uint64_t id;
  uint32_t attempt = 0;
  // The thread of the RESUME.
  size_t to = 0;

  Side side() const { return kind == Kind::kMissing ? Side::kEntry : Side::kExit; }
};
// kLink: a call link has come or gone. kWanted: calls wait to be sent. kSwitched: links are to be had the other way, or anew.
struct CallNews {
  enum class Kind { kLink, kWanted, kSwitched };
  Kind kind;
  path::Id path;
};
// For the KCP of the receiver's peer: flows wait for the path, or the peer asks for a knock with this token.
struct LineWanted {
  path::Id path;
  std::optional<uint64_t> token;
};
using Letter = std::variant<std::shared_ptr<const Order>, Captured, MovedLink, LinkWanted, LinksSilent, MovedFlow,
                            FlowNews, CallNews, ApiLink, std::shared_ptr<Syn>, LineWanted, kcp::Misdirected, std::unique_ptr<Inheritance>>;

class Mail {
 public:
  explicit Mail(size_t threads) : boxes_(threads) {}

  // Readable when the thread has letters.
  int fd(size_t thread) const { return boxes_[thread].signal.fd(); }
  std::vector<Letter> Take(size_t thread);
  void Broadcast(Order order);
  // Drops the letter if `max_waiting` others wait for that thread.
  void Send(size_t to, Letter letter, size_t max_waiting = SIZE_MAX);
  // Calls `detach` and sends the link or flow, unless an order waits for the sender. So the receiver has obeyed exactly the same orders
  // when the link arrives, and each order meets each link once: no link escapes a removal, a reset or a list of flows.
  bool Move(Letter moved, size_t from, size_t to, const std::function<void()>& detach);

 private:
  struct Box {
    Signal signal;
    std::vector<Letter> letters;
    bool has_order = false;
  };

  std::mutex mutex_;
  std::vector<Box> boxes_;
};

}  // namespace arctic::relay
