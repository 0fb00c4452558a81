/**
 * Has this host's local events witnessed, and witnesses those of its peers (events/proof/local-witness.ts). Each peer is asked once
 * in a run for the checkpoint that it holds. After that a request leaves only for a new event of this host. A witness writes no
 * event, so witnessing comes to rest.
 */

import type { AnyEvent, AnyNewEvent } from '../../../events/envelope.ts';
import type { Held, LocalWitness, Offer } from '../../../events/proof/local-witness.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import type { Reply, Request } from '../messages.ts';
import {
  HASHING_PAUSE,
  localCheckpointEvery,
  MAX_LOSSES,
  MAX_OFFERS,
  retryLocalWitness,
  WITNESSES,
} from '../parameters.ts';
import type { CallResult } from './channel.ts';
import type { MachineDeps } from './core.ts';
import type { Link } from './links.ts';

export interface LocalWitnessingDeps {
  readonly machine: Pick<MachineDeps, 'clock' | 'identity' | 'report' | 'views' | 'witness'>;
  readonly links: ReadonlyMap<PeerId, Link>;
  readonly call: (link: Link, request: Request, done: (result: CallResult) => void) => void;
  readonly record: (events: readonly AnyNewEvent[]) => void;
  readonly running: () => boolean;
  /** The peer knows these requests, and this host has a way of its own to it. */
  readonly canAsk: (link: Link) => boolean;
  /** The peer may hold another history of this host's `config` events, and must not see this one. */
  readonly withholds: (link: Link) => boolean;
}

export interface LocalWitnessing {
  /** To be called with the outline of every transaction. */
  appended(events: readonly AnyEvent[]): void;
  tick(): void;
  /** Gets new cosignatures now. Calls back when every witness has answered or failed. */
  refresh(done: () => void): void;
  answer(link: Link, offer: Offer | undefined): Reply;
}

/** This host's dealings with one peer in this run. */
interface Dealings {
  /** Whether the peer has said which checkpoint it holds. */
  isAsked: boolean;
  held: Held | undefined;
  /** The count of this host's transactions that the peer has cosigned. */
  covered: number;
  /** Monotonic time before which the next request does not leave. */
  dueAt: number;
  failures: number;
  losses: number;
  /** The callbacks that wait for the exchange under way. */
  waiting: (() => void)[] | undefined;
  /** The peer's own offers since a monotonic time. */
  offers: { count: number; readonly since: number };
}

export function createLocalWitnessing(deps: LocalWitnessingDeps, heartbeat: number): LocalWitnessing {
  const { clock, identity, report, views } = deps.machine;
  const witness = deps.machine.witness?.local;
  const all = new WeakMap<Link, Dealings>();
  let transactions = 0;
  let isHashing = false;

  function dealingsWith(link: Link): Dealings {
    const dealings = all.get(link) ?? {
      isAsked: false,
      held: undefined,
      covered: -1,
      dueAt: 0,
      failures: 0,
      losses: 0,
      waiting: undefined,
      offers: { count: 0, since: clock.monotonic() },
    };
    all.set(link, dealings);
    return dealings;
  }

  const keyOf = ({ peer }: Link): Uint8Array =>
    Buffer.from(views.peers.get(peer)?.public_key ?? '', 'base64');

  /** A log that cannot be read or written now is asked again later. */
  function guarded<T>(run: (local: LocalWitness) => T): T | undefined {
    try {
      return witness && run(witness);
    } catch (error) {
      report('warn', 'could not witness local events', {
        reason: error instanceof Error ? error.message : String(error),
      });
      return undefined;
    }
  }

  /** A long history is hashed in steps, and no checkpoint is made until then. */
  function isHashed(): boolean {
    if (isHashing) return false;
    if (guarded((local) => local.advance()) !== false) return true;
    isHashing = true;
    clock.after(HASHING_PAUSE, () => {
      isHashing = false;
      if (deps.running()) isHashed();
    });
    return false;
  }

  function examine(link: Link, note: string | null): void {
    const dealings = dealingsWith(link);
    const record = (event: AnyNewEvent): void => {
      const before = transactions;
      report('warn', 'this host has lost local events that a peer has witnessed', { peer: link.peer });
      deps.record([event]);
      // On a full disk nothing is recorded, and the next answer proves the loss again.
      if (transactions > before) dealings.losses += 1;
    };
    dealings.held = note === null ? undefined : guarded((local) => local.examine(link.peer, note, record));
    dealings.isAsked = true;
  }

  /** One request. `done` learns whether the peer has cosigned; undefined if it gave no answer. */
  function ask(link: Link, offer: Offer | undefined, done: (isCosigned: boolean | undefined) => void): void {
    const request = offer && { offer: { note: offer.note, proof: [...offer.proof] } };
    deps.call(link, { kind: 'witness_local', ...request }, (result) => {
      if (!result.ok || result.reply.kind !== 'witnessed') return done(undefined);
      const { note } = result.reply;
      examine(link, note);
      done(
        offer !== undefined &&
          note !== null &&
          guarded((local) => local.collect(link.peer, keyOf(link), offer, note)) === true,
      );
    });
  }

  /** Learns the peer's checkpoint if that is unknown, and has a witness cosign the next. */
  function exchange(link: Link, isWitness: boolean, done: () => void = () => {}): void {
    const dealings = dealingsWith(link);
    if (dealings.waiting !== undefined) return void dealings.waiting.push(done);
    const waiting = [done];
    dealings.waiting = waiting;
    const end = (pause: number | undefined): void => {
      dealings.failures = pause === undefined ? dealings.failures + 1 : 0;
      dealings.dueAt = clock.monotonic() + (pause ?? retryLocalWitness(heartbeat, dealings.failures));
      dealings.waiting = undefined;
      for (const callback of waiting) callback();
    };
    const isWithheld = deps.withholds(link);
    // The peer refuses an offer that continues another checkpoint than its own, or names `config` events that are on their way.
    const offer = (withConfig: boolean, isFirst: boolean): void => {
      const [covered, continued] = [transactions, dealings.held];
      const made = guarded((local) => local.offer(continued, withConfig));
      if (made === undefined) return void end(undefined);
      ask(link, made, (isCosigned) => {
        if (isCosigned === false && isFirst && continued?.time !== dealings.held?.time)
          return offer(withConfig, false);
        if (isCosigned === false && withConfig) return offer(false, false);
        // A checkpoint without the `config` events fixes the history only up to the first of them, so another must follow.
        if (isCosigned !== true || !(withConfig || isWithheld)) return end(undefined);
        dealings.covered = covered;
        end(localCheckpointEvery(heartbeat));
      });
    };
    const next = (): void => (isWitness ? offer(!isWithheld, true) : end(0));
    if (dealings.isAsked) next();
    else ask(link, undefined, (outcome) => (outcome === undefined ? end(undefined) : next()));
  }

  /** The peers that can be asked. The first are the witnesses: always the same ones, and full members before limited ones. */
  function candidates(): readonly Link[] {
    const [full, limited]: [Link[], Link[]] = [[], []];
    for (const { id, role } of views.peers.list()) {
      const link = deps.links.get(id);
      if (link === undefined) continue;
      const dealings = dealingsWith(link);
      if (!deps.canAsk(link)) Object.assign(dealings, { failures: 0, dueAt: 0 });
      else if (dealings.losses < MAX_LOSSES) (role === undefined ? full : limited).push(link);
    }
    return [...full, ...limited];
  }

  return {
    appended(events) {
      if (events.some(({ origin }) => origin === identity.peerId)) transactions += 1;
    },
    tick() {
      if (witness === undefined) return;
      const now = clock.monotonic();
      const links = candidates();
      const due = links.filter((link, at) => {
        const { isAsked, covered, dueAt, waiting } = dealingsWith(link);
        return waiting === undefined && now >= dueAt && (at < WITNESSES ? covered < transactions : !isAsked);
      });
      if (due.length === 0 || !isHashed()) return;
      for (const link of due.slice(0, WITNESSES)) exchange(link, links.indexOf(link) < WITNESSES);
    },
    refresh(done) {
      const links = witness !== undefined && isHashed() ? candidates().slice(0, WITNESSES) : [];
      let left = links.length;
      if (left === 0) done();
      for (const link of links) exchange(link, true, () => --left === 0 && done());
    },
    answer(link, offer) {
      const dealings = dealingsWith(link);
      const now = clock.monotonic();
      if (now - dealings.offers.since >= localCheckpointEvery(heartbeat))
        dealings.offers = { count: 0, since: now };
      const judged = offer !== undefined && ++dealings.offers.count <= MAX_OFFERS ? offer : undefined;
      return {
        kind: 'witnessed',
        note: guarded((local) => local.answer(link.peer, keyOf(link), judged)) ?? null,
      };
    },
  };
}
