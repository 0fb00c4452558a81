#include "own_host.h"

#include <linux/rtnetlink.h>
#include <string.h>
#include <sys/socket.h>

namespace arctic::relay {
namespace {

// An answer serves further connections of that client to that port for this long.
constexpr int64_t kHoldsUs = 100 * 1000;
// An open question is not repeated sooner. Its answer is fresh when it comes, and repetitions would only bury a busy main thread.
constexpr int64_t kAsksUs = 3000 * 1000;

}  // namespace

OwnHost::OwnHost(Events& events) : events_(events), routes_(socket(AF_NETLINK, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, NETLINK_ROUTE)) {}

bool OwnHost::Has(const Address& address) const {
  struct {
    nlmsghdr head;
    rtmsg route;
    rtattr attribute;
    uint8_t address[16];
  } message{};
  message.head.nlmsg_len = static_cast<uint32_t>(sizeof message - sizeof message.address + address.width);
  message.head.nlmsg_type = RTM_GETROUTE;
  message.head.nlmsg_flags = NLM_F_REQUEST;
  message.route.rtm_family = address.width == 4 ? AF_INET : AF_INET6;
  message.attribute = {static_cast<uint16_t>(RTA_LENGTH(address.width)), RTA_DST};
  memcpy(message.address, address.bytes, address.width);
  // The kernel answers within send(2).
  if (send(routes_.fd(), &message, message.head.nlmsg_len, 0) < 0 || recv(routes_.fd(), &message, sizeof message, 0) < 0) return true;
  return message.head.nlmsg_type == RTM_NEWROUTE && (message.route.rtm_type == RTN_LOCAL || message.route.rtm_type == RTN_ANYCAST);
}

bool OwnHost::Forwards(const Address& address, int64_t now_us) {
  std::string key = KeyOf(address);
  if (now_us == foreign_at_ && key == foreign_) return true;
  if (SpecialPrefix(address) >= 0 || Has(address)) return false;
  foreign_ = std::move(key);
  foreign_at_ = now_us;
  return true;
}

std::optional<Ruling> OwnHost::Verdict(const Open& open, bool matches_own_route, int64_t now_us) {
  // Loopback itself is allowed only by a route that names it.
  if (SpecialPrefix(open.destination) >= 0) return Ruling{};
  const bool foreign = Forwards(open.destination, now_us);
  if (foreign && !matches_own_route) return Ruling{};
  const std::string question = open.service + ' ' + AddressText(open.source) + ' ' + AddressText(open.destination) + ' ' +
                               std::to_string(open.destination_port);
  Answer& answer = answers_[question];
  if (now_us >= answer.until) {
    answer = {std::nullopt, now_us + kAsksUs};
    events_.Emit(foreign ? "hub" : "own", {{"question", question}, {"clientPort", open.source_port}});
  }
  return answer.ruling;
}

void OwnHost::Note(const OwnVerdict& verdict, int64_t now_us) {
  for (auto one = answers_.begin(); one != answers_.end();) one = one->second.until <= now_us ? answers_.erase(one) : std::next(one);
  answers_[verdict.question] = {Ruling{verdict.error, verdict.onward}, now_us + kHoldsUs};
}

}  // namespace arctic::relay
