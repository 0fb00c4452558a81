/**
 * Finds the longest datagram that reaches a peer by sending padded probes (RFC 8899). Pure. The kernel learns of a narrow hop only
 * by ICMP, which many paths filter.
 */
import { outerHeaders, payloadOf, UNKNOWN_FIT } from './socket.ts';

/** Ethernet, PPPoE, and common tunnels and clouds. 1344 and 1364 are the least that carry a packet of 1,280 bytes inside. */
const COMMON_MTUS = [1500, 1492, 1476, 1460, 1450, 1436, 1420, 1400, 1380, 1364, 1344, 1280];
/** A check ends after so many attempts, this far apart (ms), or as soon as its longest probe is answered. */
const ATTEMPTS = 4;
const ATTEMPT_MS = 500;
/** Of the longest probe in each repeated attempt: with a loss of 20 % each way, one check in 27,000 loses all ten. */
const COPIES = 3;
/** Between two checks while packets flow, ms. */
const CHECK_MS = 10_000;
/** Until a narrow path is tried with full size again, ms (PMTU_RAISE_TIMER is 600 s). */
const RAISE_MS = 300_000;
/** A ticket is the number of its check times this, plus its size. So the highest answer names the longest probe that arrived. */
const SIZES = 0x1_0000;

export interface SizeProbe {
  readonly size: number;
  readonly ticket: number;
}

export class PathSize {
  #address = '::';
  /** By the kernel's path MTU. */
  #allowed = UNKNOWN_FIT.largestDatagram;
  /** By probes, where they found less. */
  #found = Number.POSITIVE_INFINITY;
  #checks = 0;
  #check: { readonly size: number; attempts: number } | undefined;
  #used = false;
  #nextAt = Number.NEGATIVE_INFINITY;
  #raiseAt = Number.NEGATIVE_INFINITY;

  /** UDP payload, bytes. */
  get largest(): number {
    return Math.min(this.#allowed, this.#found);
  }

  /** The longest IP packet that passes, if probes have found less than the route's MTU. */
  get narrowedTo(): number | undefined {
    return this.#found < this.#allowed ? this.#found + outerHeaders(this.#address) : undefined;
  }

  /** The peer's address, and the MTU that the kernel knows for it. */
  routed(address: string, mtu: number): void {
    const allowed = payloadOf(address, mtu);
    if (address === this.#address && allowed === this.#allowed) return;
    this.#address = address;
    this.#allowed = allowed;
    this.#check = undefined;
    this.#nextAt = Number.NEGATIVE_INFINITY;
    this.#raiseAt = Number.NEGATIVE_INFINITY;
  }

  /** Packets were sent to the peer. An idle path is not checked. */
  sent(): void {
    this.#used = true;
  }

  /** The probes to send now. `answered`: the highest ticket that the peer has answered. */
  due(now: number, answered: number): readonly SizeProbe[] {
    if (this.#check === undefined) {
      if (!this.#used || now < this.#nextAt) return [];
      this.#used = false;
      this.#checks += 1;
      this.#check = { size: now >= this.#raiseAt ? this.#allowed : this.largest, attempts: 0 };
    }
    if (now < this.#nextAt) return [];
    const { size, attempts } = this.#check;
    const smaller = COMMON_MTUS.map((mtu) => payloadOf(this.#address, mtu)).filter((one) => one < size);
    const arrived = [size, ...smaller].find((one) => this.#ticket(one) === answered);
    if (arrived === size || attempts === ATTEMPTS) {
      // Without any answer the peer is down or too old to answer, which says nothing about sizes.
      if (arrived !== undefined) this.#found = arrived < this.#allowed ? arrived : Number.POSITIVE_INFINITY;
      if (size === this.#allowed) this.#raiseAt = now + RAISE_MS;
      this.#check = undefined;
      this.#nextAt = now + CHECK_MS;
      return [];
    }
    this.#check.attempts += 1;
    this.#nextAt = now + ATTEMPT_MS;
    const sizes = attempts === 0 ? [size] : [...Array.from({ length: COPIES }, () => size), ...smaller];
    return sizes.map((one) => ({ size: one, ticket: this.#ticket(one) }));
  }

  #ticket(size: number): number {
    return this.#checks * SIZES + size;
  }
}
