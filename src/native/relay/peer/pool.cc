#include "pool.h"

#include <errno.h>

namespace arctic::relay {
namespace {

constexpr long kChosenAmong = 16;
constexpr int64_t kYoungUs = 1000 * 1000;
// A standby that does not answer either is dialed without a budget for so many turns after the active paths have failed.
constexpr int64_t kEagerTurns = 10;
// A carrier's NAT may have forgotten a link that has been silent for so long.
constexpr int64_t kStaleUs = 240 * path::kSecond;

// Of those used last the one that has carried the fastest flow: its windows are the widest. One in training would hold
// the flow back behind its PAD.
std::deque<Link*>::iterator Best(std::deque<Link*>& idle) {
  const auto worse = [](const Link* one, const Link* other) {
    return std::tuple(!one->watch.suspect, one->training == 0, one->congestion.worth) < std::tuple(!other->watch.suspect, other->training == 0, other->congestion.worth);
  };
  return std::max_element(idle.rbegin(), idle.rbegin() + std::min(kChosenAmong, static_cast<long>(idle.size())), worse).base() - 1;
}

// Ends a dial that is no longer needed, which is no failure.
void Abandon(Links& links, Link* link) {
  link->retiring = true;
  links.Close(link, nullptr);
}

}  // namespace

Pool::Stock& Pool::StockOf(Path* path) {
  Stock& stock = stocks_[path];
  if (stock.path == nullptr) {
    stock.path = path;
    stock.ledger = path->pool;
  }
  return stock;
}

void Pool::Publish(Stock& stock) {
  const int64_t since = stock.waiting.empty() ? 0 : stock.waiting.front()->begun_at;
  stock.ledger->Publish(thread_.index(), stock.idle.size(), stock.waiting.size(), since, stock.path->counters.get());
  if (thread_.count() > 1 && !std::exchange(stock.changed, true)) changed_.push_back(&stock);
}

void Pool::Lease(Path* path, Flow* flow) {
  Stock& stock = StockOf(path);
  path->counters->needed.Note(thread_.now());
  if (stock.idle.empty() || !stock.waiting.empty()) {
    if (stock.waiting.empty()) stock.waiting_since = thread_.now();
    flow->waits_for = path;
    path->rest->Wake(thread_.now());
    // Resuming counts as a move, but a flow that has only resumed must not overtake those that still wait.
    const bool rests = flow->resume.suspended_at - flow->moved_at >= path::kRestUs || (flow->patient && flow->moved_at == flow->resume.joined_at);
    flow->patient = flow->suspended() && !flow->readable && rests;
    const auto ahead = [flow](const Flow* other) { return flow->patient || !other->patient; };
    stock.waiting.insert(std::partition_point(stock.waiting.begin(), stock.waiting.end(), ahead), flow);
    if (!flow->suspended()) Await(flow, thread_.now());
    Publish(stock);
  } else {
    Serve(stock, flow);
  }
  Refill(stock);
}

// Only so many links are dialed at once, so a burst on a long path queues for seconds. Each new link shortens the queue.
void Pool::Await(Flow* flow, int64_t since) {
  const int64_t left = since + Micros(thread_.limits().wait_timeout) - thread_.now();
  thread_.After(&flow->timer, std::max<int64_t>(left, 0), [this, flow, since] {
    if (const int64_t made_at = flow->waits_for->tcp->made_at(); made_at > since) return Await(flow, made_at);
    if (!flow->avoids_standby() || !flow->waits_for->peer->HasOnlyStandby(thread_.now())) {
      thread_.Emit("unreachable", {{"peer", flow->waits_for->id.peer}, {"service", flow->service->config->id}});
      flows_.NoteBroken(flow, "no link came in time");
    }
    flows_.Reset(flow, ECONNRESET);
  });
}

void Pool::Withdraw(Flow* flow) {
  Stock& stock = StockOf(std::exchange(flow->waits_for, nullptr));
  stock.waiting.erase(std::find(stock.waiting.begin(), stock.waiting.end(), flow));
  flow->timer.Cancel();
  Publish(stock);
}

// Gives the flow the best idle link.
void Pool::Serve(Stock& stock, Flow* flow) {
  const Place place = Best(stock.idle);
  Link* link = *place;
  stock.idle.erase(place);
  link->training = 0;
  stock.path->counters->leased += 1;
  if (link->number > 0) stock.path->counters->reused += 1;
  stock.ledger->ResetBackoff();
  if (flow->waiting()) {
    Withdraw(flow);
  } else {
    Publish(stock);
  }
  flows_.Attach(flow, link);
}

void Pool::Offer(Stock& stock, Link* link) {
  if (link->retiring) {
    // Otherwise Watchdog closes it, once the end of its last flow has left.
    if (link->out.empty()) links_.Close(link, nullptr);
    return;
  }
  link->idle_since = thread_.now();
  // No PING is out: the link's last word may be older than its last flow.
  link->pinged_at = 0;
  stock.idle.push_back(link);
  if (!stock.waiting.empty() && stock.ledger->Neediest() == thread_.index()) {
    Serve(stock, stock.waiting.front());
  } else {
    Publish(stock);
  }
}

void Pool::OnDialed(Link* link) {
  Stock& stock = StockOf(link->path);
  stock.path->counters->dialed += 1;
  if (!stock.path->tcp->reached()) stock.path->rest->Retry();
  const bool direct = link->role == Link::Role::kDialed && link->port == path::Port::kCarrier;
  stock.path->tcp->OnMade(thread_.now(), link->begun_at, direct);
  // The peer has lost its address or its use meanwhile. A thread that learns this late replaces the links that the others close.
  if (!stock.path->configured || (!stock.path->peer->wanted && !stock.path->witnessed)) link->retiring = true;
  // Offered first, or another thread would miss the link in the count and dial one more.
  Offer(stock, link);
  stock.ledger->EndDial();
  if (!link->dead && !link->retiring && link->flow == nullptr && stock.path->peer->warm && !stock.ledger->Neediest()) training_.Start(link);
  Refill(stock);
}

void Pool::OnUnasked(Link* link) {
  PoolLedger& ledger = *StockOf(link->path).ledger;
  const bool called_for = link->role == Link::Role::kCalledFor && ledger.calls.Remove(INT64_MAX, 1) > 0;
  if (called_for || (link->peer->warm && ledger.BeginUnasked(thread_.limits().most_links))) {
    if (link->role == Link::Role::kCalledFor && link->path->counters->called == 0) link->retiring = true;
    return OnDialed(link);
  }
  // The ledger has not counted it.
  link->role = Link::Role::kProbe;
  links_.Close(link, nullptr);
}

void Pool::FailCalls(Path* path, int64_t before, size_t most, bool full) {
  Stock& stock = StockOf(path);
  const size_t count = stock.ledger->calls.Remove(before, most);
  if (count == 0) return;
  BackOff(stock);
  for (size_t left = count; left > 0; left -= 1) stock.ledger->RemoveLink(true);
  NoteFailed(stock, count, full, before, path::Cause::kSilent);
  if (full) stock.ledger->full_at = thread_.now();
}

void Pool::NoteFailed(Stock& stock, size_t count, bool full, int64_t begun_at, path::Cause cause) {
  stock.path->counters->failed += count;
  if (!full) {
    // A peer that dies also closes new links while others still stand. Only the next dial tells the two apart.
    stock.ledger->full_at = 0;
    return stock.path->tcp->OnFailed(thread_.now(), begun_at, cause);
  }
  stock.path->counters->turned_away += count;
  stock.path->tcp->OnReached();
}

void Pool::Beat(Peer* peer) {
  const int64_t now = thread_.now();
  for (auto& [number, path] : peer->paths) {
    if (const Stock& stock = StockOf(&path); !stock.waiting.empty()) ReviewQueue(stock);
    if (!thread_.first() || !peer->wanted || (!path.configured && peer->configured)) continue;
    if (path.configured) path.counters->in_use.Note(now);
    if (!peer->configured || peer->current == nullptr) path.tcp->OnFailed(now, now, path::Cause::kSilent);
    if (path.counters->idle > 0) path.tcp->OnIdleLinks(now);
    path.tcp->rivalled = peer->HasOtherUp(&path);
  }
  if (thread_.first()) ReviewStandbys(peer);
  if (!thread_.first() || !peer->wanted) return;
  ReviewNeed(peer);
  const path::Phase phase = peer->TcpPhase();
  if (std::exchange(peer->told_tcp, phase) != phase) thread_.Emit("phase", {{"peer", peer->id}, {"state", NameOf(phase)}});
}

// A dial or call may be lost without a word, and takes as long to time out as a new flow waits.
void Pool::ReviewQueue(const Stock& stock) {
  Path* path = stock.path;
  Await(path);
  // Load is no reason to use a standby.
  if (stock.ledger->full_at >= stock.waiting_since || path->counters->leased >= thread_.limits().most_links) return;
  const std::vector<Path*>& all = path->peer->configured_paths;
  const auto has_link = [path](const Path* other) { return other != path && other->counters->idle > 0; };
  const auto is_new = [](const Flow* flow) { return !flow->suspended(); };
  if (std::any_of(all.begin(), all.end(), has_link) && std::any_of(stock.waiting.begin(), stock.waiting.end(), is_new))
    path->tcp->OnStarved(thread_.now(), stock.waiting_since, static_cast<int64_t>(path->counters->rtt_us));
}

// A flow may move to any path, also from KCP, so all pools of its peer grow.
void Pool::ReviewNeed(Peer* peer) {
  const int64_t now = thread_.now();
  int64_t needed_at = peer->roster->size() > 0 ? now : 0;
  for (const Path* path : peer->configured_paths) {
    const PathCounters& counters = *path->counters;
    needed_at = std::max<int64_t>({needed_at, counters.leased > 0 ? now : int64_t{counters.needed}, path->tcp->watched, path->tcp->awaited});
  }
  for (Path* path : peer->configured_paths) {
    const bool was_idle = path->IsIdle(now, thread_.limits());
    path->counters->needed.Note(needed_at);
    if (was_idle && !path->IsIdle(now, thread_.limits())) Refill(StockOf(path));
  }
}

// A standby rests unless it carries flows, or may have to.
void Pool::ReviewStandbys(Peer* peer) {
  const int64_t now = thread_.now(), turn_us = Micros(thread_.limits().silence_timeout);
  bool works = false, down = true;
  for (const Path* path : peer->configured_paths) {
    works = works || peer->Works(*path);
    down = down && (peer->warm ? path->tcp->phase() : path->counters->served.phase()) == path::Phase::kDown;
    peer->worked_at = std::max(peer->worked_at, !path->standby && peer->Works(*path) ? now : path->configured_at);
  }
  const bool returns = works && peer->cut_off;
  peer->cut_off = down || (peer->cut_off && !works);
  for (Path* path : peer->configured_paths) {
    if (returns) {
      path->counters->renewed.Note(now);
      path->rest->Retry();
    }
    path->rest->Configure(path->standby ? turn_us : 0, path->sharers, path->place);
    if (!path->standby) continue;
    const PathCounters& counters = *path->counters;
    const bool stands_in = peer->worked_at < now && (works || now - peer->worked_at < kEagerTurns * turn_us);
    const bool used = counters.leased > 0 || counters.datagrams.carries || now - path->tcp->served <= path::kSecond;
    if (stands_in || used || path->tcp->Hurried(now)) {
      const bool rested = path->rest->rests(now);
      path->rest->Wake(now);
      if (rested) CloseSilent(path, now - kStaleUs);
    }
    Refill(StockOf(path));
  }
}

void Pool::Await(Path* path) {
  path->tcp->awaited.Note(thread_.now());
  if (path->peer->TcpPhase() == path::Phase::kUp) return;
  for (Path* other : path->peer->configured_paths) other->tcp->awaited.Note(thread_.now());
}

void Pool::OnSwitched(Path* path) {
  if (path->counters->called == 0) {
    Retire([path](const Link* link) { return link->path == path && link->role == Link::Role::kCalledFor; });
  } else {
    for (Link* link : links_.Snapshot()) {
      if (!link->dead && link->path == path && link->pooled() && link->stage != Link::Stage::kEstablished) Abandon(links_, link);
    }
    // The exit dials a call link when its earlier connections have died.
    CloseSilent(path, thread_.now() - kYoungUs);
  }
  Retry(path);
}

void Pool::OnReleased(Link* link) {
  Stock& stock = StockOf(link->path);
  stock.path->counters->leased -= 1;
  training_.OnReleased(link);
  Offer(stock, link);
}

void Pool::OnClosed(Link* link, bool leased, bool lost) {
  Stock& stock = StockOf(link->path);
  PathCounters& counters = *stock.path->counters;
  const bool established = link->stage == Link::Stage::kEstablished;
  if (!established) {
    if (!link->retiring) BackOff(stock);
  } else if (leased) {
    counters.leased -= 1;
  } else if (const Place place = std::find(stock.idle.begin(), stock.idle.end(), link); place != stock.idle.end()) {
    // A peer that accepts links and closes them at once is no better than one that refuses them.
    if (lost && thread_.now() - link->idle_since < kYoungUs) BackOff(stock);
    if (lost) stock.path->counters->lost.Note(thread_.now());
    stock.idle.erase(place);
    Publish(stock);
  }
  const size_t others = stock.ledger->RemoveLink(!established);
  // A peer that keeps our other links and closes a new one is full, not down. A portal closes too, but those links then fall
  // silent.
  const bool full = link->stage == Link::Stage::kWelcome && link->hangup && link->heard_at == link->begun_at && others > 0 &&
                    !stock.path->tcp->cut();
  if (full) stock.ledger->full_at = thread_.now();
  if (!established && !link->retiring) NoteFailed(stock, 1, full, link->begun_at, link->watch.cause);
  Refill(stock);
}

void Pool::Review(Path* path) {
  if (!path->configured) CloseSilent(path, INT64_MAX);
  Refill(StockOf(path));
}

void Pool::Retry(Path* path) {
  Stock& stock = StockOf(path);
  if (stock.backoff.armed()) stock.ledger->EndBackoff();
  stock.backoff.Cancel();
  stock.ledger->ResetBackoff();
  Refill(stock);
}

void Pool::Redial(Path* path) {
  for (Link* link : links_.Snapshot()) {
    if (!link->dead && link->path == path && link->pooled() && link->stage == Link::Stage::kConnect) Abandon(links_, link);
  }
  Retry(path);
}

void Pool::Hurry(Path* path) {
  Stock& stock = StockOf(path);
  const Peer* peer = path->peer;
  if (!dialing_ || !path->configured) return;
  const int64_t proven_at = path->tcp->dialed_at();
  if (stock.backoff.armed() && path->tcp->made_at() > stock.backoff_at) Retry(path);
  // A dial that began in the outage would repeat its SYN only seconds later.
  for (Link* link : links_.Snapshot()) {
    if (link->dead || link->path != path || !link->pooled()) continue;
    const bool stale = link->stage == Link::Stage::kConnect && proven_at - link->begun_at >= kYoungUs / 2;
    if (stale || (link->session == nullptr && peer->current != nullptr)) Abandon(links_, link);
  }
  if (!path->tcp->DialDue(thread_.now()) || !stock.ledger->BeginUnasked(thread_.limits().most_links)) return;
  // Even without a session, the peer's port tells an agent that restarts from one that has ended.
  if (peer->current != nullptr || path->counters->called != 0 || links_.Dial(path) == nullptr) Dial(stock);
}

Link* Pool::AnyIdle(Path* path) {
  const std::deque<Link*>& idle = StockOf(path).idle;
  const auto found = std::find_if(idle.begin(), idle.end(), [](const Link* link) { return link->watch.unanswered_at == 0; });
  return found == idle.end() ? nullptr : *found;
}

void Pool::Retire(const std::function<bool(Link*)>& which) {
  for (Link* link : links_.Snapshot()) {
    if (link->dead || !link->pooled() || link->retiring || link->session == nullptr || !which(link)) continue;
    link->retiring = true;
    if (link->stage == Link::Stage::kConnect) Abandon(links_, link);
    if (link->stage == Link::Stage::kEstablished && link->flow == nullptr) links_.Close(link, nullptr);
  }
}

void Pool::CloseSilent(Path* path, int64_t since) {
  for (Link* link : std::deque(StockOf(path).idle)) {
    if (link->heard_at < since) links_.Close(link, nullptr);
  }
}

void Pool::Refill(Stock& stock) {
  if (!dialing_ || !stock.path->configured) return;
  const Path& path = *stock.path;
  const bool allowed =
      path.rest->Allows(path::Rest::kLink, thread_.now(), path.tcp->phase() == path::Phase::kDown && !path.tcp->reached());
  const size_t warm = allowed ? path.peer->WarmLinks(path, thread_.limits(), thread_.now()) : 0;
  while (stock.ledger->BeginDial(warm, thread_.limits().most_links)) Dial(stock);
}

void Pool::Dial(Stock& stock) {
  Path* path = stock.path;
  const Peer* peer = path->peer;
  const int64_t now = thread_.now();
  path->rest->OnDial(path::Rest::kLink, now);
  if (peer->current == nullptr) {
    // TypeScript answers with the newest session, if there is one.
    thread_.Emit("want", {{"peer", peer->id}});
  } else if (path->counters->called != 0) {
    path->rest->Charge(now, path::Rest::kCall + path::Rest::kSyns + path::Rest::kHandshake);
    if (const std::optional<size_t> to = stock.ledger->calls.Add(thread_.now()))
      mail_.Send(*to, CallNews{CallNews::Kind::kWanted, path->id});
    return;
  } else if (!path->address) {
    // Only the peer can open the path, and at rest it waits for its turn.
    const int64_t awaited_at = std::max<int64_t>(path->tcp->proven_at(), path->counters->renewed);
    const bool due = !path->rest->rests(now) || now - awaited_at >= path->rest->Patience();
    if (due) path->tcp->OnFailed(now, now, path::Cause::kSilent);
  } else {
    if (links_.Dial(path) != nullptr) return;
    const int error = errno;
    NoteFailed(stock, 1, error == EMFILE || error == ENFILE, now,
               error == EPERM ? path::Cause::kFiltered : path::Cause::kNoRoute);
    if (!peer->HasOtherUp(path)) thread_.Emit("dial", {{"peer", peer->id}, {"error", error}});
  }
  BackOff(stock);
  stock.ledger->RemoveLink(true);
}

void Pool::BackOff(Stock& stock) {
  const std::optional<int64_t> wait = stock.ledger->BeginBackoff(thread_.limits());
  if (!wait) return;
  stock.backoff_at = thread_.now();
  thread_.After(&stock.backoff, *wait, [this, &stock] {
    stock.ledger->EndBackoff();
    Refill(stock);
  });
}

void Pool::Exchange() {
  // An order that prevents a move also causes another round.
  while (!changed_.empty()) {
    Stock* stock = changed_.front();
    if (!Exchange(*stock)) return;
    stock->changed = false;
    changed_.erase(changed_.begin());
  }
}

bool Pool::Exchange(Stock& stock) {
  while (!stock.idle.empty()) {
    const std::optional<size_t> to = stock.ledger->Neediest();
    if (to == thread_.index()) {
      Serve(stock, stock.waiting.front());
    } else if (to) {
      if (!Send(stock, Best(stock.idle), *to)) return false;
    } else {
      // On a long path the best link saves round trips, and a hop between threads costs little. So one thread has the choice.
      if (thread_.first() || stock.idle.back()->congestion.least_rtt_us < kLongPathUs) break;
      if (!Send(stock, stock.idle.end() - 1, kFirstThread)) return false;
    }
  }
  if (const std::optional<size_t> lender = stock.ledger->Lender()) mail_.Send(*lender, LinkWanted{stock.path->id});
  // A moving link counts twice for a moment, which may have kept another thread from dialing.
  Refill(stock);
  return true;
}

bool Pool::Send(Stock& stock, Place place, size_t to) {
  return mail_.Move(MovedLink{*place}, thread_.index(), to, [&] {
    flows_.Detach(*place);
    stock.idle.erase(place);
    stock.ledger->Expect(to, 1);
    Publish(stock);
  });
}

void Pool::OnWanted(Path* path) {
  Stock& stock = StockOf(path);
  stock.ledger->Answered(thread_.index());
  Publish(stock);
}

void Pool::OnArrived(Link* link) {
  Stock& stock = StockOf(link->path);
  stock.idle.push_back(link);
  if (stock.waiting.empty()) {
    Publish(stock);
  } else {
    Serve(stock, stock.waiting.front());
  }
  stock.ledger->Expect(thread_.index(), -1);
  Publish(stock);
}

}  // namespace arctic::relay
