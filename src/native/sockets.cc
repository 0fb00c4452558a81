// Socket system calls over file descriptors and Buffers; sockaddr and option contents are encoded in TypeScript.
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "napi.h"

namespace arctic {
namespace {

template <typename Call>
int64_t Retry(Call call) {
  for (;;) {
    const int64_t result = call();
    if (result >= 0) return result;
    if (errno != EINTR) return -errno;
  }
}

int64_t Socket(int domain, int type, int protocol) {
  return Retry([&] { return socket(domain, type | SOCK_CLOEXEC, protocol); });
}

int64_t SocketPair(Bytes ends) {
  int fds[2];
  if (ends.length != sizeof fds) return -EINVAL;
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds) < 0) return -errno;
  memcpy(ends.data, fds, sizeof fds);
  return 0;
}

int64_t Bind(int fd, Bytes address) {
  return Retry([&] {
    return bind(fd, reinterpret_cast<const sockaddr*>(address.data), static_cast<socklen_t>(address.length));
  });
}

int64_t Connect(int fd, Bytes address) {
  // Not retried: connect interrupted by a signal goes on by itself, a second call would answer EALREADY.
  const int result = connect(fd, reinterpret_cast<const sockaddr*>(address.data), static_cast<socklen_t>(address.length));
  return result < 0 ? -errno : 0;
}

int64_t Listen(int fd, int backlog) {
  return Retry([&] { return listen(fd, backlog); });
}

int64_t SocketName(int fd, Bytes address) {
  socklen_t length = static_cast<socklen_t>(address.length);
  const int result = getsockname(fd, reinterpret_cast<sockaddr*>(address.data), &length);
  return result < 0 ? -errno : static_cast<int64_t>(length);
}

int64_t SetOption(int fd, int level, int option, Bytes value) {
  const int result = setsockopt(fd, level, option, value.data, static_cast<socklen_t>(value.length));
  return result < 0 ? -errno : 0;
}

int64_t GetOption(int fd, int level, int option, Bytes value) {
  socklen_t length = static_cast<socklen_t>(value.length);
  const int result = getsockopt(fd, level, option, value.data, &length);
  return result < 0 ? -errno : static_cast<int64_t>(length);
}

int64_t AttachFilter(int fd, Bytes code) {
  sock_fprog program{};
  program.len = static_cast<unsigned short>(code.length / sizeof(sock_filter));
  program.filter = reinterpret_cast<sock_filter*>(code.data);
  const int result = setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program);
  return result < 0 ? -errno : 0;
}

int64_t Send(int fd, Bytes bytes, int flags) {
  return Retry([&] { return send(fd, bytes.data, bytes.length, flags | MSG_NOSIGNAL); });
}

// One message with a copy of the descriptor `passed`.
int64_t SendDescriptor(int fd, Bytes bytes, int flags, int passed) {
  iovec data{bytes.data, bytes.length};
  alignas(cmsghdr) char control[CMSG_SPACE(sizeof passed)] = {};
  msghdr message{};
  message.msg_iov = &data;
  message.msg_iovlen = 1;
  message.msg_control = control;
  message.msg_controllen = sizeof control;
  cmsghdr* header = CMSG_FIRSTHDR(&message);
  header->cmsg_level = SOL_SOCKET;
  header->cmsg_type = SCM_RIGHTS;
  header->cmsg_len = CMSG_LEN(sizeof passed);
  memcpy(CMSG_DATA(header), &passed, sizeof passed);
  return Retry([&] { return sendmsg(fd, &message, flags | MSG_NOSIGNAL); });
}

int64_t Recv(int fd, Bytes bytes, int flags, std::optional<Bytes> sender) {
  const Bytes address = sender.value_or(Bytes{});
  if (sender) memset(address.data, 0, address.length);
  return Retry([&] {
    socklen_t length = static_cast<socklen_t>(address.length);
    return recvfrom(fd, bytes.data, bytes.length, flags, reinterpret_cast<sockaddr*>(address.data),
                    sender ? &length : nullptr);
  });
}

// One send on the thread pool: a large nf_tables commit blocks in sendmsg for hundreds of milliseconds.
struct PendingSend {
  int fd = -1;
  int flags = 0;
  Bytes bytes;
  int64_t result = 0;
  napi_ref buffer = nullptr;
  napi_deferred deferred = nullptr;
  napi_async_work work = nullptr;
};

void ExecuteSend(napi_env, void* data) {
  auto* pending = static_cast<PendingSend*>(data);
  pending->result =
      Retry([&] { return send(pending->fd, pending->bytes.data, pending->bytes.length, pending->flags | MSG_NOSIGNAL); });
}

void CompleteSend(napi_env env, napi_status status, void* data) {
  auto* pending = static_cast<PendingSend*>(data);
  napi_value result = Number(env, status == napi_ok ? pending->result : -ECANCELED);
  // Fails harmlessly when the environment (a worker) is already going away.
  if (result != nullptr) napi_resolve_deferred(env, pending->deferred, result);
  napi_delete_reference(env, pending->buffer);
  napi_delete_async_work(env, pending->work);
  delete pending;
}

napi_value SendAsync(napi_env env, napi_callback_info info) {
  Arguments args(env, info);
  const int fd = args.Int(0);
  const Bytes bytes = args.As<Bytes>(1);
  const int flags = args.Int(2);
  if (!args.ok()) return nullptr;
  auto* pending = new PendingSend{};
  pending->fd = fd;
  pending->flags = flags;
  pending->bytes = bytes;
  napi_value promise = nullptr, name = nullptr;
  napi_create_promise(env, &pending->deferred, &promise);
  napi_create_reference(env, args.raw(1), 1, &pending->buffer);
  napi_create_string_utf8(env, "arctic:sendAsync", NAPI_AUTO_LENGTH, &name);
  napi_create_async_work(env, nullptr, name, ExecuteSend, CompleteSend, pending, &pending->work);
  napi_queue_async_work(env, pending->work);
  return promise;
}

int64_t Close(int fd) {
  // Never retried: Linux has released the descriptor even when it answers EINTR.
  return close(fd) < 0 && errno != EINTR ? -errno : 0;
}

// Opens or attaches to the TUN device `name`; `flags` adds to IFF_TUN | IFF_NO_PI (IFF_VNET_HDR, IFF_MULTI_QUEUE).
int64_t OpenTun(const std::string& name, int flags) {
  if (name.empty() || name.size() >= IFNAMSIZ) return -EINVAL;
  const int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC);
  if (fd < 0) return -errno;
  ifreq request{};
  memcpy(request.ifr_name, name.data(), name.size());
  request.ifr_flags = static_cast<short>(IFF_TUN | IFF_NO_PI | flags);
  if (ioctl(fd, TUNSETIFF, &request) < 0) {
    const int error = errno;
    close(fd);
    return -error;
  }
  return fd;
}

// Raises the soft limit of open files to `wanted`, at most to the hard limit; answers the limit in force.
int64_t RaiseFileLimit(int64_t wanted) {
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) < 0) return -errno;
  const rlim_t target = static_cast<rlim_t>(wanted) < limit.rlim_max ? static_cast<rlim_t>(wanted) : limit.rlim_max;
  if (wanted > 0 && limit.rlim_cur < target) {
    limit.rlim_cur = target;
    if (setrlimit(RLIMIT_NOFILE, &limit) < 0) return -errno;
  }
  return static_cast<int64_t>(limit.rlim_cur);
}

int64_t InterfaceIndex(const std::string& name) {
  const unsigned index = if_nametoindex(name.c_str());
  return index == 0 ? -errno : static_cast<int64_t>(index);
}

}  // namespace

void RegisterSockets(napi_env env, napi_value exports) {
  Export<Socket>(env, exports, "socket");
  Export<SocketPair>(env, exports, "socketPair");
  Export<Bind>(env, exports, "bind");
  Export<Connect>(env, exports, "connect");
  Export<Listen>(env, exports, "listen");
  Export<SocketName>(env, exports, "getsockname");
  Export<SetOption>(env, exports, "setsockopt");
  Export<GetOption>(env, exports, "getsockopt");
  Export<AttachFilter>(env, exports, "attachFilter");
  Export<Send>(env, exports, "send");
  Export(env, exports, "sendAsync", SendAsync);
  Export<SendDescriptor>(env, exports, "sendDescriptor");
  Export<Recv>(env, exports, "recv");
  Export<Close>(env, exports, "close");
  Export<OpenTun>(env, exports, "openTun");
  Export<RaiseFileLimit>(env, exports, "raiseFileLimit");
  Export<InterfaceIndex>(env, exports, "interfaceIndex");
}

}  // namespace arctic
