#include "parcel.h"

#include <errno.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

namespace arctic::relay {
namespace {

// Each message is one of these bytes, with descriptors.
constexpr char kListeners = 'L', kState = 'S', kSockets = 'F', kWitnesses = 'W';
// SCM_MAX_FD of include/net/scm.h.
constexpr size_t kMostInMessage = 253;
// For a message and its overhead, of a million descriptors.
constexpr uint32_t kQueueBytes = 8 * 1024 * 1024;
constexpr size_t kMostWitnesses = 1024;

struct Message {
  char kind = 0;
  iovec part{&kind, 1};
  alignas(cmsghdr) char control[CMSG_SPACE(kMostInMessage * sizeof(int))] = {};
  msghdr header{nullptr, 0, &part, 1, control, sizeof control, 0};
};

// Sends one message at least.
bool Send(int to, char kind, const std::vector<int>& all) {
  size_t at = 0;
  do {
    const size_t count = std::min(all.size() - at, kMostInMessage);
    Message message;
    message.kind = kind;
    message.header.msg_controllen = count == 0 ? 0 : CMSG_SPACE(count * sizeof(int));
    if (cmsghdr* rights = CMSG_FIRSTHDR(&message.header)) {
      rights->cmsg_level = SOL_SOCKET;
      rights->cmsg_type = SCM_RIGHTS;
      rights->cmsg_len = CMSG_LEN(count * sizeof(int));
      memcpy(CMSG_DATA(rights), all.data() + at, count * sizeof(int));
    }
    if (sendmsg(to, &message.header, MSG_DONTWAIT | MSG_NOSIGNAL) < 0) return false;
    at += count;
  } while (at < all.size());
  return true;
}

// Answers the message's kind, or 0 at the end of the queue.
char Receive(int from, std::vector<Descriptor>* descriptors) {
  Message message;
  if (recvmsg(from, &message.header, MSG_DONTWAIT | MSG_CMSG_CLOEXEC) <= 0) return 0;
  const cmsghdr* rights = CMSG_FIRSTHDR(&message.header);
  if (rights == nullptr || rights->cmsg_level != SOL_SOCKET || rights->cmsg_type != SCM_RIGHTS) return message.kind;
  for (size_t at = 0; CMSG_LEN(at + sizeof(int)) <= rights->cmsg_len; at += sizeof(int)) {
    int fd = -1;
    memcpy(&fd, CMSG_DATA(rights) + at, sizeof fd);
    descriptors->emplace_back(fd);
  }
  return message.kind;
}

std::vector<int> Numbers(const std::vector<Descriptor>& descriptors) {
  std::vector<int> numbers;
  numbers.reserve(descriptors.size());
  for (const Descriptor& one : descriptors) numbers.push_back(one.fd());
  return numbers;
}

}  // namespace

void ParcelWriter::AddFlow(const StoredFlow& flow, int socket) {
  if (socket >= 0) sockets_.emplace_back(socket);
  if (!state_) {
    state_.emplace(memfd_create("arctic-flows", MFD_CLOEXEC));
    if (state_->fd() < 0) error_ = errno;
    Write(kStoredStateMagic);
  }
  Write(EncodeStoredFlow(flow));
  Write(flow.parked);
  Write(flow.retained);
}

void ParcelWriter::AddRecollection(const std::string& peer, const Recollection& recollection) {
  if (state_) Write(EncodeRecollection(peer, recollection));
}

void ParcelWriter::Write(std::string_view bytes) {
  while (error_ == 0 && !bytes.empty()) {
    // cppcheck-suppress danglingTemporaryLifetime
    const ssize_t written = write(state_->fd(), bytes.data(), bytes.size());
    if (written >= 0) {
      bytes.remove_prefix(static_cast<size_t>(written));
    } else if (errno != EINTR) {
      error_ = errno;
    }
  }
}

void ParcelWriter::AddWitness(Descriptor link) {
  // Any other link must not end with a bare FIN.
  const bool kept = witnesses_.size() < kMostWitnesses;
  SetResetOnClose(link.fd(), !kept);
  if (kept) witnesses_.push_back(std::move(link));
}

int ParcelWriter::Seal(const std::vector<int>& listeners) {
  if (!state_) return -ENOENT;
  if (error_ != 0) return -error_;
  // A datagram socket does not hang up when its other end closes, so systemd keeps it.
  int ends[2];
  if (socketpair(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0, ends) < 0) return -errno;
  Descriptor parcel(ends[0]);
  const Descriptor in(ends[1]);
  SetBuffer(in.fd(), SO_SNDBUFFORCE, SO_SNDBUF, kQueueBytes);
  const bool sent = Send(in.fd(), kListeners, listeners) && Send(in.fd(), kState, {state_->fd()}) &&
                    Send(in.fd(), kSockets, Numbers(sockets_)) && Send(in.fd(), kWitnesses, Numbers(witnesses_));
  return sent ? parcel.Release() : -errno;
}

std::vector<Descriptor> TakeListeners(int parcel) {
  std::vector<Descriptor> listeners;
  if (Receive(parcel, &listeners) != kListeners) listeners.clear();
  return listeners;
}

Inheritance::Inheritance(int parcel) {
  std::vector<Descriptor> states, sockets, received;
  while (const char kind = Receive(parcel, &received)) {
    std::vector<Descriptor>* to = kind == kState ? &states : kind == kSockets ? &sockets : &witnesses_;
    for (Descriptor& one : received) to->push_back(std::move(one));
    received.clear();
  }
  struct stat file {};
  if (states.size() != 1 || fstat(states[0].fd(), &file) < 0) return;
  void* mapped = mmap(nullptr, static_cast<size_t>(file.st_size), PROT_READ, MAP_PRIVATE, states[0].fd(), 0);
  if (mapped == MAP_FAILED) return;
  state_ = mapped;
  length_ = static_cast<size_t>(file.st_size);
  std::optional<StoredState> state = DecodeStoredState(static_cast<const uint8_t*>(state_), length_);
  if (!state) return;
  std::vector<StoredFlow>& flows = state->flows;
  // At the limit of open files the kernel drops descriptors. The others must then not go to the wrong flows.
  const auto expected = std::count_if(flows.begin(), flows.end(), [](const StoredFlow& flow) { return flow.has_socket; });
  if (static_cast<size_t>(expected) != sockets.size()) return;
  recollections_ = std::move(state->recollections);
  auto socket = sockets.begin();
  for (StoredFlow& flow : flows) {
    Descriptor own(flow.has_socket ? (socket++)->Release() : -1);
    heirs_.push_back({std::move(flow), std::move(own)});
  }
}

Inheritance::~Inheritance() {
  if (state_ != nullptr) munmap(state_, length_);
}

void Inheritance::DismissWitnesses() {
  for (Descriptor& link : witnesses_) ResetAndClose(link.Release());
}

}  // namespace arctic::relay
