// The resumable flows that this host shares with one peer, on all threads.
#pragma once

#include <atomic>
#include <map>
#include <mutex>
#include <optional>
#include <unordered_map>
#include <vector>

#include "../../base/latest.h"
#include "../wire/link_keys.h"

namespace arctic::relay {

struct Flow;

enum class Side { kEntry, kExit };

// The part of a roster that tells whether the exit has dialed for an id that it does not have.
struct Recollection {
  // It has seen all OPENs under these sessions. The newest is last.
  std::vector<SessionId> sessions;
  // Ids, each with the errno for a RESUME.
  std::vector<std::pair<uint64_t, uint16_t>> ended;
  bool overflowed = false;
};

class Roster {
 public:
  // An exit remembers ended flows for this long, so an entry may open a flow again only within this time.
  static constexpr int64_t kRememberedUs = 600ll * 1000 * 1000;

  struct Place {
    size_t thread = 0;
    // Only that thread may use it. Null while the flow is on its way to a thread.
    Flow* flow = nullptr;
    // Exit: the newest RESUME so far.
    uint32_t attempt = 0;
  };
  // A place, or the errno that refuses a RESUME.
  struct Found {
    Place place;
    int error = 0;
  };

  // False if the id is in use or was struck off.
  bool Claim(Side side, uint64_t id);
  void Put(Side side, uint64_t id, size_t thread, Flow* flow);
  std::optional<Place> Find(Side side, uint64_t id);
  void Remove(Side side, uint64_t id);
  size_t size();

  // Exit: removes a flow that the entry may still take for unopened.
  void StrikeOff(uint64_t id, int64_t now_us);
  // Exit: looks up a RESUME. ENOENT promises that nothing was dialed for the id, and that nothing will be.
  Found Look(const Resume& resume, int64_t now_us);
  void AddSession(const SessionId& id);
  // For a restart.
  Recollection Save();
  void Restore(const Recollection& before, int64_t now_us);
  // Exit: the flow has no link, or has one again.
  void AddMissing(Missing missing);
  void RemoveMissing(uint64_t id);
  bool has_missing() const { return has_missing_.load(std::memory_order_relaxed); }
  // The next ones in turn.
  std::vector<Missing> NextMissing();

  // Entry: the flow has ended, and the exit may not know.
  void AddLost(uint64_t id);
  bool has_lost() const { return has_lost_.load(std::memory_order_relaxed); }
  std::vector<uint64_t> TakeLost();

  // When the peer was last asked for missing flows, and the last lines for the log.
  Latest asked, told_suspended, told_resumed;
  // When a flow last moved to another path for its share.
  Latest spread;

 private:
  using Places = std::unordered_map<uint64_t, Place>;
  struct Ended {
    std::unordered_map<uint64_t, uint16_t> errors;
    bool overflowed = false;
  };

  Places& Of(Side side) { return side == Side::kEntry ? entries_ : exits_; }
  int ErrorOf(uint64_t id) const;
  void Age(int64_t now_us);
  bool Remember(uint64_t id, uint16_t error, int64_t now_us);

  std::mutex mutex_;
  Places entries_, exits_;
  std::vector<SessionId> sessions_;
  Ended newer_, older_;
  int64_t newer_since_ = 0;
  std::map<uint64_t, uint32_t> missing_;
  uint64_t missing_turn_ = 0;
  std::vector<uint64_t> lost_;
  std::atomic<bool> has_missing_{false}, has_lost_{false};
};

}  // namespace arctic::relay
