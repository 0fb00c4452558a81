// The bounds for senders that have a congestion control of their own. Their figures are too coarse to steer by, but they show
// a steady line's rate. Just under that rate its queue drains, and other users get a share.
#pragma once

#include <algorithm>
#include <utility>

#include "loss.h"

namespace arctic::line {

class Trim {
 public:
  // `crowded`: the queue is far above its target.
  void Note(int64_t now_us, const Feedback& feedback, bool crowded) {
    bytes_ += feedback.delivered;
    counted_.Add(CountOf(feedback));
    if (const int64_t passed = now_us - counted_since_; !feedback.backlogged || passed >= kCountUs) {
      if (feedback.backlogged) NoteRate(now_us, static_cast<double>(bytes_) / static_cast<double>(passed));
      bytes_ = 0;
      counted_ = {};
      counted_since_ = now_us;
    }
    if (!crowded || !feedback.backlogged || now_us < released_until_) calm_at_ = now_us;
    // The queue belongs to others, or the path has become longer. Yielding further would only starve the senders.
    if (now_us - calm_at_ >= kPatienceUs) released_until_ = now_us + kReleaseUs;
  }
  // A queue that stands may be a longer path. The senders then probe for more, and stop when the queue grows. True if they
  // have got more without that.
  bool Probe(int64_t now_us, bool backlogged, int64_t queue, int64_t target) {
    if (queue < target / 2 || queue > 2 * target || !backlogged) short_at_ = now_us;
    if (probe_.until == 0 && now_us - short_at_ >= kPatienceUs) probe_ = {now_us + kPatienceUs, queue + target / 2, peak()};
    if (probe_.until == 0) return false;
    const bool grew = queue > probe_.most_queue, gained = peak() > 1.15 * probe_.peak;
    if (!grew && !gained && now_us < probe_.until) return false;
    probe_ = {};
    short_at_ = now_us + kPatienceUs;
    return gained && !grew;
  }
  bool probes() const { return probe_.until > 0; }
  // True once the senders have stayed well under their best rate for long. Least follows the peak, and the peak follows Least,
  // so a cause that does not go away would lower both without end. The senders are then released for a moment.
  bool GivesUp(int64_t now_us) {
    if (slower_us_ < kSlowerUs) return false;
    slower_us_ = 0;
    top_ = peak();
    released_until_ = std::max(released_until_, now_us + 4 * kCountUs);
    return true;
  }
  // The packets of that time which left well under a rate that the line had carried since. A policer loses none of them.
  const Count& innocent() const { return innocent_; }
  // The best rate of the last five to ten seconds under load; 0 before the first.
  double peak() const { return std::max(best_, before_); }
  // The same of about the last minute under load.
  double record() const { return record_; }
  double Least(int64_t now_us) const { return peak() * (now_us < released_until_ || probes() ? 1.25 : 0.85); }

 private:
  static constexpr int64_t kCountUs = 750'000, kWindowUs = 5'000'000, kPatienceUs = 4'000'000, kReleaseUs = 10'000'000;
  // After two windows, Least is under the rate that has arrived since the cause began.
  static constexpr int64_t kSlowerUs = 2 * kWindowUs + 2'000'000;

  void NoteRate(int64_t now_us, double rate) {
    if (now_us - window_at_ >= kWindowUs) {
      before_ = best_;
      best_ = 0;
      window_at_ = now_us;
    }
    best_ = std::max(best_, rate);
    record_ = std::max(record_ * 0.99, rate);
    top_ = std::max(top_, rate);
    slower_us_ = rate < 0.9 * top_ ? slower_us_ + kCountUs : 0;
    // The first slow count may have begun on the faster line.
    plateau_ = slower_us_ > kCountUs ? std::max(plateau_, rate) : 0;
    if (plateau_ == 0) innocent_ = {};
    // Losses are reported late, so they may belong to the count before.
    if (std::max(rate, std::exchange(last_rate_, rate)) < 0.9 * plateau_) innocent_.Add(counted_);
  }

  uint64_t bytes_ = 0;
  double best_ = 0, before_ = 0, record_ = 0;
  int64_t counted_since_ = 0, window_at_ = 0, calm_at_ = 0, released_until_ = 0;
  // When the queue was last short.
  int64_t short_at_ = 0;
  struct {
    int64_t until = 0, most_queue = 0;
    double peak = 0;
  } probe_;
  // The best rate since the senders were last released by GivesUp, and their time under load since they were near it.
  double top_ = 0;
  int64_t slower_us_ = 0;
  // The best rate of that time, and the rate of the last count.
  double plateau_ = 0, last_rate_ = 0;
  Count counted_, innocent_;
};

}  // namespace arctic::line
