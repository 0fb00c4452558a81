/** Looks at the engines' paths while a member has uplinks, and records each switch. */

import type { AnyNewEvent } from '../../events/envelope.ts';
import type { Views } from '../../projections/views.ts';
import { isFailing } from '../engines/contract.ts';
import { recurring } from '../scheduling/recurring.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import type { Clock } from '../vocabulary/clock.ts';
import { endsOfPath, uplinksOf } from '../vocabulary/net/uplinks.ts';
import type { Path, Paths, Report } from './contract.ts';
import type { StandbyExchange } from './standby-exchange.ts';
import { type End, healthOf, switchesBetween, type Tracked, track } from './states.ts';
import { createVisits, type VisitDeps } from './visits.ts';

const LOOK_MS = 1_000;

export interface PathWatchDeps {
  readonly clock: Pick<Clock, 'now' | 'monotonic' | 'after'>;
  readonly views: Pick<Views, 'peers'>;
  readonly localPeer: PeerId;
  readonly own: () => readonly End[];
  readonly reports: () => readonly Report[];
  /** The host reaches this peer without an uplink, as on its LAN. That path says nothing about any uplink. */
  readonly isBeside: (peer: PeerId) => boolean;
  readonly standbys: Pick<StandbyExchange, 'judge' | 'keep'>;
  readonly isSilent: (peer: PeerId) => boolean;
  /** The paths on which this host has an address of the peer. */
  readonly dialable: (peer: PeerId) => readonly number[];
  readonly hasStopped: (peer: PeerId) => boolean;
  readonly isUnresolved: (peer: PeerId) => boolean;
  readonly visit: VisitDeps['visit'];
  /** Gets each path at each look. */
  readonly review: (peer: PeerId, number: number, isFailing: boolean) => void;
  /** Must not throw. */
  readonly record: (events: readonly AnyNewEvent[]) => void;
}

export interface PathWatch extends Paths {
  all(): readonly Path[];
  /** For a review that runs just before the watch, and would otherwise lag by a second. */
  freshTo: Paths['to'];
  /** Call it at the start, and when the peers have changed. */
  follow(): void;
  stop(): void;
}

export function createPathWatch({
  clock,
  views,
  localPeer,
  own,
  reports,
  isBeside,
  standbys,
  isSilent,
  dialable,
  hasStopped,
  isUnresolved,
  visit,
  review,
  record,
}: PathWatchDeps): PathWatch {
  let known = new Map<string, readonly Tracked[]>();
  const declaredBy = (id: string) => uplinksOf(views.peers.get(id as PeerId) ?? {});
  const to = (id: string) => known.get(id) ?? [];
  const visits = createVisits({ clock, visit });

  function evidenceOn(
    peer: PeerId,
    reports: readonly Report[],
    ends: Record<'own' | 'theirs', readonly End[]>,
  ) {
    const paths = [...new Set(reports.map(({ number }) => number))].flatMap((number) => {
      const [isNear, isFar] = (['own', 'theirs'] as const).map((side) =>
        ends[side].some((end) => end.standby && end.number === endsOfPath(number)[side]),
      );
      return isNear || isFar ? { number, isOwn: isNear === true && (!isFar || localPeer < peer) } : [];
    });
    const open = paths.length === 0 ? [] : dialable(peer);
    const sight = { reports, standbys: paths.map((one) => ({ ...one, canDial: open.includes(one.number) })) };
    return standbys.judge(peer, sight, isSilent(peer) ? 'silent' : 'heard');
  }

  let lookedAt = -Infinity;
  function look(): void {
    const time = { now: clock.now(), monotonic: clock.monotonic() };
    if (time.monotonic - lookedAt < LOOK_MS / 2) return;
    lookedAt = time.monotonic;
    const before = known;
    known = new Map();
    const events = [...Map.groupBy(reports(), ({ peerId }) => peerId)].flatMap(([peerId, seen]) => {
      const peer = peerId as PeerId;
      if (isBeside(peer)) return [];
      const last = before.get(peerId) ?? [];
      const ends = { peerId, own: own(), theirs: declaredBy(peerId) };
      const reports = evidenceOn(peer, seen, ends);
      const ofPeer = { hasStopped: hasStopped(peer), isUnresolved: isUnresolved(peer) };
      const visitOf = (number: number) => visits.of(peerId, number);
      known.set(peerId, track(last, { ...ends, ...ofPeer, reports, visitOf }, time));
      for (const path of to(peerId))
        review(peer, path.number, Object.values(path.transports).some(isFailing));
      return switchesBetween(last, to(peerId));
    });
    standbys.keep(known);
    visits.follow([...known.values()].flat().filter(({ state }) => state === 'down'));
    if (events.length > 0) record(events);
  }
  const looks = recurring(clock, LOOK_MS, look);

  function stop(): void {
    looks.stop();
    known.clear();
    standbys.keep(known);
  }

  return {
    to,
    freshTo(id) {
      if (known.size > 0) look();
      return to(id);
    },
    all: () => [...known.values()].flat(),
    uplinksOf: (id) =>
      id === localPeer
        ? own().map((one) => healthOf(one, 'uplink', [...known.values()]))
        : declaredBy(id).map((one) => healthOf(one, 'peer_uplink', [to(id)])),
    follow: () =>
      views.peers.list().some(({ membership, uplinks }) => membership === 'member' && uplinks)
        ? looks.start()
        : stop(),
    stop,
  };
}
