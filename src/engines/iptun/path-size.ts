/**
 * Finds the longest datagram that reaches a peer by sending padded probes (RFC 8899). Pure. The kernel learns of a narrow hop only
 * by ICMP, which many paths filter.
 *
 * A probe counts as lost only once a later echo is answered. Until then it may wait in a queue, and nothing more is sent. So a check
 * follows the round trip and the line's rate: the probes of all sizes take two seconds at 64 kbit/s.
 */
import { MIN_FULL_DATAGRAM, outerHeaders, payloadOf, UNKNOWN_FIT } from './socket.ts';

/** Ethernet, PPPoE, and common tunnels and clouds. 1344 and 1364 are the least that carry a packet of 1,280 bytes inside. */
const COMMON_MTUS = [1500, 1492, 1476, 1460, 1450, 1436, 1420, 1400, 1380, 1364, 1344, 1280];
/** Header, ticket and tag: the size of an echo. If only echoes arrive, the size is at fault and not the line. */
export const SMALLEST_PROBE = 40;
/** Copies of the longest probe in each attempt: with a loss of 20 % each way, one check in 27,000 loses all ten. Its answer ends the check. */
const COPIES = [1, 4, 1, 4];
/** The attempts from this one on also have the smaller sizes. */
const LADDER_FROM = 2;
/** The least time between two attempts, ms. */
const ATTEMPT_MS = 500;
/** Between two checks, ms: after so many bytes, while any packets flow, while the path loses full datagrams, and at rest. */
const CHECK_MS = { busy: 3_000, used: 10_000, failed: 60_000, rest: 3_600_000 };
const BUSY_BYTES = 150_000;
/** Until a narrow path is tried with full size again, ms (PMTU_RAISE_TIMER is 600 s). */
const RAISE_MS = 300_000;
/** A ticket is the number of its check times this, plus its size. So the highest answer names the longest probe that arrived. */
const SIZES = 0x1_0000;

const NEVER = Number.NEGATIVE_INFINITY;

export interface SizeProbe {
  readonly size: number;
  readonly ticket: number;
}

/** When the path's last echo left, and when the last answered one did. */
export interface Echoes {
  readonly askedAt: number;
  readonly confirmedAt: number;
}

export class PathSize {
  /** The datagrams that arrive: all, not those with the longest packets, or only small ones. Undefined before the first check. */
  passes: 'all' | 'most' | 'small' | undefined;
  #address = '::';
  /** By the kernel's path MTU. */
  #allowed = UNKNOWN_FIT.largestDatagram;
  /** By probes, where they found less. */
  #found = Number.POSITIVE_INFINITY;
  #checks = 0;
  #check: { readonly size: number; attempts: number; sentAt: number } | undefined;
  #sentBytes = 0;
  #checkedAt = NEVER;
  #raiseAt = NEVER;
  /** The last check has found another `passes`. A full queue also drops the long probes first, so a second one must agree. */
  #suspects = false;

  /** UDP payload, bytes. */
  get largest(): number {
    return Math.min(this.#allowed, this.#found);
  }

  get checks(): boolean {
    return this.#check !== undefined;
  }

  get headers(): number {
    return outerHeaders(this.#address);
  }

  /** The longest IP packet that passes, if probes have found less than the route's MTU. */
  get narrowedTo(): number | undefined {
    return this.#found < this.#allowed && this.passes !== 'small' ? this.#found + this.headers : undefined;
  }

  /** The peer's address, and the MTU that the kernel knows for it. */
  routed(address: string, mtu: number): void {
    const allowed = payloadOf(address, mtu);
    if (address === this.#address && allowed === this.#allowed) return;
    this.#address = address;
    this.#allowed = allowed;
    this.#check = undefined;
    this.#checkedAt = this.#raiseAt = NEVER;
  }

  /** Packets were sent to the peer. */
  sent(bytes: number): void {
    this.#sentBytes += bytes;
  }

  /** The path is dead or unused, and may come back as another line. */
  doubt(): void {
    this.#check = undefined;
    this.#checkedAt = NEVER;
  }

  /** The path is down. The probes of all sizes can fill a slow line for that long, so such a check continues with the next answer. */
  noteOutage(): void {
    if ((this.#check?.attempts ?? 0) <= LADDER_FROM) this.doubt();
  }

  /** The probes to send now. `answered`: the highest ticket that the peer has answered. `begins`: a new check may begin. */
  due(now: number, answered: number, { confirmedAt }: Echoes, begins = true): readonly SizeProbe[] {
    if (this.#check === undefined) {
      if (!begins || now - this.#checkedAt < this.#interval()) return [];
      const raises =
        this.#suspects || (now >= this.#raiseAt && (this.#sentBytes > 0 || this.#raiseAt === NEVER));
      // The kernel fragments a datagram that exceeds the route's MTU, and fragments may be filtered.
      const size = Math.max(MIN_FULL_DATAGRAM, raises ? this.#allowed : this.largest);
      this.#sentBytes = 0;
      this.#checks += 1;
      this.#check = { size, attempts: 0, sentAt: NEVER };
    }
    const { size, attempts, sentAt } = this.#check;
    const smaller = COMMON_MTUS.map((mtu) => payloadOf(this.#address, mtu)).filter((one) => one < size);
    const arrived = [size, ...smaller].find((one) => this.#ticket(one) === answered) ?? SMALLEST_PROBE;
    // A path that is known to fail is only asked whether that has changed.
    const asksOnce = (this.passes === 'most' || this.passes === 'small') && !this.#suspects;
    const wait = (asksOnce ? COPIES.length : 1) * ATTEMPT_MS;
    if (arrived !== size && (now - sentAt < wait || confirmedAt < sentAt)) return [];
    if (arrived === size || attempts === (asksOnce ? 1 : COPIES.length)) {
      this.#conclude(now, size, arrived);
      return [];
    }
    this.#check.attempts += 1;
    this.#check.sentAt = now;
    const longest = Array.from({ length: COPIES[attempts] ?? 0 }, () => size);
    const ladder = attempts >= LADDER_FROM ? smaller.filter((one) => one > arrived) : [];
    const sizes = [...longest, ...(asksOnce ? smaller.slice(-1) : ladder)];
    return sizes.map((one) => ({ size: one, ticket: this.#ticket(one) }));
  }

  /** An echo has to follow the probes. A first probe is nearly always answered, so its echo waits for `timeout`, ms. */
  needsEcho(now: number, { askedAt }: Echoes, timeout: number): boolean {
    const check = this.#check;
    return (
      check !== undefined && askedAt < check.sentAt && (check.attempts > 1 || now - check.sentAt >= timeout)
    );
  }

  #interval(): number {
    if (this.passes === undefined || this.#suspects) return 0;
    if (this.#sentBytes === 0) return this.passes === 'all' ? CHECK_MS.rest : CHECK_MS.failed;
    return this.#sentBytes >= BUSY_BYTES ? CHECK_MS.busy : CHECK_MS.used;
  }

  #conclude(now: number, size: number, arrived: number): void {
    this.#check = undefined;
    this.#checkedAt = now;
    const passes = arrived >= MIN_FULL_DATAGRAM ? 'all' : arrived > SMALLEST_PROBE ? 'most' : 'small';
    this.#suspects = passes !== (this.passes ?? 'all') && !this.#suspects;
    if (this.#suspects) return;
    if (size >= this.#allowed) this.#raiseAt = now + RAISE_MS;
    this.passes = passes;
    this.#found =
      passes === 'all' && arrived >= this.#allowed
        ? Number.POSITIVE_INFINITY
        : Math.max(arrived, payloadOf(this.#address, 0));
  }

  #ticket(size: number): number {
    return this.#checks * SIZES + size;
  }
}
