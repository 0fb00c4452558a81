// The token bucket of one service and direction, shared by all threads. Readers run it into debt, and each waits until the debt
// before its own is paid. So they take turns in the order of their arrival, and no thread has to wake another. Small
// messages may go ahead of the line, and the whole line then waits that much longer.
#pragma once

#include <algorithm>
#include <cstdint>
#include <list>
#include <mutex>

#include "../../line/claims.h"

namespace arctic::relay {

class TokenBucket {
 public:
  struct Reservation {
    const size_t bytes;
    const line::Client client;
    // Without the line's `delay_us_`.
    int64_t due;
  };
  using Ticket = std::list<Reservation>::iterator;
  // The most that goes ahead of the line at once.
  static constexpr size_t kMostAhead = 8192;

  TokenBucket(uint64_t bits_per_second, bool full, int64_t now_us)
      : bytes_per_us_(static_cast<double>(bits_per_second) / 8e6), tokens_(full ? kLeastBurst : 0), at_(now_us) {}

  // The time that these bytes take at the rate.
  double Microseconds(size_t bytes) const { return static_cast<double>(bytes) / bytes_per_us_; }
  // Bytes to read at once: 10 ms of the rate, so that a slow rate does not come in bursts of a second.
  size_t Quantum(size_t most) const { return std::min(most, std::max(kLeastQuantum, static_cast<size_t>(bytes_per_us_ * kQuantumUs))); }
  // Takes the bytes unless there is a debt.
  bool TryTake(size_t bytes, int64_t now_us) {
    const std::lock_guard lock(mutex_);
    Accrue(now_us);
    if (tokens_ <= 0) return false;
    tokens_ -= static_cast<double>(bytes);
    return true;
  }
  // Takes the bytes in spite of a debt, unless such takers have had their part of the rate.
  bool TakeAhead(size_t bytes) {
    const std::lock_guard lock(mutex_);
    if (ahead_ < static_cast<double>(bytes)) return false;
    ahead_ -= static_cast<double>(bytes);
    tokens_ -= static_cast<double>(bytes);
    delay_us_ += Microseconds(bytes);
    return true;
  }
  // Takes the bytes, and a place at the end of the line. A reader with `more` to read may get more, or less: each client's
  // readers together get an equal part of a cycle.
  Ticket Reserve(size_t bytes, bool more, line::Client client) {
    const std::lock_guard lock(mutex_);
    claims_.Add(client);
    if (more) {
      const size_t cycle = std::max(bytes * (line_.size() + 1), static_cast<size_t>(bytes_per_us_ * kLeastCycleUs));
      bytes = std::max<size_t>(cycle / claims_.clients() / claims_.Crowd(client), 1);
    }
    line_.push_back({bytes, client, PaidAt(-tokens_) - delay()});
    tokens_ -= static_cast<double>(bytes);
    return std::prev(line_.end());
  }
  // The time from which the bytes may be read. It moves closer when readers leave the line early, and away with TakeAhead.
  int64_t Due(Ticket ticket, int64_t now_us) {
    const std::lock_guard lock(mutex_);
    if (has_gaps_ && now_us >= closed_up_at_ + kCloseUpUs) {
      has_gaps_ = false;
      closed_up_at_ = now_us;
      double debt = -tokens_;
      for (auto one = line_.rbegin(); one != line_.rend(); ++one) {
        debt -= static_cast<double>(one->bytes);
        one->due = std::min(one->due, PaidAt(debt) - delay());
      }
    }
    return ticket->due + delay();
  }
  void Leave(Ticket ticket, size_t unused) {
    const std::lock_guard lock(mutex_);
    has_gaps_ = has_gaps_ || unused > 0;
    tokens_ += static_cast<double>(unused);
    claims_.Remove(ticket->client);
    line_.erase(ticket);
  }
  // Returns unused bytes of TryTake or TakeAhead.
  void GiveBack(size_t bytes) {
    const std::lock_guard lock(mutex_);
    tokens_ += static_cast<double>(bytes);
  }

 private:
  static constexpr double kLeastBurst = 131072, kBurstUs = 20000, kQuantumUs = 10000;
  static constexpr size_t kLeastQuantum = 2048;
  // The turns of all readers last at least this long. Timers are up to 1 ms late, and with a shorter line the first thread to wake
  // would take the tokens of the others.
  static constexpr double kLeastCycleUs = 4000;
  // Closing up visits the whole line.
  static constexpr int64_t kCloseUpUs = 20000;
  // The part of the rate that may go ahead. The line keeps the rest.
  static constexpr double kAheadShare = 0.5;

  int64_t delay() const { return static_cast<int64_t>(delay_us_); }
  int64_t PaidAt(double debt) const { return at_ + static_cast<int64_t>(std::max(0.0, debt) / bytes_per_us_) + 1; }
  void Accrue(int64_t now_us) {
    // Another thread may have read the clock later.
    const int64_t passed = std::max<int64_t>(now_us - at_, 0);
    tokens_ = std::min(std::max(kLeastBurst, bytes_per_us_ * kBurstUs), tokens_ + static_cast<double>(passed) * bytes_per_us_);
    ahead_ = std::min(std::max<double>(kMostAhead, bytes_per_us_ * kQuantumUs),
                      ahead_ + static_cast<double>(passed) * bytes_per_us_ * kAheadShare);
    at_ += passed;
  }

  const double bytes_per_us_;
  std::mutex mutex_;
  double tokens_;
  // Bytes that may go ahead now, and the time that all such bytes have cost the line.
  double ahead_ = 0, delay_us_ = 0;
  int64_t at_, closed_up_at_ = 0;
  std::list<Reservation> line_;
  line::Claims claims_;
  bool has_gaps_ = false;
};

}  // namespace arctic::relay
