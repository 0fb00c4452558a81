/**
 * A full member reports the state of every member in its heartbeats to the limited members that keep few sessions (pairing.ts).
 * A member takes two bits, so the report on 500 sites has 170 characters, however many of them are switched off.
 */

import { memoLast } from '../../../projections/desired/memo.ts';
import { sha256 } from '../../../projections/digest.ts';
import { isLimited } from '../../../projections/roles.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { type PeerReason, peerReason } from '../../vocabulary/reasons/peer.ts';
import type { PeerObservation } from '../contract.ts';
import type { State } from '../messages.ts';
import { contactLifetime } from '../parameters.ts';
import type { MachineDeps } from './core.ts';
import type { History } from './history.ts';
import { isPresent, type Link } from './links.ts';
import type { Pairing } from './pairing.ts';
import { TipTable } from './tips.ts';

/** `current`: it is reached, and has the reporter's history. `behind`: it is reached, and may lack events. */
const WORD = { unknown: 0, lost: 1, behind: 2, current: 3 } as const;

type Reported = Pick<
  PeerObservation,
  'state' | 'reason' | 'reason_code' | 'last_seen_at' | 'lag' | 'heard_by' | 'reached_by'
> & { readonly through: readonly PeerId[] };

export interface Reports {
  /** The field for the next heartbeat to this peer. */
  stateFor(link: Link): Pick<State, 'report'>;
  /** A heartbeat of the peer has come. */
  told(link: Link, remote: State): void;
  /** The state of a member with which this host keeps no session. */
  about(peer: PeerId): Reported;
  tick(): void;
}

export interface ReportsDeps {
  readonly machine: Pick<MachineDeps, 'clock' | 'identity' | 'views'>;
  readonly links: ReadonlyMap<PeerId, Link>;
  readonly pairing: () => Pairing;
  readonly history: Pick<History, 'digest' | 'tips'>;
}

/** Both ends list the members by their IDs, and compare the digest of that list. */
function rosterOf({ members }: Pairing) {
  const ids = members.map(({ id }) => id).sort();
  return { ids, digest: sha256(ids.join()).slice(0, 16) };
}

export function createReports(deps: ReportsDeps, heartbeat: number): Reports {
  const { links, pairing, history } = deps;
  const { clock, identity, views } = deps.machine;
  const roster = memoLast(rosterOf);
  /** The last report of each full member that had this host's list of members, and its monotonic time. */
  const received = new Map<Link, { readonly words: ReadonlyMap<PeerId, number>; readonly at: number }>();
  /** When a full member last said that it reaches a peer, and the last history of which it said that the peer has it. */
  const seen = new Map<PeerId, { readonly at: number; readonly tips: TipTable }>();
  let ticks = 0;

  function wordOn(link: Link | undefined, digest: string): number {
    if (link === undefined || !isPresent(link)) return link?.lost ? WORD.lost : WORD.unknown;
    return link.remote?.digest === digest ? WORD.current : WORD.behind;
  }

  /** One report serves all heartbeats of a tick. */
  const write = memoLast((members: ReturnType<typeof rosterOf>, digest: string, _tick: number) => {
    const bytes = Buffer.alloc(Math.ceil(members.ids.length / 4));
    for (const [at, id] of members.ids.entries())
      bytes[at >> 2] = (bytes[at >> 2] ?? 0) | (wordOn(links.get(id), digest) << (2 * (at & 3)));
    return { report: { members: members.digest, states: bytes.toString('base64') } };
  });

  function unreached(losers: readonly PeerId[]): Pick<Reported, 'state' | 'reason' | 'reason_code'> {
    const names = losers.map((id) => views.peers.get(id)?.name ?? id).join(', ');
    const { code, text }: PeerReason =
      losers.length === 0
        ? peerReason('unreported')
        : { code: 'silent', text: `it does not answer ${names}` };
    return { state: losers.length === 0 ? 'pending' : 'unreachable', reason: text, reason_code: code };
  }

  return {
    tick() {
      ticks += 1;
      const oldest = clock.monotonic() - contactLifetime(heartbeat, pairing().members.length);
      for (const [link, { at }] of received)
        if (at < oldest || links.get(link.peer) !== link) received.delete(link);
    },
    stateFor: (link) =>
      pairing().isSparse(link.peer) && !isLimited(views, identity.peerId)
        ? write(roster(pairing()), history.digest(), ticks)
        : {},
    told(link, { report, digest }) {
      if (report === undefined || isLimited(views, link.peer)) return void received.delete(link);
      const { ids, digest: members } = roster(pairing());
      // A join is on its way to one of the two. The last report holds until the next heartbeat.
      if (report.members !== members) return;
      const bytes = Buffer.from(report.states, 'base64');
      const words = new Map(ids.map((id, at) => [id, ((bytes[at >> 2] ?? 0) >> (2 * (at & 3))) & 3]));
      received.set(link, { words, at: clock.monotonic() });
      const [at, tips] = [clock.now(), digest === history.digest() ? history.tips() : undefined];
      for (const [id, word] of words)
        if (word >= WORD.behind)
          seen.set(id, {
            at,
            tips: (word === WORD.current && tips) || (seen.get(id)?.tips ?? TipTable.empty),
          });
    },
    about(peer) {
      const saying = (...wanted: number[]): PeerId[] =>
        [...received].flatMap(([link, { words }]) =>
          isPresent(link) && wanted.includes(words.get(peer) ?? WORD.unknown) ? link.peer : [],
        );
      const [through, losers] = [saying(WORD.behind, WORD.current), saying(WORD.lost)];
      const last = seen.get(peer);
      const known = {
        through,
        last_seen_at: last === undefined ? null : new Date(last.at).toISOString(),
        lag: history.tips().leadOver(last?.tips ?? TipTable.empty),
      };
      if (through.length > 0)
        return { ...known, state: 'active', reason: null, reached_by: 'member', heard_by: through };
      const fullMembers = [...links.keys()].filter((id) => !isLimited(views, id));
      const isGone = losers.length > 0 && losers.length === fullMembers.length;
      return { ...known, ...unreached(losers), reached_by: null, heard_by: isGone ? [] : null };
    },
  };
}
