// Emulates a long, lossy, rate-limited link between two network namespaces, TUN to TUN, where the kernel has no netem.
//
//   linkemulator [-u FILE] [-d FILE] [-p DSCP] [-s MS] NETNS_A IF_A NETNS_B IF_B RATE_MBIT DELAY_MS JITTER_MS LOSS_PERCENT
//                QUEUE_MS SEED BURST [UP_MBIT POLICER_KB [STEP_MS FACTOR]...]
//
// NETNS is a path. Each direction is a FIFO of its own: rate limiter with tail drop beyond QUEUE_MS, then loss, then
// DELAY_MS one way plus up to JITTER_MS, never reordering. BURST is the mean length of a run of losses (Gilbert model);
// 1 makes losses independent. Prints "ready" when both interfaces exist, and counters when it ends. It takes about
// 0.4 of a core at 190 Mbit/s; more than 400 Mbit/s is more than it can keep up with.
//
// UP_MBIT is the rate from A to B. A POLICER_KB above 0 replaces the queue by a token bucket of that size. The steps
// repeat, and each multiplies both rates for a time. The queue keeps its size in bytes; a factor of 0 drops everything.
//
// -u and -d name the capacity from A to B and back, in Mahimahi's format: each line is a time in milliseconds at which 1,500
// bytes may pass. The rate then only sizes the queue. A file repeats, and SIGUSR1 rewinds it.
//
// -p serves the packets with this DSCP first. They have their own queue, and their bytes delay the other packets that come later.
// -s makes SIGUSR1 rewind the steps too, to this time of their cycle.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

enum {
  PACKET_SIZE = 1600,
  READ_BUDGET = 64,
  TX_QUEUE_LENGTH = 20000,
  MAX_RING = 262144,
  PRIORITY_RING = 4096,
  MAX_STEPS = 64,
  CHANCE_BYTES = 1500,
};

#define NANOSECONDS_PER_MS 1e6
// A packet due this soon goes out now: waking for it would cost more than it would gain.
#define EARLY_NS 20000
// One wake-up moves several packets.
#define COALESCE_NS 60000
#define IDLE_NS 50000000

struct packet {
  uint64_t due;
  uint16_t length;
  uint8_t data[PACKET_SIZE];
};

struct capacity {
  uint32_t* times;
  uint64_t count, began;
  // Counted from `began`: the first chance that has not passed, and the bytes of all chances that are taken or have passed.
  uint64_t next, taken;
};

struct direction {
  int in, out;
  // The queue of the packets that are served first.
  struct direction* priority;
  struct capacity capacity;
  struct packet* ring;
  uint32_t head, tail, mask;
  double bytes_per_ns, tokens;
  uint64_t departed, last_due, refilled;
  int losing;
  uint64_t received, sent, lost, dropped, failed, bytes;
};

struct step {
  uint64_t until;
  double factor;
};

struct link {
  uint64_t delay, jitter, queue;
  double loss, enter_burst, leave_burst, bucket;
  struct step steps[MAX_STEPS];
  int step_count, priority_dscp;
  // Added to the clock for the time in the cycle of the steps.
  uint64_t step_offset;
};

static volatile sig_atomic_t stopping, rewinding = 1;

static void on_signal(int signal) {
  if (signal == SIGUSR1) {
    rewinding = 1;
  } else {
    stopping = 1;
  }
}

static void fail(const char* what) {
  fprintf(stderr, "linkemulator: %s: %s\n", what, strerror(errno));
  exit(1);
}

static uint64_t now(void) {
  struct timespec t;
  clock_gettime(CLOCK_MONOTONIC, &t);
  return (uint64_t)t.tv_sec * 1000000000u + (uint64_t)t.tv_nsec;
}

// xorshift128+: a run with the same seed loses the same packets.
static uint64_t random_state[2];

static double random_unit(void) {
  uint64_t a = random_state[0], b = random_state[1];
  random_state[0] = b;
  a ^= a << 23;
  random_state[1] = a ^ b ^ (a >> 17) ^ (b >> 26);
  return (double)((random_state[1] + b) >> 11) * (1.0 / 9007199254740992.0);
}

static int open_tun(const char* netns, const char* interface) {
  int home = open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC);
  int there = open(netns, O_RDONLY | O_CLOEXEC);
  if (home < 0 || there < 0 || setns(there, CLONE_NEWNET)) fail(netns);

  struct ifreq request;
  memset(&request, 0, sizeof request);
  request.ifr_flags = IFF_TUN | IFF_NO_PI;
  snprintf(request.ifr_name, sizeof request.ifr_name, "%s", interface);
  int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC);
  if (fd < 0 || ioctl(fd, TUNSETIFF, &request)) fail("/dev/net/tun");

  int control = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  request.ifr_qlen = TX_QUEUE_LENGTH;
  if (control < 0 || ioctl(control, SIOCSIFTXQLEN, &request)) fail("transmit queue length");
  close(control);

  if (setns(home, CLONE_NEWNET)) fail("return to own namespace");
  close(home);
  close(there);
  return fd;
}

static int loses(const struct link* link, struct direction* d) {
  if (link->loss <= 0) return 0;
  double draw = random_unit();
  d->losing = d->losing ? draw >= link->leave_burst : draw < link->enter_burst;
  return d->losing;
}

static double factor_at(const struct link* link, uint64_t t) {
  if (link->step_count == 0) return 1;
  const struct step* step = link->steps;
  for (t = (t + link->step_offset) % link->steps[link->step_count - 1].until; t >= step->until;) step++;
  return step->factor;
}

static struct capacity read_capacity(const char* path) {
  struct capacity c = {0};
  FILE* file = fopen(path, "r");
  if (!file) fail(path);
  for (uint32_t time; fscanf(file, "%" SCNu32, &time) == 1;) {
    // The room doubles when it is full.
    if ((c.count & (c.count + 1)) == 0) c.times = realloc(c.times, 2 * (c.count + 1) * sizeof time);
    if (!c.times) fail("memory for the capacity");
    c.times[c.count++] = time;
  }
  errno = EINVAL;
  if (!feof(file) || c.count == 0 || c.times[c.count - 1] == 0) fail(path);
  fclose(file);
  return c;
}

static uint64_t chance_at(const struct capacity* c, uint64_t chance) {
  return c->began + (chance / c->count * c->times[c->count - 1] + c->times[chance % c->count]) * 1000000;
}

// An unused chance is lost at the end of its millisecond.
static int take_chances(const struct link* link, struct direction* d, uint64_t t, uint64_t length) {
  struct capacity* c = &d->capacity;
  while (chance_at(c, c->next) + 1000000 <= t) c->next++;
  uint64_t passed = c->next * CHANCE_BYTES;
  if (c->taken < passed) c->taken = passed;
  if ((double)(c->taken - passed) > d->bytes_per_ns * (double)link->queue) return 0;
  c->taken += length;
  uint64_t at = chance_at(c, (c->taken - 1) / CHANCE_BYTES);
  d->departed = at > t ? at : t;
  return 1;
}

// Sets the packet's time of departure. False if the queue or the policer drops it.
static int admit(const struct link* link, struct direction* d, double length) {
  uint64_t t = now();
  if (d->capacity.times) return take_chances(link, d, t, (uint64_t)length);
  uint64_t begin = d->departed > t ? d->departed : t;
  double factor = factor_at(link, begin);
  if (factor <= 0 || (double)(begin - t) * factor > (double)link->queue) return 0;
  if (link->bucket <= 0) {
    d->departed = begin + (uint64_t)(length / (d->bytes_per_ns * factor));
    return 1;
  }
  d->tokens += (double)(t - d->refilled) * d->bytes_per_ns * factor;
  if (d->tokens > link->bucket) d->tokens = link->bucket;
  d->refilled = d->departed = t;
  if (d->tokens < length) return 0;
  d->tokens -= length;
  return 1;
}

static int dscp_of(const uint8_t* packet) { return packet[0] >> 4 == 6 ? (packet[0] & 15) << 2 | packet[1] >> 6 : packet[1] >> 2; }

static void take_in(const struct link* link, struct direction* d) {
  for (int budget = 0; budget < READ_BUDGET; budget++) {
    uint8_t data[PACKET_SIZE];
    ssize_t length = read(d->in, data, PACKET_SIZE);
    if (length <= 0) return;
    d->received++;
    struct direction* queue = dscp_of(data) == link->priority_dscp ? d->priority : d;
    if (queue->head - queue->tail > queue->mask || !admit(link, queue, (double)length)) {
      d->dropped++;
      continue;
    }
    if (queue != d) admit(link, d, (double)length);
    if (loses(link, d)) {
      d->lost++;
      continue;
    }
    uint64_t due = queue->departed + link->delay + (uint64_t)(random_unit() * (double)link->jitter);
    if (due < queue->last_due) due = queue->last_due;
    queue->last_due = due;
    struct packet* slot = &queue->ring[queue->head++ & queue->mask];
    slot->due = due;
    slot->length = (uint16_t)length;
    memcpy(slot->data, data, (size_t)length);
  }
}

// Returns when the next packet is due, at most `limit`.
static uint64_t give_out(struct direction* d, struct direction* queue, uint64_t limit) {
  uint64_t t = now();
  while (queue->tail != queue->head) {
    struct packet* slot = &queue->ring[queue->tail & queue->mask];
    if (slot->due > t + EARLY_NS) return slot->due < limit ? slot->due : limit;
    if (write(d->out, slot->data, slot->length) < 0) {
      d->failed++;
    } else {
      d->sent++;
      d->bytes += slot->length;
    }
    queue->tail++;
  }
  return limit;
}

static void wait_until(uint64_t due, int a, int b) {
  uint64_t t = now();
  if (due <= t + COALESCE_NS / 2) return;
  uint64_t rest = due - t;
  struct timespec nap = {.tv_nsec = COALESCE_NS};
  struct timespec limit = {.tv_nsec = (long)(rest < IDLE_NS ? rest : IDLE_NS)};
  struct pollfd fds[2] = {{.fd = a, .events = POLLIN}, {.fd = b, .events = POLLIN}};
  nanosleep(&nap, NULL);
  ppoll(fds, 2, &limit, NULL);
}

int main(int argc, char** argv) {
  struct capacity capacities[2] = {{0}, {0}};
  int priority_dscp = -1;
  double rewind_ms = -1;
  for (; argc > 2 && argv[1][0] == '-'; argc -= 2, argv += 2) {
    if (!strcmp(argv[1], "-u") || !strcmp(argv[1], "-d")) capacities[argv[1][1] == 'd'] = read_capacity(argv[2]);
    else if (!strcmp(argv[1], "-p")) priority_dscp = atoi(argv[2]);
    else if (!strcmp(argv[1], "-s")) rewind_ms = atof(argv[2]);
    else argc = 0;
  }
  if (argc < 12 || argc % 2 != 0 || argc > 14 + 2 * MAX_STEPS) {
    fprintf(stderr,
            "usage: linkemulator [-u FILE] [-d FILE] [-p DSCP] [-s MS] NETNS_A IF_A NETNS_B IF_B RATE_MBIT DELAY_MS JITTER_MS "
            "LOSS_PERCENT QUEUE_MS SEED BURST [UP_MBIT POLICER_KB [STEP_MS FACTOR]...]\n");
    return 2;
  }
  double burst = atof(argv[11]);
  double down = atof(argv[5]) * 1e6 / 8 / 1e9, up = argc > 12 ? atof(argv[12]) * 1e6 / 8 / 1e9 : down;
  struct link link = {
      .priority_dscp = priority_dscp,
      .bucket = argc > 12 ? atof(argv[13]) * 1000 : 0,
      .delay = (uint64_t)(atof(argv[6]) * NANOSECONDS_PER_MS),
      .jitter = (uint64_t)(atof(argv[7]) * NANOSECONDS_PER_MS),
      .loss = atof(argv[8]) / 100,
      .queue = (uint64_t)(atof(argv[9]) * NANOSECONDS_PER_MS),
  };
  uint64_t cycle = 0;
  for (int i = 14; i < argc; i += 2) {
    cycle += (uint64_t)(atof(argv[i]) * NANOSECONDS_PER_MS);
    link.steps[link.step_count++] = (struct step){.until = cycle, .factor = atof(argv[i + 1])};
  }
  if (down <= 0 || up <= 0 || (link.step_count > 0 && cycle == 0) || link.loss < 0 || link.loss >= 1 || burst < 1) {
    fprintf(stderr, "linkemulator: rates and steps must be positive, loss within 0 to 100, burst at least 1\n");
    return 2;
  }
  // The chances that give the asked mean loss and mean run; independent loss enters and leaves at each packet anew.
  link.enter_burst = burst > 1 ? link.loss / (burst * (1 - link.loss)) : link.loss;
  link.leave_burst = burst > 1 ? 1 / burst : 1 - link.loss;
  random_state[0] = strtoull(argv[10], NULL, 0);
  random_state[1] = 0x9E3779B97F4A7C15ull ^ random_state[0];
  for (int i = 0; i < 20; i++) random_unit();

  int a = open_tun(argv[1], argv[2]), b = open_tun(argv[3], argv[4]);

  // Room for everything under way, reckoned in the smallest packets, up to a bound of memory.
  double wanted = (up > down ? up : down) * (double)(link.queue + link.delay + link.jitter + 30000000) / 60 + 4096;
  uint32_t size = 1;
  while (size < wanted && size < MAX_RING) size <<= 1;
  struct direction directions[2] = {{.in = a, .out = b, .bytes_per_ns = up}, {.in = b, .out = a, .bytes_per_ns = down}};
  struct direction priorities[2];
  for (int i = 0; i < 2; i++) {
    directions[i].capacity = capacities[i];
    directions[i].mask = size - 1;
    directions[i].ring = malloc((size_t)size * sizeof(struct packet));
    priorities[i] = directions[i];
    priorities[i].mask = PRIORITY_RING - 1;
    priorities[i].ring = malloc(PRIORITY_RING * sizeof(struct packet));
    directions[i].priority = &priorities[i];
    if (!directions[i].ring || !priorities[i].ring) fail("memory for the ring");
  }

  signal(SIGTERM, on_signal);
  signal(SIGINT, on_signal);
  signal(SIGUSR1, on_signal);
  prctl(PR_SET_TIMERSLACK, 1000);
  // The link must not be the victim of contention for the processor. Without the right to it, it runs as it is.
  struct sched_param priority = {.sched_priority = 10};
  sched_setscheduler(0, SCHED_RR, &priority);
  fprintf(stderr, "ready: %s Mbit/s, %s ms, ring of %u\n", argv[5], argv[6], size);

  while (!stopping) {
    if (rewinding) {
      rewinding = 0;
      for (int i = 0; i < 2; i++) {
        directions[i].capacity = capacities[i];
        directions[i].capacity.began = now();
        priorities[i].capacity = directions[i].capacity;
      }
      if (rewind_ms >= 0) link.step_offset = (uint64_t)(rewind_ms * NANOSECONDS_PER_MS) - now();
    }
    uint64_t next = now() + IDLE_NS;
    for (int i = 0; i < 2; i++) {
      take_in(&link, &directions[i]);
      next = give_out(&directions[i], &priorities[i], next);
      next = give_out(&directions[i], &directions[i], next);
    }
    wait_until(next, a, b);
  }
  for (int i = 0; i < 2; i++) {
    struct direction* d = &directions[i];
    fprintf(stderr,
            "direction=%d received=%" PRIu64 " sent=%" PRIu64 " lost=%" PRIu64 " dropped=%" PRIu64 " failed=%" PRIu64
            " bytes=%" PRIu64 "\n",
            i, d->received, d->sent, d->lost, d->dropped, d->failed, d->bytes);
  }
  return 0;
}
