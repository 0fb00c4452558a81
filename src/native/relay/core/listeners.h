// One thread's listeners. All threads accept from the same sockets, and the kernel wakes one that is idle (EPOLLEXCLUSIVE).
// SO_REUSEPORT would give connections to saturated threads as well, and let a second agent bind the same ports.
#pragma once

#include "mail.h"

namespace arctic::relay {

struct Listener : Pollable {
  explicit Listener(const SharedListener& given) : Pollable(Kind::kListener), shared(given) { fd = given.socket->fd(); }
  SharedListener shared;
  Timer resume;
};

class Listeners {
 public:
  using OnAccepted = std::function<void(const SharedListener& listener, int fd, const sockaddr_storage& from)>;

  Listeners(Thread& thread, OnAccepted on_accepted) : thread_(thread), on_accepted_(std::move(on_accepted)) {}

  void Add(const SharedListener& given);
  void Accept(Listener* listener);
  void Close();

 private:
  Thread& thread_;
  const OnAccepted on_accepted_;
  std::vector<std::unique_ptr<Listener>> listeners_;
};

}  // namespace arctic::relay
