#include "limiter.h"

#include <sys/ioctl.h>

namespace arctic::relay {

size_t Limiter::Allow(Flow* flow, size_t most) {
  Ration& ration = flow->ration;
  if (ration.bucket == nullptr) {
    ration.bucket = flow->service->bucket;
    ration.bytes = ration.bucket->Quantum(most);
    if (ration.bucket->TryTake(ration.bytes, thread_.now())) return ration.bytes;
    // A small message must not delay the flows behind it by a whole quantum.
    int unread = 0;
    ioctl(flow->fd, FIONREAD, &unread);
    ration.bytes = std::clamp<size_t>(static_cast<size_t>(unread), 1, ration.bytes);
    const int64_t due = ration.bucket->Reserve(ration.bytes);
    // The end of the stream, or nothing.
    if (unread == 0) return ration.bytes;
    ration.since = thread_.now();
    ration.due = due;
    ration.waits += 1;
    flow->service->counters->limiter_waits += 1;
  }
  if (thread_.now() >= ration.due) return ration.bytes;
  if (!ration.timer.armed()) thread_.After(&ration.timer, ration.due - thread_.now(), [this, flow] { thread_.Queue(flow); });
  return 0;
}

void Limiter::Settle(Flow* flow, size_t read) {
  Ration& ration = flow->ration;
  if (ration.bucket == nullptr) return;
  if (read < ration.bytes) ration.bucket->GiveBack(ration.bytes - read);
  ration.bucket = nullptr;
  if (ration.due == 0) return;
  const auto waited = static_cast<uint64_t>(std::min(thread_.now(), ration.due) - ration.since);
  ration.wait_us += waited;
  flow->service->counters->limiter_wait_us += waited;
  ration.since = ration.due = 0;
  ration.timer.Cancel();
}

void Limiter::Review(Flow* flow) {
  if (flow->ration.bucket == nullptr || flow->ration.bucket == flow->service->bucket) return;
  Settle(flow, 0);
  thread_.Queue(flow);
}

}  // namespace arctic::relay
