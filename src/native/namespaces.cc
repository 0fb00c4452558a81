// Sockets and files opened inside another network namespace. Each function goes there and back within one call, on
// one thread, so JavaScript never runs in the other namespace.
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <sys/socket.h>
#include <unistd.h>

#include "napi.h"

namespace arctic {
namespace {

template <typename Call>
int64_t Inside(const std::string& netns_path, Call call) {
  // Taken before setns: afterwards /proc/thread-self/ns/net is already the other one.
  const int home = open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC);
  if (home < 0) return -errno;
  const int there = open(netns_path.c_str(), O_RDONLY | O_CLOEXEC);
  if (there < 0) {
    const int error = errno;
    close(home);
    return -error;
  }
  int64_t result;
  if (setns(there, CLONE_NEWNET) < 0) {
    result = -errno;
  } else {
    result = call();
    if (result < 0) result = -errno;
    if (setns(home, CLONE_NEWNET) < 0) {
      // Going on would run the whole process's network calls in somebody else's namespace.
      napi_fatal_error("arctic::Inside", NAPI_AUTO_LENGTH, "cannot return to the own network namespace", NAPI_AUTO_LENGTH);
    }
  }
  close(there);
  close(home);
  return result;
}

int64_t SocketInNamespace(const std::string& path, int domain, int type, int protocol) {
  return Inside(path, [&] { return socket(domain, type | SOCK_CLOEXEC, protocol); });
}

// For /proc/sys/net: the kernel shows the keys of the namespace of the thread that opens the file.
int64_t OpenInNamespace(const std::string& netns_path, const std::string& path, int flags) {
  return Inside(netns_path, [&] { return open(path.c_str(), flags | O_CLOEXEC); });
}

}  // namespace

void RegisterNamespaces(napi_env env, napi_value exports) {
  Export<SocketInNamespace>(env, exports, "socketInNamespace");
  Export<OpenInNamespace>(env, exports, "openInNamespace");
}

}  // namespace arctic
