/**
 * Checks each peer's copy of this host's own history. A limited member cannot report a fork, and one of v1.7 that sees both
 * histories blocks their origin for good. So between a limited host and any other, the origin looks first: its events and
 * checkpoints are withheld until the peer's copy is known to be a beginning of its own.
 */

import { isLimited } from '../../../projections/roles.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import type { Vector } from '../messages.ts';
import type { MachineDeps } from './core.ts';
import { isExact } from './forks.ts';
import type { Applied, History } from './history.ts';
import type { Link } from './links.ts';
import type { Tip } from './tips.ts';

export function createCopies(
  { identity, views }: Pick<MachineDeps, 'identity' | 'views'>,
  history: Pick<History, 'held' | 'tipAt' | 'vector'>,
  /** The events that were withheld from the peer may be sent. */
  onSame: (link: Link) => void,
) {
  const self = identity.peerId;
  const withholds = (link: Link, origin: PeerId = self): boolean =>
    origin === self && link.copy !== 'same' && (isLimited(views, link.peer) || isLimited(views, self));

  function same(link: Link): void {
    const wasWithheld = withholds(link);
    link.copy = 'same';
    link.partsAt = undefined;
    if (wasWithheld) onSame(link);
  }

  return {
    withholds,
    same,
    /** The peer has named the end of its copy. */
    shown(link: Link, tip: Tip | undefined): void {
      const ours = tip && history.tipAt(self, tip.seq);
      if (ours?.hash === tip?.hash) same(link);
      else if (ours !== undefined) link.copy = 'other';
    },
    /** The peer has sent events of this host, up to this number. */
    sent(link: Link, last: number, outcome: Applied): void {
      if (
        outcome.kind === 'appended' &&
        link.copy === 'unchecked' &&
        last - outcome.ignored >= link.heldOfOurs
      )
        same(link);
      if (outcome.kind !== 'equivocation' && outcome.kind !== 'abandoned') return;
      link.copy = 'other';
      if (outcome.kind === 'abandoned') link.partsAt = outcome.first;
      else if (isExact(outcome)) link.partsAt = { seq: outcome.seq, hash: outcome.offered.hash };
    },
    /** Understates this host's own tip, so that a peer that cannot be asked sends the events in doubt by itself. */
    vectorFor(link: Link): Vector {
      const vector = history.vector();
      if (!withholds(link)) return vector;
      const doubted = link.copy === 'unchecked' ? link.heldOfOurs : (link.partsAt?.seq ?? 1);
      const tip = history.tipAt(self, Math.min(doubted - 1, history.held(self)));
      const others = vector.filter(([origin]) => origin !== self);
      return tip === undefined ? others : [[self, tip.seq, tip.hash], ...others];
    },
  };
}
