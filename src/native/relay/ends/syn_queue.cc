#include "syn_queue.h"

#include <errno.h>
#include <netinet/in.h>
#include <string.h>
#include <unistd.h>

// After netinet/in.h, whose types they would define again.
#include <linux/netfilter.h>
#include <linux/netfilter/nfnetlink_queue.h>
#include <linux/netlink.h>

#include "../wire/sockets.h"

namespace arctic::relay {
namespace {

// Older kernels search the queue linearly for each verdict.
constexpr uint32_t kMostQueued = 4096;
// A queued message takes about 1 KiB of it.
constexpr uint32_t kSocketBuffer = 4 * 1024 * 1024;
constexpr unsigned kBatch = 32;
// MARK.service | MARK.sent, which a routing rule delivers to this host, and MARK.numberMask.
constexpr uint32_t kDeliveredMark = 0x41100000, kNumberMask = 0x3fff;
constexpr size_t kMessageHead = sizeof(nlmsghdr) + sizeof(nfgenmsg), kTcpHeader = 20, kIcmpHeader = 8;

class Request {
 public:
  Request(uint8_t type, uint16_t queue) : type_(type) { Store16(bytes_ + kMessageHead - 2, queue); }

  template <typename Value>
  Request& Add(uint16_t type, const Value& value) {
    const nlattr head{sizeof(nlattr) + sizeof value, type};
    memcpy(bytes_ + length_, &head, sizeof head);
    memcpy(bytes_ + length_ + sizeof head, &value, sizeof value);
    length_ += NLA_ALIGN(head.nla_len);
    return *this;
  }

  void AppendTo(std::vector<uint8_t>* out) {
    const nlmsghdr head{length_, static_cast<uint16_t>(NFNL_SUBSYS_QUEUE << 8 | type_), NLM_F_REQUEST, 0, 0};
    memcpy(bytes_, &head, sizeof head);
    out->insert(out->end(), bytes_, bytes_ + length_);
  }

 private:
  const uint8_t type_;
  uint8_t bytes_[96] = {};
  uint32_t length_ = kMessageHead;
};

bool DecodePacket(const uint8_t* packet, size_t length, Syn* syn) {
  if (length == 0) return false;
  const bool six = packet[0] >> 4 == 6;
  const size_t header = six ? 40 : (packet[0] & 15) * 4u;
  if (header < 20 || length < header + kTcpHeader || packet[six ? 6 : 9] != IPPROTO_TCP) return false;
  Open& open = syn->open;
  open.source.width = open.destination.width = six ? 16 : 4;
  memcpy(open.source.bytes, packet + (six ? 8 : 12), open.source.width);
  memcpy(open.destination.bytes, packet + (six ? 24 : 16), open.source.width);
  open.source_port = Load16(packet + header);
  open.destination_port = Load16(packet + header + 2);
  open.way.dscp = DscpOf(packet);
  syn->ttl = packet[six ? 7 : 8];
  syn->acknowledged = Load32(packet + header + 8);
  syn->quoted = std::min(length, sizeof syn->quote);
  memcpy(syn->quote, packet, syn->quoted);
  return true;
}

// The code of "destination unreachable" that Linux turns into this error (RFC 792, RFC 1812, RFC 4443), or -1.
int UnreachableCode(int error, bool six) {
  switch (error) {
    case ENETUNREACH:
      return 0;
    case EHOSTUNREACH:
      return six ? 3 : 1;
    case EACCES:
      return six ? 1 : 13;
    case ENOPROTOOPT:
      return six ? -1 : 2;
    case EHOSTDOWN:
      return six ? -1 : 7;
    default:
      return -1;
  }
}

// The firewall's `reject` cannot do this: it answers a locally delivered packet from its destination, which is not our address.
bool SendUnreachable(const Syn& syn, int error) {
  const bool six = syn.open.source.width == 16;
  const int code = UnreachableCode(error, six);
  if (code < 0) return false;
  uint8_t message[kIcmpHeader + sizeof syn.quote] = {static_cast<uint8_t>(six ? 1 : 3), static_cast<uint8_t>(code)};
  memcpy(message + kIcmpHeader, syn.quote, syn.quoted);
  // The kernel computes the checksum for ICMPv6 only.
  if (!six) Store16(message + 2, InternetChecksum(message, sizeof message));
  const int fd = socket(six ? AF_INET6 : AF_INET, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, six ? int{IPPROTO_ICMPV6} : int{IPPROTO_ICMP});
  if (fd < 0) return false;
  // The mark routes it as it would the SYN-ACK.
  SetInt(fd, SOL_SOCKET, SO_MARK, static_cast<int>(syn.mark));
  sockaddr_storage to;
  const socklen_t length = ToSockaddr(syn.open.source, 0, &to);
  const bool sent = sendto(fd, message, kIcmpHeader + syn.quoted, 0, reinterpret_cast<sockaddr*>(&to), length) >= 0;
  close(fd);
  return sent;
}

}  // namespace

bool DecodeSyn(const uint8_t* message, size_t length, Syn* syn) {
  if (length < kMessageHead) return false;
  nlmsghdr head;
  memcpy(&head, message, sizeof head);
  if (head.nlmsg_type != (NFNL_SUBSYS_QUEUE << 8 | NFQNL_MSG_PACKET)) return false;
  bool numbered = false, decoded = false;
  nlattr attribute;
  for (size_t at = kMessageHead; at + sizeof attribute <= length; at += NLA_ALIGN(attribute.nla_len)) {
    memcpy(&attribute, message + at, sizeof attribute);
    if (attribute.nla_len < sizeof attribute || attribute.nla_len > length - at) break;
    const uint8_t* value = message + at + sizeof attribute;
    const size_t size = attribute.nla_len - sizeof attribute;
    if (attribute.nla_type == NFQA_PAYLOAD) decoded = DecodePacket(value, size, syn);
    if (attribute.nla_type == NFQA_MARK && size >= 4) syn->mark = Load32(value);
    if (attribute.nla_type == NFQA_PACKET_HDR && size >= 4) {
      syn->id = Load32(value);
      syn->forwarded = size >= sizeof(nfqnl_msg_packet_hdr) && value[offsetof(nfqnl_msg_packet_hdr, hook)] == NF_INET_FORWARD;
      numbered = true;
    }
  }
  if (!decoded) syn->mark = 0;
  return numbered;
}

int SynQueue::Bind(uint16_t number) {
  const int fd = socket(AF_NETLINK, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, NETLINK_NETFILTER);
  if (fd < 0) return -errno;
  SetBuffer(fd, SO_RCVBUFFORCE, SO_RCVBUF, kSocketBuffer);
  SetInt(fd, SOL_NETLINK, NETLINK_NO_ENOBUFS, 1);
  // With GSO the kernel does not compute a checksum that nobody reads.
  const uint32_t flags = htonl(NFQA_CFG_F_GSO);
  std::vector<uint8_t> request;
  Request(NFQNL_MSG_CONFIG, number)
      .Add(NFQA_CFG_CMD, nfqnl_msg_config_cmd{NFQNL_CFG_CMD_BIND, 0, 0})
      .Add(NFQA_CFG_PARAMS, nfqnl_msg_config_params{htonl(sizeof Syn::quote), NFQNL_COPY_PACKET})
      .Add(NFQA_CFG_QUEUE_MAXLEN, htonl(kMostQueued))
      .Add(NFQA_CFG_MASK, flags)
      .Add(NFQA_CFG_FLAGS, flags)
      .AppendTo(&request);
  const bool sent = send(fd, request.data(), request.size(), 0) >= 0;
  struct {
    nlmsghdr head;
    int error;
  } answer{{}, -errno};
  // The kernel answers within send(2), and only to refuse.
  if (sent && (recv(fd, &answer, sizeof answer, MSG_PEEK) < 0 || answer.head.nlmsg_type != NLMSG_ERROR)) return fd;
  close(fd);
  return answer.error;
}

std::vector<Syn> SynQueue::Read() {
  uint8_t buffers[kBatch][512];
  iovec parts[kBatch];
  mmsghdr messages[kBatch] = {};
  for (unsigned index = 0; index < kBatch; index += 1) {
    parts[index] = {buffers[index], sizeof buffers[index]};
    messages[index].msg_hdr.msg_iov = &parts[index];
    messages[index].msg_hdr.msg_iovlen = 1;
  }
  std::vector<Syn> syns;
  const int count = recvmmsg(socket_->fd(), messages, kBatch, 0, nullptr);
  for (int index = 0; index < count; index += 1) {
    Syn syn;
    if (DecodeSyn(buffers[index], messages[index].msg_len, &syn)) syns.push_back(std::move(syn));
  }
  collecting_ = true;
  return syns;
}

void SynQueue::Flush() {
  if (!verdicts_.empty()) send(socket_->fd(), verdicts_.data(), verdicts_.size(), 0);
  verdicts_.clear();
  collecting_ = false;
}

// A forwarded packet cannot turn back, so a copy takes loopback. Its priority has the mark that its socket must get, because other
// programs rewrite marks (src/rules/capture/forwarded.ts).
bool SynQueue::SendToListener(Syn syn) {
  const bool six = syn.open.source.width == 16;
  std::optional<Descriptor>& raw = loopbacks_[six];
  if (!raw || raw->fd() < 0) {
    raw.emplace(socket(six ? AF_INET6 : AF_INET, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, IPPROTO_RAW));
    SetInt(raw->fd(), SOL_SOCKET, SO_MARK, kDeliveredMark);
    // While the routing rule is missing, the copy must not leave this host.
    setsockopt(raw->fd(), SOL_SOCKET, SO_BINDTODEVICE, "lo", 2);
  }
  SetInt(raw->fd(), SOL_SOCKET, SO_PRIORITY, static_cast<int>(syn.mark));
  const size_t length = FinishSyn(syn.quote, syn.quoted);
  sockaddr_storage to;
  const socklen_t to_length = ToSockaddr(syn.open.destination, 0, &to);
  return length > 0 && sendto(raw->fd(), syn.quote, length, 0, reinterpret_cast<sockaddr*>(&to), to_length) >= 0;
}

void SynQueue::Accept(const Syn& syn) {
  if (!syn.forwarded) return Pass(syn);
  return SendToListener(syn) ? Drop(syn) : Spill(syn, false);
}

void SynQueue::Pass(const Syn& syn) { Verdict(syn.id, NF_ACCEPT, 0); }

void SynQueue::Spill(const Syn& syn, bool crowded) {
  if (!syn.may_spill) return Drop(syn);
  if (syn.forwarded) return Pass(syn);
  // It is past routing. The chain runs again, drops it, and notes that the client's next SYN takes the tunnel.
  Verdict(syn.id, NF_REPEAT, kSpilledMark | (crowded ? syn.mark & kNumberMask : 0));
}

void SynQueue::Drop(const Syn& syn) { Verdict(syn.id, NF_DROP, 0); }

void SynQueue::Fail(const Syn& syn, int error) {
  if (syn.may_spill && (error == kCrowdedError || error == kTunnelError)) return Spill(syn, error == kCrowdedError);
  // After a timeout or a blackhole route (EINVAL) the client repeats its SYN for as long as it would directly. After a change
  // of the service (ECONNABORTED) the repeated SYN takes the new path.
  if (error == ETIMEDOUT || error == EINVAL || error == ECONNABORTED || SendUnreachable(syn, error)) {
    Drop(syn);
  } else {
    // The chain runs again, and answers this mark with RST.
    Verdict(syn.id, NF_REPEAT, kRefusedMark);
  }
}

// A mark of 0 keeps the packet's own.
void SynQueue::Verdict(uint32_t id, uint32_t verdict, uint32_t mark) {
  Request request(NFQNL_MSG_VERDICT, number_);
  request.Add(NFQA_VERDICT_HDR, nfqnl_msg_verdict_hdr{htonl(verdict), htonl(id)});
  if (mark != 0) request.Add(NFQA_MARK, htonl(mark));
  request.AppendTo(&verdicts_);
  if (!collecting_) Flush();
}

}  // namespace arctic::relay
