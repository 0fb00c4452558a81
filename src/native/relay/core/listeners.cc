#include "listeners.h"

#include <errno.h>

namespace arctic::relay {
namespace {

constexpr int kAcceptBatch = 64;
constexpr int64_t kOutOfDescriptorsUs = 100 * 1000;

}  // namespace

void Listeners::Add(const SharedListener& given) {
  listeners_.push_back(std::make_unique<Listener>(given));
  thread_.Watch(listeners_.back().get());
}

void Listeners::Accept(Listener* listener) {
  for (int batch = 0; batch < kAcceptBatch; batch += 1) {
    sockaddr_storage from;
    socklen_t length = sizeof from;
    const int fd = accept4(listener->fd, reinterpret_cast<sockaddr*>(&from), &length, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (fd >= 0) {
      on_accepted_(listener->shared, fd, from);
      continue;
    }
    if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM) {
      // The connection stays in the backlog; without a pause epoll would name it again and again.
      thread_.Unwatch(listener);
      thread_.After(&listener->resume, kOutOfDescriptorsUs, [this, listener] { thread_.Watch(listener); });
      thread_.Emit("descriptors");
      return;
    }
    if (errno == EAGAIN || errno == EBADF || errno == EINVAL) return;
  }
}

void Listeners::Close() {
  for (std::unique_ptr<Listener>& listener : listeners_) {
    listener->resume.Cancel();
    thread_.Unwatch(listener.get());
    thread_.Bury(listener.release());
  }
  listeners_.clear();
}

}  // namespace arctic::relay
