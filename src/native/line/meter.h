// The recent arrivals at the peer, for rates over any part of them.
#pragma once

#include <algorithm>
#include <deque>

#include "feedback.h"

namespace arctic::line {

class Meter {
 public:
  // Times of the newest packet. `keep_us`: how far back questions go.
  void Note(int64_t arrived_at, int64_t sent_at, uint64_t bytes, int64_t keep_us) {
    last_ = {std::max(last_.arrived_at, arrived_at), std::max(last_.sent_at, sent_at), last_.total + bytes};
    if (points_.empty() || last_.arrived_at - points_.back().arrived_at >= kStepUs) points_.push_back(last_);
    while (points_.size() > kMostPoints || (points_.size() > kLeastPoints && points_[1].arrived_at < arrived_at - keep_us)) {
      points_.pop_front();
    }
  }
  int64_t now() const { return last_.arrived_at; }

  // The rate over the last `span_us`, or longer until enough packets are in it. 0 if that would reach back before `since`.
  double Rate(int64_t span_us, int64_t since) const {
    auto from = std::partition_point(points_.begin(), points_.end(), [&](const Point& point) {
      return now() - point.arrived_at >= span_us && last_.total - point.total >= kLeastBytes;
    });
    if (from == points_.begin() || (--from)->arrived_at < since) return 0;
    // Packets that arrive in a bunch are no faster than they left.
    const int64_t took = std::max(now() - from->arrived_at, last_.sent_at - from->sent_at);
    return static_cast<double>(last_.total - from->total) / static_cast<double>(std::max(took, kStepUs));
  }
  // The same over as much of `span_us` as lies after `since`, but at least `least_us`.
  double RateWithin(int64_t span_us, int64_t least_us, int64_t since) const {
    const auto first = FirstFrom(since);
    const int64_t have = first == points_.end() ? 0 : now() - first->arrived_at;
    return have < least_us ? 0 : Rate(std::min(span_us, have), since);
  }
  uint64_t Bytes(int64_t span_us) const {
    const auto first = FirstFrom(now() - span_us);
    return first == points_.begin() && first != points_.end() ? last_.total - first->total
           : first == points_.begin()                         ? 0
                                                              : last_.total - std::prev(first)->total;
  }

 private:
  struct Point {
    int64_t arrived_at = 0, sent_at = 0;
    uint64_t total = 0;
  };
  static constexpr int64_t kStepUs = 1000;
  static constexpr uint64_t kLeastBytes = 10 * 1400;
  static constexpr size_t kLeastPoints = 32, kMostPoints = 2048;

  std::deque<Point>::const_iterator FirstFrom(int64_t at) const {
    return std::partition_point(points_.begin(), points_.end(), [at](const Point& point) { return point.arrived_at < at; });
  }

  std::deque<Point> points_;
  Point last_;
};

}  // namespace arctic::line
