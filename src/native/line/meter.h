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
    // A slow sender needs older points, or it could never show a higher rate.
    const auto suffices = [&](const Point& point) {
      return point.arrived_at < arrived_at - keep_us && last_.total - point.total >= kLeastBytes;
    };
    while (points_.size() > kMostPoints || (points_.size() > kLeastPoints && suffices(points_[1]))) points_.pop_front();
  }
  int64_t now() const { return last_.arrived_at; }

  // The rate over the last `span_us`, or longer until enough packets are in it. Packets that arrive in a bunch count as no faster
  // than they left, so the line carries at least this. 0 if too little has arrived.
  double Proven(int64_t span_us) const {
    const Point* from = Back(span_us);
    return from == nullptr ? 0 : Since(*from, std::max(now() - from->arrived_at, last_.sent_at - from->sent_at));
  }
  // The rate of arrivals over as much of `span_us` as lies after `since`. 0 if that is less than `least_us`, or too few packets.
  double Arriving(int64_t span_us, int64_t least_us, int64_t since) const {
    const auto first = FirstFrom(since);
    const int64_t have = first == points_.end() ? 0 : now() - first->arrived_at;
    const Point* from = have < least_us ? nullptr : Back(std::min(span_us, have));
    return from == nullptr || from->arrived_at < since ? 0 : Since(*from, now() - from->arrived_at);
  }
  uint64_t Bytes(int64_t span_us) const {
    const auto first = FirstFrom(now() - span_us);
    return points_.empty() ? 0 : last_.total - (first == points_.begin() ? first : std::prev(first))->total;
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

  const Point* Back(int64_t span_us) const {
    const auto after = std::partition_point(points_.begin(), points_.end(), [&](const Point& point) {
      return now() - point.arrived_at >= span_us && last_.total - point.total >= kLeastBytes;
    });
    return after == points_.begin() ? nullptr : &*std::prev(after);
  }
  double Since(const Point& from, int64_t took_us) const {
    return static_cast<double>(last_.total - from.total) / static_cast<double>(std::max(took_us, kStepUs));
  }

  std::deque<Point> points_;
  Point last_;
};

}  // namespace arctic::line
