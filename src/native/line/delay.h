// Splits round trips into the line's base, the queue on the way there, and the queue on the way back.
#pragma once

#include <algorithm>
#include <limits>
#include <utility>

#include "feedback.h"

namespace arctic::line {

class Delay {
 public:
  void Note(int64_t now_us, const Feedback& feedback) {
    previous_ = queue();
    const int64_t rtt = std::max(feedback.rtt_us, kLeastUs);
    NoteBase(now_us, feedback.least_rtt_us > 0 ? std::clamp(feedback.least_rtt_us, kLeastUs, rtt) : rtt);
    const int64_t both = rtt - base_;
    int64_t there = both;
    if (feedback.one_way_us) {
      // The queue lies between none and all of the excess. That bound also absorbs the drift and the jumps of the peer's clock.
      there = std::clamp<int64_t>(static_cast<int32_t>(*feedback.one_way_us - one_way_base_), 0, both);
      one_way_base_ = *feedback.one_way_us - static_cast<uint32_t>(there);
    }
    back_ = both - there;
    // Jitter only ever adds delay, so the least of a few samples is the queue.
    const int64_t span = std::clamp<int64_t>(base_ / 16, 4000, 20000), age = now_us - span_at_;
    if (age >= span) {
      before_ = age < 2 * span ? least_ : there;
      least_ = there;
      span_at_ = now_us;
    }
    least_ = std::min(least_, there);
  }
  // This much of the queue has turned out to be a longer path. The way back has probably grown too; a shorter round trip corrects
  // that.
  void Lengthen(int64_t us) {
    base_ += us + std::exchange(back_, 0);
    one_way_base_ += static_cast<uint32_t>(us);
    next_base_ = kNone;
    least_ = before_ = 0;
  }

  bool known() const { return base_ != kNone; }
  int64_t base() const { return base_; }
  int64_t queue() const { return std::min(least_, before_); }
  // Lost packets lie between the last two samples. After a pause of the line, only the earlier one has met the full buffer.
  int64_t queue_at_loss() const { return std::max(previous_, queue()); }
  int64_t back() const { return back_; }
  int64_t rtt() const { return base_ + queue() + back_; }

 private:
  static constexpr int64_t kNone = std::numeric_limits<int64_t>::max(), kLeastUs = 50;
  // Other users can keep a queue for long. The model's pauses find a longer path sooner.
  static constexpr int64_t kBaseHoldsUs = 120'000'000;

  void NoteBase(int64_t now_us, int64_t rtt) {
    if (now_us - base_at_ >= kBaseHoldsUs) {
      base_ = std::exchange(next_base_, kNone);
      base_at_ = now_us;
    }
    base_ = std::min(base_, rtt);
    next_base_ = std::min(next_base_, rtt);
  }

  int64_t base_ = kNone, next_base_ = kNone, base_at_ = 0;
  uint32_t one_way_base_ = 0;
  int64_t least_ = 0, before_ = 0, previous_ = 0, span_at_ = 0, back_ = 0;
};

}  // namespace arctic::line
