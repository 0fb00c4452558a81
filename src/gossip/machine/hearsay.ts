import type { PeerId } from '../../../events/brand.ts';
import type { State } from '../messages.ts';
import { contactLifetime, MOST_MISSED } from '../parameters.ts';
import type { MachineDeps } from './core.ts';
import type { Link } from './links.ts';

/**
 * Tells a peer that is gone from one that only this host cannot reach. Question and answer travel in heartbeats, so they need
 * only one direction to each member.
 */
export interface Hearsay {
  tick(): void;
  /** The fields for the next heartbeat to this peer; none in a healthy cluster. */
  stateFor(link: Link): Pick<State, 'misses' | 'hears'>;
  /** The members that hear the peer. Null: none is known to, but some member has not answered. */
  heardBy(link: Link): readonly PeerId[] | null;
}

export function createHearsay(
  { clock, identity }: Pick<MachineDeps, 'clock' | 'identity'>,
  links: ReadonlyMap<PeerId, Link>,
  heartbeat: number,
): Hearsay {
  let misses: PeerId[] = [];
  const isHeard = ({ heardAt }: Link): boolean =>
    heardAt !== undefined && clock.monotonic() - heardAt < contactLifetime(heartbeat, links.size);

  /** Empty while this host does not know. */
  const answerAbout = (peer: string): [string, boolean][] => {
    const link = links.get(peer as PeerId);
    if (link === undefined) return [];
    return isHeard(link) || link.state === 'unreachable' ? [[peer, isHeard(link)]] : [];
  };

  return {
    tick() {
      misses = [];
      for (const { peer, state } of links.values())
        if (state === 'unreachable' && misses.length < MOST_MISSED) misses.push(peer);
    },
    stateFor({ remote }) {
      const hears = remote?.misses?.flatMap(answerAbout);
      return { ...(misses.length > 0 && { misses }), ...(hears && { hears }) };
    },
    heardBy(target) {
      if (isHeard(target)) return [identity.peerId];
      if (target.state !== 'unreachable') return null;
      const members: PeerId[] = [];
      let allAnswered = true;
      for (const link of links.values()) {
        if (link === target) continue;
        const answer = link.remote?.hears?.find(([peer]) => peer === target.peer);
        if (answer === undefined || !isHeard(link)) allAnswered = false;
        else if (answer[1]) members.push(link.peer);
      }
      return members.length > 0 || allAnswered ? members : null;
    },
  };
}
