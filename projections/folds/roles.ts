import type { Claim } from '../../events/roles/claims.ts';
import { cutOf, judgementOf, type Standing, standingOf, wasLimited } from '../../events/roles/standing.ts';
import type { EventId, PeerId } from '../../src/vocabulary/brand.ts';

/** The refused events of one member. */
export interface Refusals {
  readonly count: number;
  readonly last: { readonly id: EventId; readonly seq: number; readonly type: string };
}

/** The claims of all members, the standing that follows from them, and the events that it has refused. */
export class Roles {
  readonly refusals = new Map<PeerId, Refusals>();
  /** By origin and number, because an origin chooses the ids of its events. */
  readonly #claims = new Map<string, Claim>();
  /** The same object until a claim is added, so that folds with the same claims share one judgement. */
  #list: readonly Claim[] | undefined;
  /** The peers that any pin names. The removals and readmissions of others decide nothing. */
  readonly #pinned = new Set<PeerId>();
  #standing: Standing;
  #isJudged = true;

  constructor(claims: readonly Claim[]) {
    for (const claim of claims) this.#claims.set(keyOf(claim), claim);
    for (const claim of claims) if (claim.kind === 'pin') this.#pinned.add(claim.peer);
    if (this.#claims.size === claims.length) this.#list = claims;
    this.#standing = standingOf(this.claims);
  }

  get claims(): readonly Claim[] {
    this.#list ??= [...this.#claims.values()];
    return this.#list;
  }

  /** As of the last `judge`. */
  get standing(): Standing {
    return this.#standing;
  }

  /** True if the claim has to be judged before the next event. Those of a limited member can wait for the end of their batch. */
  add(claim: Claim): boolean {
    if (this.#claims.has(keyOf(claim))) return false;
    this.#claims.set(keyOf(claim), claim);
    this.#list = undefined;
    const { forks, spans } = this.#standing;
    if (claim.kind === 'registration' && forks.size + spans.size === 0) return false;
    if (claim.kind === 'pin') this.#pinned.add(claim.peer);
    if ((claim.kind === 'removal' || claim.kind === 'readmission') && !this.#pinned.has(claim.peer))
      return false;
    this.#isJudged = false;
    return !wasLimited(this.#standing, claim);
  }

  /** Undefined without new claims. `outdated`: an event that was folded is judged otherwise now. */
  judge(lastSeqOf: (origin: PeerId) => number): 'current' | 'outdated' | undefined {
    if (this.#isJudged) return undefined;
    this.#isJudged = true;
    const [before, now] = [this.#standing, standingOf(this.claims)];
    this.#standing = now;
    const differs = (peer: PeerId): boolean =>
      lastSeqOf(peer) >= cutOf(now, peer) ||
      cutOf(now, peer) > cutOf(before, peer) ||
      judgementOf(now, peer, lastSeqOf(peer)) !== judgementOf(before, peer, lastSeqOf(peer));
    const peers = new Set(
      [before, now].flatMap(({ forks, ends, spans }) => [...forks.keys(), ...ends.keys(), ...spans.keys()]),
    );
    return [...peers].some(differs) ? 'outdated' : 'current';
  }

  refuse({ origin, id, seq, type }: Refusals['last'] & { readonly origin: PeerId }): void {
    const { count = 0, last } = this.refusals.get(origin) ?? {};
    this.refusals.set(origin, { count: count + 1, last: last && last.seq > seq ? last : { id, seq, type } });
  }
}

const keyOf = ({ origin, seq }: Claim): string => `${origin} ${seq}`;
