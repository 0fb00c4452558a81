#include "limiter.h"

#include <sys/ioctl.h>

namespace arctic::relay {
namespace {

// A flow checks its place this often, because the flows before it may have ended.
constexpr int64_t kLongestSleepUs = 250 * 1000;

}  // namespace

size_t Limiter::Allow(Flow* flow, size_t most) {
  Ration& ration = flow->ration;
  if (ration.bucket == nullptr) {
    ration.bucket = flow->service->bucket;
    ration.bytes = ration.bucket->Quantum(most);
    if (ration.bucket->TryTake(ration.bytes, thread_.now())) return ration.bytes;
    // A small message must not delay the flows behind it by a whole quantum.
    int unread = 0;
    ioctl(flow->fd, FIONREAD, &unread);
    const size_t wanted = std::clamp<size_t>(static_cast<size_t>(unread), 1, ration.bytes);
    ration.ticket = ration.bucket->Reserve(wanted, wanted == ration.bytes);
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
  flow->ration.bytes -= read;
  if (drained || flow->ration.bytes == 0) Settle(flow);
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
