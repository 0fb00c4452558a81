// TCP links: the relay's own Pacing, over the simulated BBR in place of the kernel's.
#pragma once

#include <list>

#include "../../../src/native/relay/link/congestion.h"
#include "bbr.h"

// Pacing is compiled once more in this namespace, where these names hide the relay's thread, links and sockets.
namespace arctic::relay::simulated {

struct Timer {
  int64_t at = 0;
  std::function<void()> due;
  bool armed() const { return due != nullptr; }
};
struct Thread {
  int64_t now_us = 0;
  Timer* timer = nullptr;
  int64_t now() const { return now_us; }
  void After(Timer* one, int64_t us, std::function<void()> due) { *(timer = one) = {now_us + us, std::move(due)}; }
};
struct Path {
  std::shared_ptr<line::Ledger> ledger;
};
struct Link {
  simulation::Bbr* fd;
  Path* path;
  LinkShare share{};
  LinkCongestion congestion{};
  bool dead = false;
};
using LinkSet = std::vector<Link*>;

inline bool SamplePath(simulation::Bbr* bbr, PathSample* path) {
  path->rtt_us = static_cast<uint32_t>(bbr->rtt_us);
  path->min_rtt_us = bbr->delivered > 0 ? static_cast<uint32_t>(bbr->least_rtt_us) : 0;
  path->mss = 1448;
  path->not_sent = bbr->sending ? 100'000 : 0;
  path->delivered = static_cast<uint32_t>(bbr->delivered);
  path->retransmissions = bbr->lost;
  path->bbr = true;
  path->startup = bbr->searches();
  path->bandwidth = static_cast<uint64_t>(bbr->bandwidth() * 1448 / 1500 * 1e6);
  return true;
}
inline void RestartBbr(simulation::Bbr* bbr) { bbr->Restart(); }
inline void SetMostPacing(simulation::Bbr* bbr, uint64_t bytes_per_second) {
  bbr->cap = bytes_per_second == 0 ? 1e9 : static_cast<double>(bytes_per_second) / 1e6 * 1500 / 1448;
}

}  // namespace arctic::relay::simulated

#define relay relay::simulated
#include "../../../src/native/relay/link/pacing.cc"
#undef relay

namespace simulation {

class Links {
 public:
  Links(std::shared_ptr<arctic::line::Ledger> ledger, std::deque<Bbr>* bbrs) : path_{std::move(ledger)} {
    for (Bbr& bbr : *bbrs) set_.push_back(&links_.emplace_back(arctic::relay::simulated::Link{&bbr, &path_}));
  }

  void Step(int64_t now_us) {
    thread_.now_us = now_us;
    if (thread_.timer != nullptr && thread_.timer->armed()) {
      if (now_us >= thread_.timer->at) std::exchange(thread_.timer->due, nullptr)();
    } else if (!links_.empty() && links_.front().fd->sending) {
      for (auto& link : links_) link.share.bulk = true;
      pacing_.Wake();
    }
  }

 private:
  arctic::relay::simulated::Thread thread_;
  arctic::relay::simulated::Path path_;
  std::list<arctic::relay::simulated::Link> links_;
  arctic::relay::simulated::LinkSet set_;
  arctic::relay::simulated::Pacing pacing_{thread_, set_};
};

}  // namespace simulation
