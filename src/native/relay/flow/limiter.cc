#include "limiter.h"

#include <sys/ioctl.h>

namespace arctic::relay {
namespace {

// A flow checks its place this often, because the flows before it may have ended.
constexpr int64_t kLongestSleepUs = 250 * 1000;
// A sparse flow sends at most this part of the limit, in bursts of up to TokenBucket::kMostAhead.
constexpr double kSparseShare = 1.0 / 32;

// The time at which the flow's recent bytes and `bytes` more would have passed at a sparse flow's rate.
int64_t BusyUntil(const Ration& ration, size_t bytes, int64_t now) {
  return std::max(ration.busy_until, now) + static_cast<int64_t>(ration.bucket->Microseconds(bytes) / kSparseShare);
}

int64_t SparseUntil(const Ration& ration, int64_t now) {
  return now + static_cast<int64_t>(ration.bucket->Microseconds(TokenBucket::kMostAhead) / kSparseShare);
}

}  // namespace

size_t Limiter::Allow(Flow* flow, size_t most) {
  Ration& ration = flow->ration;
  if (ration.bucket == nullptr) {
    ration.bucket = flow->service->bucket;
    ration.bytes = ration.bucket->Quantum(most);
    if (ration.bucket->TryTake(ration.bytes, thread_.now())) return ration.bytes;
    int queued = 0;
    ioctl(flow->fd, FIONREAD, &queued);
    const auto unread = static_cast<size_t>(queued);
    const bool sparse = unread > 0 && BusyUntil(ration, unread, thread_.now()) <= SparseUntil(ration, thread_.now());
    if (sparse && ration.bucket->TakeAhead(unread)) {
      ration.bytes = unread;
      return std::min(unread, most);
    }
    // A small message must not delay the flows behind it by a whole quantum.
    const size_t wanted = std::clamp<size_t>(unread, 1, ration.bytes);
    ration.ticket = ration.bucket->Reserve(wanted, wanted == ration.bytes, flow->client());
    ration.bytes = (*ration.ticket)->bytes;
    // The end of the stream need not wait.
    if (unread == 0) return ration.bytes;
    ration.since = thread_.now();
    ration.waits += 1;
    flow->service->counters->limiter_waits += 1;
  }
  const int64_t wait = ration.since == 0 ? 0 : ration.bucket->Due(*ration.ticket, thread_.now()) - thread_.now();
  if (wait > 0) {
    if (!ration.timer.armed()) thread_.After(&ration.timer, std::min(wait, kLongestSleepUs), [this, flow] { thread_.Queue(flow); });
    return 0;
  }
  EndWait(flow);
  return std::min(ration.bytes, most);
}

void Limiter::EndWait(Flow* flow) {
  Ration& ration = flow->ration;
  if (ration.since == 0) return;
  ration.timer.Cancel();
  const auto waited = static_cast<uint64_t>(thread_.now() - std::exchange(ration.since, 0));
  ration.wait_us += waited;
  flow->service->counters->limiter_wait_us += waited;
}

void Limiter::Spend(Flow* flow, size_t read, bool drained) {
  Ration& ration = flow->ration;
  ration.busy_until = std::min(BusyUntil(ration, read, thread_.now()), SparseUntil(ration, thread_.now()));
  ration.bytes -= read;
  if (drained || ration.bytes == 0) Settle(flow);
}

void Limiter::Settle(Flow* flow) {
  Ration& ration = flow->ration;
  if (ration.bucket == nullptr) return;
  EndWait(flow);
  if (ration.ticket) {
    ration.bucket->Leave(*ration.ticket, ration.bytes);
  } else if (ration.bytes > 0) {
    ration.bucket->GiveBack(ration.bytes);
  }
  ration.ticket.reset();
  ration.bucket = nullptr;
}

void Limiter::Review(Flow* flow) {
  if (flow->ration.bucket == nullptr || flow->ration.bucket == flow->service->bucket) return;
  Settle(flow);
  thread_.Queue(flow);
}

}  // namespace arctic::relay
