// One thread's part of the warm links to peers, which are dialed ahead of need, and its flows that wait for a link.
#pragma once

#include <deque>

#include "../core/mail.h"
#include "../flow/flows.h"
#include "../link/training.h"

namespace arctic::relay {

class Pool {
 public:
  Pool(Thread& thread, Links& links, Flows& flows, Training& training, Mail& mail)
      : thread_(thread), links_(links), flows_(flows), training_(training), mail_(mail) {}

  // Attaches the flow to a link, now or later. Resets a new flow once no link has come for `wait_timeout`.
  void Lease(Path* path, Flow* flow);
  // The flow stops waiting.
  void Withdraw(Flow* flow);
  std::deque<Flow*> Waiting(Path* path) { return StockOf(path).waiting; }
  bool HasWaiting(Path* path) { return !StockOf(path).waiting.empty(); }
  bool WasFullSince(Path* path, int64_t since) { return StockOf(path).ledger->full_at >= since; }

  void OnDialed(Link* link);
  // A link that the pool has not dialed: the answer to a call, or a probe.
  void OnUnasked(Link* link);
  // Gives up calls that were made before that time. `full`: the exit has no room for them.
  void FailCalls(Path* path, int64_t before, size_t most, bool full);
  // Links are called for from now on, or over another call link, or dialed again.
  void OnSwitched(Path* path);
  void OnReleased(Link* link);
  // `lost`: this side did not want the end.
  void OnClosed(Link* link, bool leased, bool lost);
  // The path's configuration may have changed.
  void Review(Path* path);
  // The peer has a new session or address: ends the backoff.
  void Retry(Path* path);
  // The path may lead over another uplink now: gives up the dials under way, too.
  void Redial(Path* path);
  // These links carry no further flow.
  void Retire(const std::function<bool(Link*)>& which);
  // Flows need a link on this path: dials once a second in spite of the backoff, and ends that when a dial has succeeded.
  void Hurry(Path* path);
  // Null if this thread has none that is known to work.
  Link* AnyIdle(Path* path);
  // Call with each beat.
  void Beat(Peer* peer);
  // A flow needs a link on this path, or on any while none is up.
  void Await(Path* path);
  void StopDialing() { dialing_ = false; }

  // Call at the end of each round: sends idle links to other threads, or asks for theirs.
  void Exchange();
  void OnWanted(Path* path);
  void OnArrived(Link* link);
  // Closes the idle links that have been silent since then.
  void CloseSilent(Path* path, int64_t since);

 private:
  struct Stock {
    Path* path = nullptr;
    PoolLedger* ledger = nullptr;
    // The link that was used last is at the end.
    std::deque<Link*> idle;
    std::deque<Flow*> waiting;
    // Since when the queue has not been empty.
    int64_t waiting_since = 0;
    Timer backoff;
    int64_t backoff_at = 0;
    bool changed = false;
  };
  using Place = std::deque<Link*>::iterator;

  Stock& StockOf(Path* path);
  void Publish(Stock& stock);
  void Await(Flow* flow, int64_t since);
  void Offer(Stock& stock, Link* link);
  void Serve(Stock& stock, Flow* flow);
  void Refill(Stock& stock);
  void Dial(Stock& stock);
  void BackOff(Stock& stock);
  // `full`: either host has no room.
  void NoteFailed(Stock& stock, size_t count, bool full, int64_t begun_at, path::Cause cause);
  void ReviewQueue(const Stock& stock);
  void ReviewNeed(Peer* peer);
  void ReviewStandbys(Peer* peer);
  bool Exchange(Stock& stock);
  bool Send(Stock& stock, Place place, size_t to);

  Thread& thread_;
  Links& links_;
  Flows& flows_;
  Training& training_;
  Mail& mail_;
  std::unordered_map<const Path*, Stock> stocks_;
  std::vector<Stock*> changed_;
  bool dialing_ = true;
};

}  // namespace arctic::relay
