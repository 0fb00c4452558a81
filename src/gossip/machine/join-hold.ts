import type { PeerId } from '../../../events/brand.ts';
import { ArcticError } from '../../../events/errors.ts';
import { isClosed } from '../../commands/invitations.ts';
import { admissionFailure, type HandshakeFailure } from '../failures.ts';
import type { MachineDeps } from './core.ts';
import type { Link } from './links.ts';

const KEY = 'joining_through';

/**
 * A new host is a member before it has received the event that closed its cluster. Until then it would admit any host with the
 * license, so it admits nobody. The hold is stored, because a restart or an outage can fall into that time.
 */
export interface JoinHold {
  /** The member through which this host is joining. */
  through(): PeerId | undefined;
  /** Undefined ends the hold. Fails when the log cannot be written. */
  set(peer: PeerId | undefined): HandshakeFailure | undefined;
  /** Ends the hold once this host knows whether the cluster is closed. */
  review(): void;
}

export function createJoinHold(
  { log, views }: Pick<MachineDeps, 'log' | 'views'>,
  links: ReadonlyMap<PeerId, Link>,
): JoinHold {
  let through = (log.meta.get(KEY) || undefined) as PeerId | undefined;
  const set: JoinHold['set'] = (peer) => {
    try {
      if (peer !== through) log.meta.set(KEY, peer ?? '');
      through = peer;
      return undefined;
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error);
      return admissionFailure(new ArcticError('UNAVAILABLE', reason));
    }
  };
  return {
    through: () => through,
    set,
    review() {
      if (through === undefined) return;
      const agrees = ({ remote, differsSince }: Link) => remote !== undefined && differsSince === undefined;
      const link = links.get(through);
      const hasDeparted = (views.peers.get(through)?.departures.length ?? 0) > 0;
      if (isClosed(views) || hasDeparted || (link !== undefined && agrees(link))) set(undefined);
    },
  };
}
