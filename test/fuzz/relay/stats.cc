// Prints counters with distinct values, and an event with awkward text, as the relay hands them to TypeScript.
#include <stdio.h>

#include "../../../src/native/relay/config/changes.h"
#include "../../../src/native/relay/config/counters.h"
#include "../../../src/native/relay/config/events.h"

using namespace arctic;
using namespace arctic::relay;

namespace {

void Number(std::initializer_list<std::atomic<uint64_t>*> counters) {
  uint64_t next = 0;
  for (std::atomic<uint64_t>* counter : counters) *counter = ++next;
}

}  // namespace

int main() {
  Counters all(1, std::make_shared<line::Atlas>());
  ServiceCounters& service = *all.Service("svc", "exit");
  Number({&service.connections, &service.active, &service.bytes_in, &service.bytes_out, &service.refused, &service.failed,
          &service.reused, &service.timed_out, &service.limiter_waits, &service.limiter_wait_us, &service.open_us,
          &service.unanswered, &service.suspended, &service.resumed, &service.not_resumed, &service.broken, &service.opened[1]});
  all.Service("gone", "entry");
  all.ForgetService("gone", "entry");
  auto& peer = *all.Peer("p");
  Number({&peer.idle, &peer.leased, &peer.dialed, &peer.accepted, &peer.reused, &peer.failed, &peer.turned_away, &peer.rtt_us,
          &peer.least_rtt_us, &peer.sent, &peer.retransmitted});
  auto& kcp = *all.Line("p");
  Number({&kcp.rtt_us, &kcp.loss_ppm, &kcp.samples, &kcp.streams, &kcp.bandwidth, &kcp.parity, &kcp.sent, &kcp.sent_bytes,
          &kcp.received, &kcp.received_bytes, &kcp.missing, &kcp.recovered, &kcp.repeated, &kcp.repeated_bytes,
          &kcp.remote_port});
  all.atlas->Of("p")->SetIncoming({3'750'000, 60'000, 20'500, 10'000, 2'000, 31, 1'000'000});

  Events events(1);
  events.Emit("idle", {{"peer", "a\"b\\c\n"}, {"reason", NAN}});
  events.Emit("path");
  ToldStats told;
  const Json first = all.Stats(2'000'000, &told), same = all.Stats(3'000'000, &told);
  peer.dialed += 1;
  all.ForgetService("svc", "exit");
  const Json later = all.Stats(201'000'000, &told);
  printf("[%s,%s,%s,%s]", first.text().c_str(), same.text().c_str(), later.text().c_str(), events.Drain().text().c_str());
}
