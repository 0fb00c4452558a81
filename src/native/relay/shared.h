// Everything that the threads of a relay share. Each member does its own locking.
#pragma once

#include "config/capacity.h"
#include "core/balancer.h"
#include "core/mail.h"
#include "ends/admission.h"
#include "ends/dials.h"
#include "ends/junction.h"
#include "ends/trials.h"

namespace arctic::relay {

struct Shared {
  Shared(size_t threads, std::shared_ptr<line::Atlas> atlas)
      : counters(threads, std::move(atlas)), events(threads), mail(threads), loads(threads), homes(threads), dialed(threads) {}

  Counters counters;
  Events events;
  Mail mail;
  Loads loads;
  Homes homes;
  Capacity capacity{counters, events};
  ReplayMemory replays{counters.retained};
  ByPeer<Roster> rosters;
  ByPeer<PoolLedger> pools;
  Destinations destinations;
  Dials dialed;
  Junction junction;
  Trials trials;
  // Bytes that wait in the sockets of links and flows for a slow line or reader.
  std::atomic<uint64_t> waiting{0};
};

}  // namespace arctic::relay
