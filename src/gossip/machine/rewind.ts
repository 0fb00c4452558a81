/**
 * Ends a fork that no full member has published, and keeps the identity of its origin. One history stays. Every host that holds
 * the other one sets its log aside, and continues with a copy that lacks those events.
 */

import type { PeerId } from '../../../events/brand.ts';
import { ArcticError } from '../../../events/errors.ts';
import { withReason } from '../../../events/explanation.ts';
import { fullMembers, isLimited } from '../../../projections/roles.ts';
import type { Rewound } from '../contract.ts';
import type { State } from '../messages.ts';
import { ABANDONED_KEY, type AbandonedHistories } from './abandoned.ts';
import type { JoinContext, MachineDeps } from './core.ts';
import { evidenceKey, type Forks } from './forks.ts';
import type { History } from './history.ts';
import type { Link } from './links.ts';
import { resumed } from './restore.ts';
import type { Tip } from './tips.ts';

export interface Rewinds {
  /** See `Gossip.rewind`. */
  rewind(who: 'host' | 'members', context: JoinContext): Rewound;
  /** The fields for the next heartbeat to this peer; none without a fork. */
  stateFor(link: Link): Pick<State, 'forked' | 'abandoned'>;
  /** A heartbeat of the peer has come. */
  told(link: Link, remote: State): void;
}

export function createRewinds(deps: {
  readonly machine: MachineDeps;
  readonly forks: Pick<Forks, 'own' | 'forgetOwn'>;
  readonly history: Pick<History, 'tipAt' | 'reconsider'>;
  readonly abandoned: AbandonedHistories;
}): Rewinds {
  const { machine, forks, history, abandoned } = deps;
  const { identity, log, report, views } = machine;
  const self = identity.peerId;
  const isOnlyFull = (peer: PeerId): boolean =>
    fullMembers(views).every(({ id }) => id === peer) && !isLimited(views, peer);

  function drop(origin: PeerId, { seq, hash }: Tip, reason?: string): string {
    const meta = { [ABANDONED_KEY]: abandoned.textWith({ origin, seq, hash }), [evidenceKey(origin)]: '' };
    if (machine.rewind === undefined)
      throw new ArcticError('UNAVAILABLE', 'this agent cannot replace its log.');
    return machine.rewind({ origin, seq, meta, ...(reason && { reason }) });
  }

  return {
    rewind(who, context) {
      if (views.peers.get(self)?.forked_at !== undefined)
        throw new ArcticError(
          'CONFLICT',
          "a full member has published the fork of this host, so no rewind can end it; 'arctic doctor' names the steps.",
        );
      const fork = forks.own();
      if (fork === undefined) return { from_seq: null, aside: null };
      if (!fork.exact)
        throw new ArcticError(
          'UNAVAILABLE',
          'this host still searches for the event at which its histories part; repeat the command when the member with the other history is connected.',
        );
      const { seq } = fork.first;
      if (who === 'host') return { from_seq: seq, aside: drop(self, fork.first, context.reason) };
      if (!isOnlyFull(self))
        throw new ArcticError(
          'CONFLICT',
          "members rewind only for the only full member of their cluster. Run 'arctic cluster rewind' without --members.",
        );
      abandoned.add({ origin: self, seq, hash: fork.second.hash });
      forks.forgetOwn();
      history.reconsider();
      log.append(withReason([resumed(self, null)], context.reason, 'local'), context);
      return { from_seq: seq, aside: null };
    },
    stateFor({ copy }) {
      if (forks.own() !== undefined) return { forked: true };
      const given = copy === 'same' ? [] : abandoned.of(self);
      return given.length > 0 ? { abandoned: given.map(({ seq, hash }) => [seq, hash]) } : {};
    },
    told({ peer }, remote) {
      if (remote.abandoned === undefined || !isLimited(views, self) || !isOnlyFull(peer)) return;
      const [seq, hash] =
        remote.abandoned.find(([seq, hash]) => history.tipAt(peer, seq)?.hash === hash) ?? [];
      if (seq === undefined || hash === undefined) return;
      try {
        drop(peer, { seq, hash });
      } catch (error) {
        if (!(error instanceof ArcticError)) throw error;
        report('debug', 'could not drop an abandoned history', { peer, reason: error.message });
      }
    },
  };
}
