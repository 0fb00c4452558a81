// All threads of two tunnels under traffic while their peers, keys and paths change, for ThreadSanitizer. Sockets stand in for the
// TUN devices. One direction is delayed, so that the path is not local and bulk flows are held back.
//   threads <seconds> <threads for each direction>
#include <arpa/inet.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include <atomic>
#include <thread>
#include <vector>

#include "../../../src/native/tunnel/clock.h"
#include "../../../src/native/tunnel/loop.h"
#include "pacing.h"

using namespace arctic;
using namespace arctic::tunnel;

namespace {

void Put(std::vector<uint8_t>* to, uint64_t value, int bytes) {
  for (int i = 0; i < bytes; ++i) to->push_back(static_cast<uint8_t>(value >> (8 * i)));
}

// Everything may pass: one service takes what no route names.
std::vector<uint8_t> OpenPolicy() {
  std::vector<uint8_t> bytes;
  for (int side = 0; side < 2; ++side) {
    Put(&bytes, 1, 4);
    Put(&bytes, 0, 4);
  }
  return bytes;
}

constexpr uint32_t kPeers = 8;

// The last two peers have the same indexes, so one of them arrives on another thread than its own.
uint32_t KeyIndex(uint32_t peer, uint32_t direction, uint32_t epoch) { return (direction * 100000 + epoch) * kPeers + std::min(peer, kPeers - 1); }

// Sends under the key of `epoch`, and opens the three around it.
void PutPeer(std::vector<uint8_t>& b, uint32_t peer, int tun, uint16_t port, uint32_t direction, uint32_t epoch, bool limited) {
  Put(&b, peer, 4);
  Put(&b, static_cast<uint32_t>(tun), 4);
  Put(&b, 1, 4);
  Put(&b, 1, 4);
  Put(&b, 1472, 2);
  Put(&b, 0, 2);
  const auto endpoint = [&] {
    const uint8_t loopback[16] = {0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 127, 0, 0, 1};
    Put(&b, port, 2);
    b.insert(b.end(), loopback, loopback + 16);
    Put(&b, 0, 4);
    Put(&b, 1, 4);
  };
  // The two ends list no, one or two further paths, each at its own times.
  const uint32_t further = epoch / (10 + direction) % 3;
  Put(&b, 1, 1);
  Put(&b, further, 1);
  endpoint();
  if (further > 0) Put(&b, 0x11 * (1 + epoch / 4 % further), 1);
  for (uint32_t i = 1; i <= further; ++i) {
    Put(&b, 0x11 * i, 1);
    Put(&b, epoch % 9 != 0, 1);
    Put(&b, 0, 4);
    Put(&b, 100000 * i * i, 4);
    endpoint();
  }
  Put(&b, 1, 1);
  Put(&b, 1000 + epoch, 4);
  Put(&b, KeyIndex(peer, direction, epoch), 4);
  Put(&b, 1, 1);
  b.insert(b.end(), 64, static_cast<uint8_t>(direction + epoch + 31 * peer));
  const uint32_t first = epoch == 0 ? 0 : epoch - 1;
  Put(&b, epoch + 2 - first, 4);
  for (uint32_t e = first; e <= epoch + 1; ++e) {
    Put(&b, 5000 + e, 4);
    Put(&b, KeyIndex(peer, 3 - direction, e), 4);
    b.insert(b.end(), 96, static_cast<uint8_t>(3 - direction + e + 31 * peer));
  }
  Put(&b, limited ? 1 : 0, 4);
  if (limited) {
    Put(&b, 1, 4);
    Put(&b, 50000000, 8);
  }
}

// All peers but the first leave in turn.
std::vector<uint8_t> Snapshot(const std::vector<int>& tuns, uint16_t port, uint32_t direction, uint32_t epoch) {
  const uint32_t absent = 2 + epoch / 6 % (kPeers - 1);
  std::vector<uint8_t> bytes;
  Put(&bytes, kPeers - 1, 4);
  for (uint32_t peer = 1; peer <= kPeers; ++peer) {
    if (peer != absent) PutPeer(bytes, peer, (epoch + peer) % 7 == 0 ? -1 : tuns[peer - 1], port, direction, epoch, epoch % 5 >= 3);
  }
  return bytes;
}

int Bind(uint16_t* port) {
  const int fd = socket(AF_INET6, SOCK_DGRAM | SOCK_NONBLOCK, 0);
  const int off = 0;
  setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof off);
  sockaddr_in6 address{};
  address.sin6_family = AF_INET6;
  Require(bind(fd, reinterpret_cast<sockaddr*>(&address), sizeof address) == 0, "bind");
  socklen_t length = sizeof address;
  getsockname(fd, reinterpret_cast<sockaddr*>(&address), &length);
  *port = ntohs(address.sin6_port);
  return fd;
}

std::vector<uint8_t> Frame(uint32_t sequence) {
  // Every eighth packet is of one of two bulk flows.
  const bool bulk = sequence % 8 == 0;
  std::vector<uint8_t> frame(10 + 28 + (bulk ? 1400 : 100));
  uint8_t* p = frame.data() + 10;
  const size_t length = frame.size() - 10;
  p[0] = 0x45;
  Write16(p + 2, length);
  p[8] = 64, p[9] = kUdp, p[12] = 10, p[15] = 1, p[16] = 10, p[19] = 2;
  WriteIpv4Checksum(p, 20);
  Write16(p + 20, sequence % (bulk ? 16 : 64)), Write16(p + 22, 2), Write16(p + 24, length - 20);
  Write32(p + 28, sequence);
  frame[0] = kVnetNeedsCsum;
  frame[6] = 20, frame[8] = 6;
  return frame;
}

// Passes datagrams between two ports of this host, those from the first 3 ms late.
void Delay(int fd, const uint16_t ports[2], const std::atomic<bool>& done) {
  std::deque<std::pair<uint64_t, std::vector<uint8_t>>> late;
  sockaddr_in6 address{};
  const auto send_to = [&](uint16_t port, const std::vector<uint8_t>& bytes) {
    address.sin6_port = htons(port);
    sendto(fd, bytes.data(), bytes.size(), 0, reinterpret_cast<sockaddr*>(&address), sizeof address);
  };
  uint8_t room[2000];
  while (!done) {
    socklen_t length = sizeof address;
    const ssize_t got = recvfrom(fd, room, sizeof room, 0, reinterpret_cast<sockaddr*>(&address), &length);
    if (got < 0) {
      usleep(500);
    } else if (ntohs(address.sin6_port) == ports[0]) {
      late.emplace_back(MonotonicNanoseconds() + 3'000'000, std::vector<uint8_t>(room, room + got));
    } else {
      send_to(ports[0], {room, room + got});
    }
    for (; !late.empty() && late.front().first <= MonotonicNanoseconds(); late.pop_front()) send_to(ports[1], late.front().second);
  }
}

// The kernel is the witness: each index reaches its peer's listener. With too many peers, all of one source reach one listener.
void Steering(size_t threads, uint32_t peers) {
  uint16_t port = 0, own = 0;
  const Socket bound(Bind(&port)), from(Bind(&own));
  Ports ports;
  Require(ports.Start(bound.fd, threads) == 0, "the listeners open");
  const std::shared_ptr<Socket> sender = ports.OpenShared();
  Table table;
  for (uint32_t peer = 0; peer < peers; ++peer) {
    table.peers.emplace_back().peer = std::make_shared<Peer>(peer, peer % threads);
    for (uint32_t key = 0; key < 3; ++key) table.receiving.emplace((peer * 3 + key) * 2654435761u, Table::Receiving{nullptr, peer});
  }
  ports.Steer(table);
  const sockaddr_in6 to{AF_INET6, htons(port), 0, Mapped({htonl(INADDR_LOOPBACK)}), 0};
  std::vector<pollfd> listeners;
  for (size_t thread = 0; thread < threads; ++thread) listeners.push_back({ports.listener(thread), POLLIN, 0});
  std::optional<size_t> by_source;
  for (const auto& [index, receiving] : table.receiving) {
    uint8_t bytes[kOverhead] = {};
    WriteHeader({Aead::kAes256Gcm, 0, index, 1, 0}, bytes);
    sendto(from.fd, bytes, sizeof bytes, 0, reinterpret_cast<const sockaddr*>(&to), sizeof to);
    Require(poll(listeners.data(), threads, 10'000) == 1, "one listener has the datagram");
    size_t thread = 0;
    while (listeners[thread].revents == 0) thread += 1;
    recv(listeners[thread].fd, bytes, sizeof bytes, 0);
    if (!by_source) by_source = thread;
    Require(thread == (peers <= kMaxSteeredPeers ? receiving.entry % threads : *by_source), "it is the right one");
  }
}

}  // namespace

int main(int argc, char** argv) {
  const int seconds = argc > 1 ? atoi(argv[1]) : 3;
  const size_t count = argc > 2 ? strtoul(argv[2], nullptr, 10) : 1;
  for (const size_t peers : {size_t{1}, size_t{8}, kMaxSteeredPeers, kMaxSteeredPeers + 1}) Steering(count, static_cast<uint32_t>(peers));
  uint16_t ports[2];
  const int sockets[2] = {Bind(&ports[0]), Bind(&ports[1])};
  // The tunnel's descriptor of each device, and the kernel's side of them.
  std::vector<int> tuns[2], kernel[2];
  const int64_t start = Microseconds(MonotonicNanoseconds());
  const std::shared_ptr<arctic::line::Atlas> atlases[2] = {SlowLine(start), SlowLine(start)};
  Loop loops[2];
  const std::vector<uint8_t> policy = OpenPolicy();
  for (int i = 0; i < 2; ++i) {
    while (tuns[i].size() < kPeers) {
      int pair[2];
      Require(socketpair(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK, 0, pair) == 0, "socketpair");
      tuns[i].push_back(pair[0]);
      kernel[i].push_back(pair[1]);
    }
    Require(loops[i].Start(sockets[i], true, count, atlases[i]) == 0, "start");
    Require(loops[i].SetPolicy(1, policy.data(), policy.size()), "policy");
    loops[i].Name(1, "peer");
  }
  std::atomic<bool> done{false};
  std::atomic<uint64_t> sent{0}, received{0};
  std::atomic<bool> is_heard[kPeers] = {};
  std::vector<std::thread> threads;
  for (int i = 0; i < 2; ++i) {
    threads.emplace_back([&, i] {
      uint32_t sequence = 0;
      while (!done) {
        const std::vector<uint8_t> frame = Frame(sequence++);
        if (write(kernel[i][sequence / 8 % 2 == 0 ? 0 : sequence / 16 % kPeers], frame.data(), frame.size()) > 0) sent += 1;
        if (sequence % 32 == 0) usleep(1000);
        uint8_t got[70000];
        for (uint32_t peer = 0; peer < kPeers && sequence % 4 == 0; ++peer) {
          for (; read(kernel[i][peer], got, sizeof got) > 0; is_heard[peer] = true) received += 1;
        }
      }
    });
  }
  uint16_t between = 0;
  const int delayer = Bind(&between);
  threads.emplace_back([&] { Delay(delayer, ports, done); });
  const time_t end = time(nullptr) + seconds;
  bool has_usage = false;
  const auto has_receipts = [&] { return atlases[0]->Of("peer")->Outgoing(start).at > start; };
  const auto all_are_heard = [&] { return std::all_of(is_heard, is_heard + kPeers, [](const auto& one) { return one.load(); }); };
  // On a busy machine most probes outlive their key, so the first receipt may need more time.
  for (uint32_t epoch = 0; time(nullptr) < end + (has_receipts() && all_are_heard() ? 0 : 120); ++epoch) {
    for (int i = 0; i < 2; ++i) {
      const auto snapshot = Snapshot(tuns[i], between, static_cast<uint32_t>(i + 1), epoch);
      Require(loops[i].Apply(snapshot.data(), snapshot.size()) == 0, "apply");
      for (const uint64_t kind : {uint64_t{0}, Answers::kEcho, kTrain})
        loops[i].Probe(1 + epoch % kPeers, static_cast<PathNumber>(epoch % 3 * 0x11), static_cast<uint16_t>(epoch * epoch * 13), kind + epoch,
                       static_cast<Target>(epoch % 5 % 3));
      Require(loops[i].Read().back() == '}', "totals");
      if (loops[i].TakeUsage() != "[]") has_usage = true;
    }
    usleep(20000);
  }
  for (auto& loop : loops) loop.Stop();
  done = true;
  for (auto& thread : threads) thread.join();
  printf("sent %llu received %llu\n", static_cast<unsigned long long>(sent), static_cast<unsigned long long>(received));
  Require(all_are_heard(), "something of each peer came through");
  Require(has_usage, "packets are counted for their service");
  Require(has_receipts(), "receipts have reached the model");
  return 0;
}
