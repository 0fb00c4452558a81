#include "steering.h"

#include <algorithm>

namespace arctic::tunnel {
namespace {

// The thread of all words from `from` up to the next range.
struct Range {
  uint32_t from, thread;
  bool operator<(const Range& other) const { return from < other.from; }
};

// A binary search. Only an unconditional jump reaches further than 255 steps.
void Search(const Range* ranges, size_t count, std::vector<sock_filter>* steps) {
  if (count == 1) return steps->push_back(BPF_STMT(BPF_RET | BPF_K, ranges->thread));
  const size_t half = count / 2;
  std::vector<sock_filter> below;
  Search(ranges, half, &below);
  if (below.size() <= UINT8_MAX) {
    steps->push_back(BPF_JUMP(BPF_JMP | BPF_JGE | BPF_K, ranges[half].from, static_cast<uint8_t>(below.size()), 0));
  } else {
    steps->push_back(BPF_JUMP(BPF_JMP | BPF_JGE | BPF_K, ranges[half].from, 0, 1));
    steps->push_back(BPF_STMT(BPF_JMP | BPF_JA, static_cast<uint32_t>(below.size())));
  }
  steps->insert(steps->end(), below.begin(), below.end());
  Search(ranges + half, count - half, steps);
}

}  // namespace

std::vector<sock_filter> SteerByIndex(const Table& table, size_t threads) {
  if (table.peers.size() > kMaxSteeredPeers) return SteerBySource(threads);
  std::vector<Range> ranges;
  // The kernel reads the index as big-endian.
  for (const auto& [index, receiving] : table.receiving)
    ranges.push_back({__builtin_bswap32(index), static_cast<uint32_t>(table.peers[receiving.entry].peer->home)});
  if (ranges.empty()) ranges.push_back({0, 0});
  std::sort(ranges.begin(), ranges.end());
  const auto joins = [](const Range& one, const Range& next) { return one.thread == next.thread; };
  ranges.erase(std::unique(ranges.begin(), ranges.end(), joins), ranges.end());
  std::vector<sock_filter> steps{BPF_STMT(BPF_LD | BPF_W | BPF_ABS, 4)};
  Search(ranges.data(), ranges.size(), &steps);
  return steps;
}

// The word is the source address of IPv4, and the second half of the source's network for IPv6.
std::vector<sock_filter> SteerBySource(size_t threads) {
  return {BPF_STMT(BPF_LD | BPF_W | BPF_ABS, static_cast<uint32_t>(SKF_NET_OFF + 12)),
          BPF_STMT(BPF_ALU | BPF_MUL | BPF_K, 0x9e3779b1),
          BPF_STMT(BPF_ALU | BPF_RSH | BPF_K, 16),
          BPF_STMT(BPF_ALU | BPF_MUL | BPF_K, static_cast<uint32_t>(threads)),
          BPF_STMT(BPF_ALU | BPF_RSH | BPF_K, 16),
          BPF_STMT(BPF_RET | BPF_A, 0)};
}

}  // namespace arctic::tunnel
