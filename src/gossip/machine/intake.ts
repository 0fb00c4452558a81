/** Decides what becomes of a batch, by its sender and its origin, before and after the history has seen it. */

import type { AnyEvent } from '../../../events/envelope.ts';
import type { End } from '../../../events/roles/ends.ts';
import { isLimited } from '../../../projections/roles.ts';
import type { Work } from '../../scheduling/slices.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import type { Batch } from '../messages.ts';
import type { MachineDeps } from './core.ts';
import { type Forks, isExact } from './forks.ts';
import type { Applied, History } from './history.ts';
import type { Link } from './links.ts';
import type { OtherHistories } from './other-histories.ts';
import { isTooLarge, joinPinned, type Unproven } from './pinned-chain.ts';
import type { Rewinds } from './rewind.ts';

type Wants = [PeerId, number][];

export function createIntake(deps: {
  readonly machine: MachineDeps;
  readonly links: ReadonlyMap<PeerId, Link>;
  readonly history: History;
  readonly forks: Pick<Forks, 'own' | 'note'>;
  readonly others: OtherHistories;
  readonly rewinds: Pick<Rewinds, 'drop'>;
}) {
  const { history, forks, others } = deps;
  const { identity, log, views } = deps.machine;
  const self = identity.peerId;
  /** The events of a former member that a peer has sent so far (pinned-chain.ts). */
  const kept = new WeakMap<Link, Unproven>();
  const keptFrom = (link: Link, origin: PeerId) =>
    kept.get(link)?.origin === origin ? kept.get(link) : undefined;
  /** The link of a recall is in no table. */
  const isStranger = (link: Link): boolean => deps.links.get(link.peer) !== link;

  const storing = (link: Link, origin: PeerId, events: readonly AnyEvent[]): Work<Applied> =>
    isStranger(link) ? history.extending(origin, events) : history.applying(link.peer, origin, events);

  function* takingOwn(link: Link, events: readonly AnyEvent[]): Work<Applied> {
    const last = yield* others.continuing(link.peer, events);
    const outcome: Applied = last === undefined ? yield* storing(link, self, events) : { kind: 'kept', last };
    if (outcome.kind === 'equivocation' && isExact(outcome))
      yield* others.beginning(link.peer, events.slice(events.indexOf(outcome.offered)));
    const offered = isStranger(link) ? others.heldBy(link.peer)?.events[0] : undefined;
    const [held] = offered ? log.range(self, offered.seq, 1, true) : [];
    if (held && offered) forks.note(self, { kind: 'equivocation', seq: held.seq, held, offered });
    return outcome;
  }

  function* takingPinned(link: Link, origin: PeerId, offered: readonly AnyEvent[], end: End): Work<Applied> {
    const earlier = keptFrom(link, origin);
    const within = offered.filter(({ seq }) => seq <= end.seq);
    const batch = joinPinned(origin, within, { end, head: history.head(origin), earlier });
    if (earlier !== undefined) kept.delete(link);
    if (batch.kind === 'false') return { kind: 'closed' };
    if (batch.kind === 'waiting' && (isStranger(link) || isLimited(views, link.peer))) {
      if (!isTooLarge(batch.unproven)) {
        // One origin at a time bounds the memory of a link.
        if (!kept.has(link)) kept.set(link, batch.unproven);
        return kept.get(link) === batch.unproven
          ? { kind: 'kept', last: within.at(-1)?.seq ?? 0 }
          : { kind: 'unknown' };
      }
      if (isStranger(link)) return { kind: 'closed' };
    }
    const outcome = yield* storing(
      link,
      origin,
      batch.kind === 'ready' ? batch.events : batch.unproven.events,
    );
    // A member has the pinned chain, and this host has stored another one while it still trusted the origin.
    const isMisled =
      !isStranger(link) &&
      link.known.get(origin)?.hash === end.hash &&
      history.tipAt(origin, end.seq)?.hash !== end.hash;
    if (outcome.kind === 'equivocation' && isExact(outcome) && isMisled)
      deps.rewinds.drop(origin, outcome.held);
    return outcome;
  }

  /** The last event of an origin that this peer has sent and that is kept outside the log. */
  const keptOf = (link: Link, origin: PeerId): number | undefined => {
    if (origin === self) return others.sentBy(link.peer);
    return keptFrom(link, origin)?.events.at(-1)?.seq;
  };

  return {
    keptOf,
    taking(link: Link, batch: Batch): Work<Applied> {
      const origin = batch.origin as PeerId;
      const events = batch.events as unknown as readonly AnyEvent[];
      if (origin === self) return takingOwn(link, events);
      const end = views.roles().ends.get(origin);
      return end === undefined ? storing(link, origin, events) : takingPinned(link, origin, events, end);
    },
    /** Continues after the kept events, and asks for the rest of this host's other history. */
    wants(link: Link, wanted: Wants): Wants {
      const unproven = kept.get(link);
      if (unproven && history.head(unproven.origin).seq >= (keptOf(link, unproven.origin) ?? 0))
        kept.delete(link);
      const wants = wanted.map(([origin, after]): Wants[number] => [
        origin,
        origin === self ? after : (keptOf(link, origin) ?? after),
      ]);
      const [fork, tip] = [forks.own(), link.known.get(self)];
      if (!fork?.exact || !tip?.hash || wants.some(([origin]) => origin === self)) return wants;
      const after = keptOf(link, self) ?? fork.seq - 1;
      const isOther = tip.seq > after && history.tipAt(self, tip.seq)?.hash !== tip.hash;
      return isOther ? [[self, after], ...wants] : wants;
    },
  };
}

export type Intake = ReturnType<typeof createIntake>;
