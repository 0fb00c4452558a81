// Places the bulk flows to one peer on its paths. It has no socket and no clock. Times are microseconds, and rates are bytes a
// microsecond.
//
// A flow begins on the path of the calls, which it has used until then. A move reorders its packets once, so it moves only from
// a full path, and only for a gain. Rates can deceive, and so can a flow's own congestion control. Each move is therefore a
// trial: a flow that fares worse returns, and its new path gets no further flow for a while.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace arctic::tunnel {

class Spread {
 public:
  struct Way {
    // It may carry bulk flows.
    bool open = false;
    // By a train of probes, which is rough; 0 if unknown.
    double scouted = 0;
    // By the line's model: the line's rate if it is `full`, and a lower bound otherwise.
    double measured = 0;
    bool full = false;
    int64_t rtt = 0;
  };

  // Counts a frame, and answers the index of its flow's way. `home`: the way of the calls.
  size_t Place(uint32_t flow, size_t bytes, int64_t now, size_t home);
  bool IsDue(int64_t now) const { return now >= reviewed_at_ + kReviewUs; }
  // A way keeps its index from call to call.
  void Review(int64_t now, const std::vector<Way>& ways);

 private:
  static constexpr int64_t kReviewUs = 100'000;

  struct Flow {
    bool live = false;
    uint8_t way = 0, origin = 0, moves = 0;
    size_t bytes = 0;
    // What it offers; and during a trial, what it got on its origin.
    double rate = 0, before = 0;
    int64_t seen_at = 0, placed_at = 0;
  };
  struct Lane : Way {
    // The model's rate, smoothed, and until when it outweighs a train.
    double found = 0;
    int64_t found_until = 0, shunned_until = 0;
    uint8_t strikes = 0;
    // As of this review.
    double rate = 0, load = 0;
    size_t flows = 0;
  };

  void Measure(int64_t now, const std::vector<Way>& ways);
  // The rate that a flow may have on its way, and the one that a further flow could have on a way.
  double ShareOf(const Flow& flow) const;
  static double OfferOf(const Lane& lane);
  void Rescue(Flow* flow, int64_t now);
  void Judge(Flow* flow, int64_t now);
  // By what factor a move would raise the flow's rate; 0 if it is not worth it.
  double Gain(const Flow& flow, const Lane& to, int64_t now) const;
  bool MoveOne(int64_t now);
  void Move(Flow* flow, size_t to, double before, int64_t now);

  // Flows with the same low bits move together, which bounds the memory.
  std::array<Flow, 256> flows_{};
  std::vector<Lane> lanes_;
  int64_t reviewed_at_ = 0;
};

}  // namespace arctic::tunnel
