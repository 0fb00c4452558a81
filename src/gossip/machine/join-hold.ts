import type { PeerId } from '../../vocabulary/brand.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { admissionFailure, type HandshakeFailure } from '../failures.ts';
import { cannotChange, type MachineDeps } from './core.ts';
import type { Link } from './links.ts';

const KEY = 'joining_through';

/**
 * A new host is a member before it has received the cluster's log. Until its own admission arrives, it looks like a full member to
 * itself, and the others would refuse its changes. So it decides nothing in that time.
 * The hold is stored, because a restart or an outage can fall into it.
 */
export interface JoinHold {
  /** The member through which this host is joining, until the host knows its role, and no more events are arriving. */
  through(): PeerId | undefined;
  /** Why this host may change nothing. Undefined once it has its own admission. */
  reason(): string | undefined;
  /** Undefined ends the hold. Fails when the log cannot be written. */
  set(peer: PeerId | undefined): HandshakeFailure | undefined;
  /** Forgets a hold that is over. */
  review(): void;
  /** Ends the hold on an operator's word. False if there is none. */
  abandon(): boolean;
}

export function createJoinHold(
  { identity, log, views }: Pick<MachineDeps, 'identity' | 'log' | 'views'>,
  links: ReadonlyMap<PeerId, Link>,
): JoinHold {
  let stored = (log.meta.get(KEY) || undefined) as PeerId | undefined;
  const set: JoinHold['set'] = (peer) => {
    try {
      if (peer !== stored) log.meta.set(KEY, peer ?? '');
      stored = peer;
      return undefined;
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error);
      return admissionFailure(new ArcticError('UNAVAILABLE', reason));
    }
  };

  /** The role and the networks of a host are in the same transaction as its admission. */
  const isAdmittedBy = (origin: PeerId): boolean =>
    log.read({ entity: identity.peerId, origin, types: ['peer.admitted'] }).length > 0;

  function isOver(peer: PeerId): boolean {
    const link = links.get(peer);
    const agrees = link?.remote !== undefined && link.differsSince === undefined;
    const hasDeparted = (views.peers.get(peer)?.departures.length ?? 0) > 0;
    return agrees || hasDeparted || (isAdmittedBy(peer) && !link?.isFetching);
  }
  const through = (): PeerId | undefined => (stored === undefined || isOver(stored) ? undefined : stored);

  function reason(): string | undefined {
    const peer = through();
    if (peer === undefined || isAdmittedBy(peer)) return undefined;
    const name = views.peers.get(peer)?.name;
    const next = name
      ? `is still fetching the log from ${name}. The join finishes by itself while ${name} is reachable`
      : 'the inviting host has not responded. To finish the join, repeat its command';
    return `it is joining a cluster, and ${next}. If that host is permanently gone, run 'arctic cluster resume'`;
  }

  return {
    through,
    reason,
    set,
    review() {
      if (through() === undefined) set(undefined);
    },
    abandon() {
      const [peer, why] = [through(), reason()];
      if (peer === undefined || why === undefined) return false;
      if (links.get(peer)?.state === 'active')
        throw cannotChange(
          'it is joining a cluster, and its log is still arriving. Wait for the join to finish',
        );
      const failure = set(undefined);
      if (failure !== undefined) throw cannotChange(failure.text);
      return true;
    },
  };
}
