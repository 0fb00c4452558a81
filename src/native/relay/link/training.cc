#include "training.h"

#include <string.h>

namespace arctic::relay {
namespace {

// A first window's worth, then twice as much each round trip, up to the sum.
constexpr uint32_t kFirstTraining = 16 * 1024, kTraining = 512 * 1024;
// One segment comes first. If it adds this much to the round trip, the line is under 160 kbit/s or already full. The first
// rounds of four links would then occupy it for seconds.
constexpr uint32_t kSample = 1400;
constexpr int64_t kSampleDelayUs = 150 * 1000;
// A path that is this slow is not to be filled with PAD.
constexpr int64_t kTrainingUs = 1500 * 1000;
// So many links to one peer are trained within this time.
constexpr uint32_t kTrainedLinks = 4;
constexpr int64_t kTrainingsPerUs = 10 * 1000 * 1000;
// New links are trained for so long after a bulk flow: the life of a session. Its renewals would cost an idle peer 96 MB a day.
constexpr int64_t kNeededUs = int64_t{3600} * 1000 * 1000;

}  // namespace

void Training::Start(Link* link) {
  PathSample path;
  if (link->path->standby || !SamplePath(link->fd, &path) || path.min_rtt_us < kLongPathUs) return;
  PathCounters& counters = *link->path->counters;
  const bool needed = counters.bulk_ended != 0 && thread_.now() - counters.bulk_ended < kNeededUs;
  // Without that need, only the path's first links are trained.
  if (counters.trainable++ >= kTrainedLinks && !needed) return;
  if (counters.trained_since.Due(thread_.now(), kTrainingsPerUs)) counters.trained = 0;
  if (counters.trained++ >= kTrainedLinks) return;
  link->training = kSample;
  link->training_at = thread_.now();
  SendRound(link);
}

// Only a bulk flow raises a link's worth above that of a trained one.
void Training::OnReleased(const Link* link) {
  if (link->congestion.worth > 1) link->path->counters->bulk_ended.Note(thread_.now());
}

void Training::SendRound(Link* link) {
  memset(links_.payload(), 0, kMaxPayload);
  for (uint32_t left = link->training; left > 0 && !link->dead;) {
    const uint32_t length = std::min<uint32_t>(left, kMaxPayload);
    links_.Append(link, FrameType::kPad, links_.payload(), length);
    left -= length;
  }
  link->pinged_at = thread_.now();
  links_.Ping(link, 0);
}

// A PONG on an idle link: all PAD of the round has arrived, and so has the answer to it.
void Training::Continue(Link* link) {
  if (link->training == kSample) {
    const int64_t delay = thread_.now() - std::exchange(link->training_at, thread_.now()) - link->congestion.least_rtt_us;
    link->training = delay < kSampleDelayUs ? kFirstTraining : 0;
    if (link->training > 0) SendRound(link);
    return;
  }
  const uint32_t done = 2 * link->training - kFirstTraining;
  link->training *= 2;
  if (done + link->training <= kTraining && thread_.now() - link->training_at < kTrainingUs) {
    SendRound(link);
    return;
  }
  link->training = 0;
  link->congestion.worth = std::max<uint64_t>(link->congestion.worth, 1);
}

}  // namespace arctic::relay
