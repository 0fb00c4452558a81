// The line to one peer as all its senders share it: KCP associations, the TCP links of each relay thread, and the tunnel.
// Any thread may call anything here.
#pragma once

#include <functional>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "claims.h"
#include "feedback.h"

namespace arctic::line {

class Model;

class Ledger {
 public:
  // `wall` answers the wall clock minus the monotonic one.
  explicit Ledger(std::function<int64_t()> wall = [] { return 0; });
  ~Ledger();

  View Outgoing(int64_t now_us) const;
  // The other direction, as the peer has reported it.
  View Incoming() const;
  void SetIncoming(const View& view);
  // A thread that carries this peer's flows has no time left.
  void NoteCpuBound(int64_t now_us);
  // A throttle on UDP must not slow TCP down. While either host asks for it, the senders of datagrams have a model of their own.
  void SetApart(bool apart);

 private:
  friend class Share;
  struct Account {
    // Of the flows that the line holds back, and when that was said.
    double weight = 0;
    int64_t said_at = 0;
    // The number of those flows for each client, sorted.
    std::vector<std::pair<Client, size_t>> clients;
    // Its clients in each class. A client that also has flows at other senders counts in part.
    std::array<double, kClasses> classes{};
    // As of its last feedback. `used` is its recent bytes, fading.
    int64_t reported_at = 0, lag_us = 0;
    double used = 0;
    bool backlogged = false, self_regulated = false;

    bool HasClaim(int64_t now_us) const;
  };

  void FollowApart();
  Model* ModelOf(const Account& account) const;

  const std::function<int64_t()> wall_;
  mutable std::mutex mutex_;
  const std::unique_ptr<Model> model_;
  std::unique_ptr<Model> datagram_model_;
  bool apart_ = false;
  int64_t now_us_ = 0, cpu_bound_until_ = 0;
  std::list<Account> accounts_;
  View incoming_;
};

// One sender's part of a line. Senders that the line holds back divide it by their weights, after the others have taken theirs.
class Share {
 public:
  explicit Share(std::shared_ptr<Ledger> ledger, bool self_regulated = false);
  ~Share();
  Share(const Share&) = delete;
  Share& operator=(const Share&) = delete;

  void Report(int64_t now_us, const Feedback& feedback);
  // The part of the line that is due to these flows, from 0 to 1. It exchanges their counts with the other senders.
  double Weigh(int64_t now_us, Claims* claims);
  // `weight`: of this sender's flows that have more to send than they may. Ask again after a report, and at `until`.
  Allowance Ask(int64_t now_us, double weight);
  // The line as this sender's model has it.
  View Show(int64_t now_us) const;
  const Ledger& ledger() const { return *ledger_; }

 private:
  const std::shared_ptr<Ledger> ledger_;
  std::list<Ledger::Account>::iterator account_;
};

// The wall clock minus the monotonic one, in microseconds.
int64_t WallOffset();

// The lines to all peers, by the peer's id.
class Atlas {
 public:
  std::shared_ptr<Ledger> Of(const std::string& peer);
  std::map<std::string, std::shared_ptr<Ledger>> All() const;

 private:
  mutable std::mutex mutex_;
  std::map<std::string, std::shared_ptr<Ledger>> ledgers_;
};

}  // namespace arctic::line
