// The bounds for senders that have a congestion control of their own. Their figures are too coarse to steer by, but they show
// a steady line's rate. Just under that rate its queue drains, and other users get a share.
//
// The cap follows the peak rate, and the peak follows the cap. Loss or delay that the senders do not cause would lower both
// without end. So senders that stay slow, or keep seeing a queue, get a trial with a higher cap. If they then carry more, the
// line was not full before: its loss at that time was its own, and its steady queue was a longer path.
#pragma once

#include <algorithm>
#include <limits>
#include <utility>

#include "loss.h"

namespace arctic::line {

class Trim {
 public:
  // Of a trial that has carried more.
  struct Finding {
    Count own_loss;
    int64_t longer_us;
  };

  // `queue` is that of both directions, which such senders cannot tell apart.
  std::optional<Finding> Note(int64_t now_us, const Feedback& feedback, int64_t queue, int64_t target) {
    period_.bytes += feedback.delivered;
    period_.count.Add(CountOf(feedback));
    period_.queue = std::min(period_.queue, queue);
    if (queue > trial_.most_queue) trial_ = {};
    if (feedback.backlogged && now_us - period_.since < kPeriodUs) return std::nullopt;
    Period ended = std::exchange(period_, {now_us});
    if (!feedback.backlogged) return std::nullopt;
    ended.rate = static_cast<double>(ended.bytes) / static_cast<double>(now_us - ended.since);
    NotePeak(now_us, ended.rate);
    if (!feedback.self_regulated) trial_ = {};
    if (tries()) return Judge(ended, target);
    if (feedback.self_regulated) Watch(ended, target);
    return std::nullopt;
  }

  bool tries() const { return trial_.periods_left > 0; }
  // The best rate of the last five to ten seconds under load; 0 before the first.
  double peak() const { return std::max(best_, before_); }
  // The lowest cap.
  double Least() const { return std::max(peak(), kLeastPeak) * (tries() ? 1.25 : 0.85); }

 private:
  static constexpr int64_t kPeriodUs = 750'000, kWindowUs = 5'000'000, kNone = std::numeric_limits<int64_t>::max();
  // 320 kbit/s. A period with fewer packets shows no rate.
  static constexpr double kLeastPeak = 20 * kPacket / kPeriodUs;
  static constexpr int kPatience = 12, kTrialPeriods = 3;

  struct Period {
    int64_t since = 0;
    uint64_t bytes = 0;
    double rate = 0;
    Count count{};
    // The shortest.
    int64_t queue = kNone;
  };
  struct Trial {
    int periods_left = 0;
    // It ends early above this queue.
    int64_t most_queue = kNone;
    Period before{};
  };

  void NotePeak(int64_t now_us, double rate) {
    if (now_us - window_at_ >= kWindowUs) {
      before_ = std::exchange(best_, 0);
      window_at_ = now_us;
    }
    best_ = std::max(best_, rate);
    top_ = std::max(top_, rate);
  }

  void Watch(const Period& period, int64_t target) {
    const bool slow = period.rate < 0.9 * top_;
    // A slow period after a fast one may report that one's losses.
    const double rate = std::max(period.rate, std::exchange(last_rate_, period.rate));
    // Other users of a short buffer need the longer wait to gain their share.
    doubts_ = period.queue > target / 2 ? doubts_ + 2 : slow ? doubts_ + 1 : 0;
    if (doubts_ < kPatience) return;
    doubts_ = 0;
    top_ = 0;
    // A short queue at the usual rate is probably our own, and the trial must not delay a call.
    trial_ = {kTrialPeriods, slow || period.queue > 2 * target ? kNone : period.queue + target * 3 / 4, period};
    trial_.before.rate = rate;
  }

  std::optional<Finding> Judge(const Period& period, int64_t target) {
    trial_.periods_left -= 1;
    if (period.rate < 1.1 * trial_.before.rate) return std::nullopt;
    const Period before = std::exchange(trial_, {}).before;
    // The queue of other users changes, and a path does not.
    return Finding{before.count, std::abs(period.queue - before.queue) < target ? std::min(period.queue, before.queue) : 0};
  }

  Period period_;
  Trial trial_;
  // Periods in a row that were slow. One with a queue counts twice.
  int doubts_ = 0;
  // `top_` is the best rate since the last trial began.
  double best_ = 0, before_ = 0, top_ = 0, last_rate_ = 0;
  int64_t window_at_ = 0;
};

}  // namespace arctic::line
