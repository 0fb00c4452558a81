/** Looks at the engines' paths while a member has uplinks, and records each switch. */
import type { PeerId } from '../../events/brand.ts';
import type { Clock } from '../../events/clock.ts';
import type { AnyNewEvent } from '../../events/envelope.ts';
import { supports } from '../../events/features.ts';
import { groupBy } from '../../events/group-by.ts';
import { uplinksOf } from '../../events/net/uplinks.ts';
import type { Views } from '../../projections/views.ts';
import { recurring } from '../engines/recurring.ts';
import type { Path, Paths, Report } from './contract.ts';
import { type End, healthOf, switchesBetween, type Tracked, track } from './states.ts';

const LOOK_MS = 1_000;

export interface PathWatchDeps {
  readonly clock: Pick<Clock, 'now' | 'monotonic' | 'after'>;
  readonly views: Pick<Views, 'peers'>;
  readonly localPeer: PeerId;
  readonly own: () => readonly End[];
  readonly reports: () => readonly Report[];
  /** The host reaches this peer without an uplink, as on its LAN. That path says nothing about any uplink. */
  readonly isBeside: (peer: PeerId) => boolean;
  readonly hasStopped: (peer: PeerId) => boolean;
  /** Must not throw. */
  readonly record: (events: readonly AnyNewEvent[]) => void;
}

export interface PathWatch extends Paths {
  all(): readonly Path[];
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
  hasStopped,
  record,
}: PathWatchDeps): PathWatch {
  let known = new Map<string, readonly Tracked[]>();
  const declaredBy = (id: string) => uplinksOf(views.peers.get(id as PeerId) ?? {});
  const knowsUplinks = (id: string) => supports(views.peers.get(id as PeerId)?.agent_version, 'uplinks');
  const to = (id: string) => known.get(id) ?? [];

  const looks = recurring(clock, LOOK_MS, () => {
    const time = { now: clock.now(), monotonic: clock.monotonic() };
    const before = known;
    known = new Map();
    const events = [...groupBy(reports(), ({ peerId }) => peerId)].flatMap(([peerId, reports]) => {
      if (isBeside(peerId as PeerId)) return [];
      const triesAll = knowsUplinks(peerId);
      const isStopping = hasStopped(peerId as PeerId);
      const last = before.get(peerId) ?? [];
      known.set(
        peerId,
        track(last, { peerId, own: own(), theirs: declaredBy(peerId), reports, triesAll, isStopping }, time),
      );
      return switchesBetween(last, to(peerId));
    });
    if (events.length > 0) record(events);
  });

  function stop(): void {
    looks.stop();
    known.clear();
  }

  return {
    to,
    all: () => [...known.values()].flat(),
    uplinksOf: (id) =>
      id === localPeer
        ? own().map((one) => healthOf(one, 'uplink', [...known.values()]))
        : declaredBy(id).map((one) => healthOf(one, 'peer_uplink', knowsUplinks(id) ? [to(id)] : [])),
    follow: () =>
      views.peers.list().some(({ membership, uplinks }) => membership === 'member' && uplinks)
        ? looks.start()
        : stop(),
    stop,
  };
}
