/**
 * Finds the longest datagram that reaches a peer by sending padded probes (RFC 8899). Pure. The kernel learns of a narrow hop only
 * by ICMP, which many paths filter.
 */
import { MIN_FULL_DATAGRAM, outerHeaders, payloadOf, UNKNOWN_FIT } from './socket.ts';

/** Ethernet, PPPoE, and common tunnels and clouds. 1344 and 1364 are the least that carry a packet of 1,280 bytes inside. */
const COMMON_MTUS = [1500, 1492, 1476, 1460, 1450, 1436, 1420, 1400, 1380, 1364, 1344, 1280];
/** Header, ticket and tag. If only this probe arrives, the size is at fault and not the line. */
export const SMALLEST_PROBE = 40;
/** A check ends after so many attempts, this far apart (ms), or as soon as its longest probe is answered. */
const ATTEMPTS = 4;
const ATTEMPT_MS = 500;
/** Of the longest probe in each repeated attempt: with a loss of 20 % each way, one check in 27,000 loses all ten. */
const COPIES = 3;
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

export class PathSize {
  /** The datagrams that arrive: all, not those with the longest packets, or only small ones. Undefined before the first check. */
  passes: 'all' | 'most' | 'small' | undefined;
  #address = '::';
  /** By the kernel's path MTU. */
  #allowed = UNKNOWN_FIT.largestDatagram;
  /** By probes, where they found less. */
  #found = Number.POSITIVE_INFINITY;
  #checks = 0;
  #check: { readonly size: number; attempts: number; nextAt: number } | undefined;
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

  /** The probes to send now. `answered`: the highest ticket that the peer has answered. `begins`: a new check may begin. */
  due(now: number, answered: number, begins = true): readonly SizeProbe[] {
    if (this.#check === undefined) {
      if (!begins || now - this.#checkedAt < this.#interval()) return [];
      const raises =
        this.#suspects || (now >= this.#raiseAt && (this.#sentBytes > 0 || this.#raiseAt === NEVER));
      // The kernel fragments a datagram that exceeds the route's MTU, and fragments may be filtered.
      const size = Math.max(MIN_FULL_DATAGRAM, raises ? this.#allowed : this.largest);
      this.#sentBytes = 0;
      this.#checks += 1;
      this.#check = { size, attempts: 0, nextAt: now };
    }
    const { size, attempts, nextAt } = this.#check;
    const smaller = COMMON_MTUS.map((mtu) => payloadOf(this.#address, mtu)).filter((one) => one < size);
    const arrived = [size, ...smaller, SMALLEST_PROBE].find((one) => this.#ticket(one) === answered);
    if (arrived !== size && now < nextAt) return [];
    // A path that is known to fail is only asked whether that has changed.
    const asksOnce = (this.passes === 'most' || this.passes === 'small') && !this.#suspects;
    if (arrived === size || attempts === (asksOnce ? 1 : ATTEMPTS)) {
      this.#conclude(now, size, arrived);
      return [];
    }
    this.#check.attempts += 1;
    this.#check.nextAt = now + (asksOnce ? ATTEMPTS : 1) * ATTEMPT_MS;
    const longest = Array.from({ length: attempts === 0 ? 1 : COPIES }, () => size);
    const ladder = [...longest, ...(asksOnce ? smaller.slice(-1) : smaller), SMALLEST_PROBE];
    const sizes = asksOnce || attempts >= 2 ? ladder : longest;
    return sizes.map((one) => ({ size: one, ticket: this.#ticket(one) }));
  }

  #interval(): number {
    if (this.passes === undefined || this.#suspects) return 0;
    if (this.#sentBytes === 0) return this.passes === 'all' ? CHECK_MS.rest : CHECK_MS.failed;
    return this.#sentBytes >= BUSY_BYTES ? CHECK_MS.busy : CHECK_MS.used;
  }

  #conclude(now: number, size: number, arrived: number | undefined): void {
    this.#check = undefined;
    this.#checkedAt = now;
    // Without any answer the line is down, which says nothing about sizes.
    if (arrived === undefined) return;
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
