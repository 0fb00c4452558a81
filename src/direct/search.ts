/** Finds the address of one peer through the NATs, and keeps the session that its keys come from. */
import type { Introduction } from '../gossip/contract.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import { type Candidate, candidatesOf, isAt, knocksFor } from './candidates.ts';
import type { Address, Planes } from './contract.ts';

/** A session lasts two hours. One end renews it later than the other, and a failed try is repeated after the third time. */
const RENEW_MS = { first: 3_000_000, second: 3_600_000, again: 60_000 };

export class Search {
  /** The peer's last offer. */
  introduction: Introduction | undefined;
  /** The relay follows the tunnel, so it dials only an address that has proved the peer's keys. */
  relayAt: Address | undefined;
  readonly #peer: PeerId;
  readonly #planes: Planes;
  readonly #renewMs: number;
  /** A meeting has begun without a tunnel, so no configured address leads to the peer. */
  #isNeeded = false;
  #candidates: readonly Candidate[] = [];
  /** Those still due. Their times count from the first look with a session and a device. */
  #knocks: ReturnType<typeof knocksFor> = [];
  #knocksFrom: number | undefined;
  #session: string | undefined;
  #renewAt = Number.POSITIVE_INFINITY;

  constructor(local: PeerId, peer: PeerId, planes: Planes) {
    [this.#peer, this.#planes] = [peer, planes];
    this.#renewMs = local < peer ? RENEW_MS.first : RENEW_MS.second;
  }

  begin(): void {
    this.#isNeeded ||= this.#planes.tunnelTo(this.#peer).quality === undefined;
  }

  learn(introduction: Introduction, knocks: boolean): void {
    this.introduction = introduction;
    this.#candidates = candidatesOf(introduction, this.#planes.recordedAt(this.#peer));
    if (knocks) [this.#knocks, this.#knocksFrom] = [knocksFor(this.#candidates), undefined];
  }

  /** Knocks until the tunnel hears the peer. True if `relayAt` has changed. */
  look(now: number): boolean {
    const { at, quality, heardAgoMs } = this.#planes.tunnelTo(this.#peer);
    if (this.#knocks.length > 0 && this.#planes.canKnock(this.#peer)) {
      this.#knocksFrom ??= now;
      const elapsed = now - this.#knocksFrom;
      const open = heardAgoMs < elapsed ? [] : this.#knocks;
      for (const { to, afterMs } of open) if (afterMs <= elapsed) this.#planes.knock(this.#peer, to);
      this.#knocks = open.filter(({ afterMs }) => afterMs > elapsed);
    }
    if (!at || !quality || !this.introduction || !this.#isNeeded) return false;
    const known = this.#candidates.filter(({ ip }) => ip === at.host);
    const { relay_port: port } =
      known.find((one) => isAt(one, at.host, at.port)) ?? known[0] ?? this.introduction.offer;
    if (this.relayAt?.host === at.host && this.relayAt.port === port) return false;
    this.relayAt = { host: at.host, port };
    return true;
  }

  keepSession(now: number, hub: PeerId): void {
    const session = this.#planes.sessionWith(this.#peer);
    if (session !== this.#session) [this.#session, this.#renewAt] = [session, now + this.#renewMs];
    if (now < this.#renewAt) return;
    this.#renewAt = now + RENEW_MS.again;
    this.#planes.shakeHands(this.#peer, hub);
  }
}
