// Signs of life of one peer, from all threads. They tell an agent that is gone, with its flows, from a line that is down.
#pragma once

#include <atomic>
#include <cstdint>

namespace arctic::relay {

// A time in microseconds that only advances. Steps under 10 ms are left out, so that busy threads seldom write it.
class Latest {
 public:
  operator int64_t() const { return at_.load(std::memory_order_relaxed); }
  void Note(int64_t at_us) {
    if (at_us - *this >= 10 * 1000) at_.store(at_us, std::memory_order_relaxed);
  }
  // True for one caller in each period.
  bool Due(int64_t now_us, int64_t period_us) {
    int64_t before = *this;
    return now_us - before >= period_us && at_.compare_exchange_strong(before, now_us, std::memory_order_relaxed);
  }

 private:
  std::atomic<int64_t> at_{0};
};

class Presence {
 public:
  // When a TCP link last brought something.
  int64_t heard_at() const { return heard_; }
  void NoteHeard(int64_t now_us) {
    heard_.Note(now_us);
    alive_.Note(now_us);
  }
  void NoteDatagram(int64_t at_us) { alive_.Note(at_us); }
  // A new connection to or from its port.
  void NoteConnected(int64_t now_us) {
    alive_.Note(now_us);
    ended_at_ = gone_at_ = 0;
  }

  // An exit that ends its links and then refuses new ones is gone. A refusal after silence may come from any host on the way.
  void NoteEnded(int64_t now_us) {
    if (now_us - alive_ < kLatelyUs) ended_at_ = now_us;
  }
  void NoteRefused(int64_t now_us) {
    if (ended_at_ != 0 && now_us - ended_at_ < kLatelyUs / 2) gone_at_ = now_us;
  }
  // An entry says BYE before it closes an idle link, so a bare FIN is its kernel's. After a long silence it may be a proxy's.
  void NoteClosedWithoutBye(int64_t now_us) {
    if (now_us - alive_ < kLatelyUs) gone_at_ = now_us;
  }
  bool GoneSince(int64_t since_us) const { return gone_at_ >= since_us && alive_ <= gone_at_ + kLastWordsUs; }

  // Pulse: when a flow last needed the peer watched, and when a thread last asked it or doubted its links.
  Latest watched, pinged, asked_entry, doubted;
  // Pulse: when a flow last moved. Training: when a bulk flow last ended.
  Latest moved, bulk_ended;
  // Watchdog: when an idle link last had its turn, and when one was lost.
  Latest polled, lost;
  // Resumption: when flows last waited for a link, and when the peer was asked for missing ones.
  Latest awaited, asked;
  // Caller: when the peer, as an entry, was last heard over TCP, and when on a link that it has dialed.
  Latest opener_heard, dialed_in;
  // Caller: when the peer's flows here last needed a TCP link that works.
  Latest served;
  // LineReports: when the peer last got one.
  Latest reported;
  // The last lines for the log.
  Latest told_suspended, told_resumed;

 private:
  static constexpr int64_t kLatelyUs = 10 * 1000 * 1000;
  // Data that was on its way still arrives.
  static constexpr int64_t kLastWordsUs = 1000 * 1000;

  Latest heard_, alive_;
  std::atomic<int64_t> ended_at_{0}, gone_at_{0};
};

}  // namespace arctic::relay
