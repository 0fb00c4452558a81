#include "path_sample.h"

#include <linux/inet_diag.h>
#include <linux/sock_diag.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/socket.h>

namespace arctic::relay {
namespace {

// BBR's gain in STARTUP is 2/ln 2 in units of 1/256, plus one (net/ipv4/tcp_bbr.c, bbr_high_gain).
constexpr uint32_t kStartupGain = 739;
// TCP_CLOSE_WAIT of net/tcp_states.h.
constexpr uint8_t kCloseWait = 8;
constexpr char kBbr[] = "bbr";
// Every kernel has it, and every process may use it.
constexpr char kStopgap[] = "reno";

}  // namespace

bool SamplePath(int fd, PathSample* sample) {
  tcp_info info;
  memset(&info, 0, sizeof info);
  socklen_t length = sizeof info;
  if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &length) != 0) return false;
  sample->rtt_us = info.tcpi_rtt;
  // Nothing measured yet: all ones.
  sample->min_rtt_us = info.tcpi_min_rtt == UINT32_MAX ? 0 : info.tcpi_min_rtt;
  sample->cwnd = info.tcpi_snd_cwnd;
  sample->mss = info.tcpi_snd_mss;
  sample->unacked = info.tcpi_unacked;
  sample->not_sent = info.tcpi_notsent_bytes;
  sample->delivered = info.tcpi_delivered;
  sample->arrived = info.tcpi_data_segs_in;
  sample->arrived_mss = info.tcpi_rcv_mss;
  sample->arrived_rtt_us = info.tcpi_rcv_rtt;
  sample->heard_ms = info.tcpi_last_ack_recv;
  sample->sent_ms = info.tcpi_last_data_sent;
  sample->probes = info.tcpi_probes;
  sample->rwnd_limited_us = info.tcpi_rwnd_limited;
  sample->bytes_sent = info.tcpi_bytes_sent;
  sample->bytes_retransmitted = info.tcpi_bytes_retrans;
  sample->retransmissions = info.tcpi_total_retrans;
  sample->timeouts = info.tcpi_snd_wnd == 0 ? 0 : info.tcpi_retransmits;
  sample->acknowledged = info.tcpi_bytes_acked >= info.tcpi_bytes_sent - info.tcpi_bytes_retrans;
  sample->open = info.tcpi_ca_state == 0;
  sample->finished = info.tcpi_state == kCloseWait;
  tcp_cc_info state;
  memset(&state, 0, sizeof state);
  length = sizeof state;
  socklen_t name_length = sizeof sample->congestion;
  if (getsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, sample->congestion, &name_length) != 0) return true;
  sample->congestion[sizeof sample->congestion - 1] = '\0';
  if (strcmp(sample->congestion, kBbr) != 0) return true;
  if (getsockopt(fd, IPPROTO_TCP, TCP_CC_INFO, &state, &length) != 0 || length < sizeof state.bbr) return true;
  sample->bbr = true;
  sample->startup = state.bbr.bbr_pacing_gain == kStartupGain;
  sample->bandwidth = static_cast<uint64_t>(state.bbr.bbr_bw_hi) << 32 | state.bbr.bbr_bw_lo;
  return true;
}

bool HasQueued(int fd) {
  uint32_t memory[SK_MEMINFO_VARS] = {};
  socklen_t length = sizeof memory;
  return getsockopt(fd, SOL_SOCKET, SO_MEMINFO, memory, &length) == 0 && memory[SK_MEMINFO_WMEM_ALLOC] > 0;
}

void RestartBbr(int fd) {
  setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, kStopgap, sizeof kStopgap - 1);
  setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, kBbr, sizeof kBbr - 1);
}

void SetMostPacing(int fd, uint64_t bytes_per_second) {
  const uint64_t most = bytes_per_second == 0 ? ~0ull : bytes_per_second;
  setsockopt(fd, SOL_SOCKET, SO_MAX_PACING_RATE, &most, sizeof most);
}

}  // namespace arctic::relay
