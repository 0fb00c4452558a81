/** Joins the engines' reports into the state of each path and uplink, and finds the switches. Pure. */

import type { AnyNewEvent } from '../../events/envelope.ts';
import { groupBy } from '../../events/group-by.ts';
import { endsOfPath, type Uplink } from '../../events/net/uplinks.ts';
import type { UplinkFault } from '../../events/reasons/uplink.ts';
import { isFailing } from '../engines/contract.ts';
import type { Path, Report, State, UplinkHealth } from './contract.ts';

/** A new state counts once it has lasted so long. The gaps of a satellite or mobile line end sooner. */
const CONFIRM_MS = 2_000;
/**
 * A path that has not answered for so long is down. An end that only waits for a dial would never find that out. The other end
 * probes every 25 s at rest, and a standby every 100 s.
 */
const OPENING_MS = { active: 60_000, standby: 150_000 };

/** An idle transport notices within this time that its path has died. */
const DOUBT_MS = 30_000;

/** An agent that stops closes its paths one after the other, and is heard on the last ones for up to this long. */
const LAST_WORDS_MS = 3_000;

const SILENT = 'the peer does not answer';

export type End = Pick<Uplink, 'number' | 'name' | 'standby'> & {
  /** Why the host's kernel cannot use it. */
  readonly fault?: UplinkFault | null;
};

/** One look at the paths to a peer. */
export interface Sight {
  readonly peerId: string;
  readonly own: readonly End[];
  readonly theirs: readonly End[];
  readonly reports: readonly Report[];
  /** False for an older peer, towards which the spare paths stay untried. */
  readonly triesAll: boolean;
  /** The peer has announced its stop, and closes its paths one after the other. */
  readonly isStopping?: boolean;
}

type Side = 'uplink' | 'peer_uplink';

export interface Tracked extends Path {
  readonly hasWorked: boolean;
  /** The state by the last reports alone. */
  readonly reported: State;
  /** Monotonic: since when the reports have shown another state than `state`, and since when they have shown none. */
  readonly differsSince: number | undefined;
  readonly openingSince: number | undefined;
  /** When a transport began to fail, if none has heard the peer since. */
  readonly silentSince: number | undefined;
  /** Monotonic: the last look that brought a sign of life, and the first of the looks since which the path has not worked. */
  readonly heardAt: number;
  readonly failedAt: number | undefined;
  /** A standby is probed seldom, so it proves nothing until it is heard after the last failure of an active path. */
  readonly isStale: boolean;
  /** When no path reached the peer, unless this one has worked since. It then gets the time to open again. */
  readonly cutOffAt: number | undefined;
  /** The ends that are at fault. They stay so until the path works, even if the peer dies meanwhile. */
  readonly blamed: readonly Side[];
}

const works = ({ state }: Pick<Path, 'state'>): boolean => state === 'carrying' || state === 'ready';
const openingMsOf = ({ standby }: Pick<Path, 'standby'>): number =>
  OPENING_MS[standby ? 'standby' : 'active'];
const endsOf = ({ uplink, peer_uplink }: Path) => ({ uplink, peer_uplink });

/** One transport that answers is enough: a closed port has conditions of its own. */
function stateOf(reports: readonly Report[]): State {
  const up = reports.filter(({ phase }) => phase === 'up');
  if (up.length > 0) return up.some(({ carries }) => carries) ? 'carrying' : 'ready';
  return reports.some(({ phase }) => isFailing(phase)) ? 'down' : 'unknown';
}

function figuresOf(reports: readonly Report[]) {
  const trips = reports.flatMap(({ phase, rttMs }) => (phase === 'up' && rttMs !== null ? rttMs : []));
  return {
    transports: Object.fromEntries(reports.map(({ transport, phase }) => [transport, phase])),
    rttMs: trips.length === 0 ? null : Math.min(...trips),
    sentBytes: reports.reduce((sum, one) => sum + one.sentBytes, 0),
    receivedBytes: reports.reduce((sum, one) => sum + one.receivedBytes, 0),
    line: reports.find(({ line }) => line?.out ?? line?.in)?.line,
  };
}

/** A busy transport finds a dead line long before an idle one, whose `up` then counts only with bytes that prove it. */
function signsOf(last: Tracked | undefined, reports: readonly Report[], receivedBytes: number, now: number) {
  const wasUp = ({ transport }: Report): boolean => last?.transports[transport] === 'up';
  const isHeard =
    receivedBytes > (last?.receivedBytes ?? receivedBytes) ||
    reports.some((one) => !wasUp(one) && one.phase === 'up');
  const fails = last?.state === 'carrying' && reports.some((one) => wasUp(one) && isFailing(one.phase));
  return {
    silentSince: fails ? now : isHeard ? undefined : last?.silentSince,
    heardAt: isHeard ? now : (last?.heardAt ?? Number.NEGATIVE_INFINITY),
  };
}

/** Paths are known by the names of their ends, because a new declaration renumbers them. */
export function track(
  before: readonly Tracked[],
  { peerId, own, theirs, reports, triesAll, isStopping }: Sight,
  time: { readonly now: number; readonly monotonic: number },
): Tracked[] {
  const byNumber = [...groupBy(reports, ({ number }) => number)].sort(([a], [b]) => a - b);
  const looks = byNumber.flatMap(([number, ofPath]) => {
    const ends = endsOfPath(number);
    const near = own.find((one) => one.number === ends.own);
    const far = theirs.find((one) => one.number === ends.theirs);
    // The engines have not taken the new declaration yet.
    if ((ends.own > 0 && !near) || (ends.theirs > 0 && !far)) return [];
    const [uplink, peer_uplink] = [near?.name ?? null, far?.name ?? null];
    const last = before.find((one) => one.uplink === uplink && one.peer_uplink === peer_uplink);

    const standby = Boolean(near?.standby || far?.standby);
    const figures = figuresOf(ofPath);
    const signs = signsOf(last, ofPath, figures.receivedBytes, time.monotonic);
    const isSilent = signs.silentSince !== undefined && time.monotonic - signs.silentSince < DOUBT_MS;
    const state: State = near?.fault || isSilent ? 'down' : stateOf(ofPath);
    const failedAt = works({ state }) ? undefined : (last?.failedAt ?? time.monotonic);
    return {
      near,
      last,
      state,
      path: { peerId, uplink, peer_uplink, standby, ...figures, ...signs, failedAt },
    };
  });
  const lastFailure = Math.max(...looks.flatMap(({ path }) => (path.standby ? [] : (path.failedAt ?? []))));
  const isCutOff = before.some(({ state }) => state === 'down') && !before.some(works);
  const paths = looks.map(({ near, last, path, state: reported }) => {
    const isStale = path.standby && path.heardAt <= lastFailure;
    const cutOffAt = isCutOff ? time.monotonic : last && works(last) ? undefined : last?.cutOffAt;
    const openingSince = reported === 'unknown' ? (last?.openingSince ?? time.monotonic) : undefined;
    const isOverdue = time.monotonic - (openingSince ?? time.monotonic) >= openingMsOf(path);
    const kept = last?.state ?? 'unknown';
    const seen = reported !== 'unknown' ? reported : !isOverdue ? kept : triesAll ? 'down' : 'unknown';
    const differsSince = seen === kept ? undefined : (last?.differsSince ?? time.monotonic);
    const changes =
      time.monotonic - (differsSince ?? time.monotonic) >= CONFIRM_MS && !(isStale && seen === 'carrying');
    const state = changes ? seen : kept;
    return {
      ...path,
      state,
      reason:
        state !== 'down' ? null : seen === 'down' ? (near?.fault?.text ?? SILENT) : (last?.reason ?? SILENT),
      since: changes
        ? time.now - Math.round(time.monotonic - (differsSince ?? 0))
        : (last?.since ?? time.now),
      ...(state === 'down' && { rttMs: null, line: undefined }),
      isStale,
      cutOffAt,
      blamed: state === 'down' ? (last?.blamed ?? []) : [],
      reported,
      hasWorked: works({ state }) || last?.hasWorked === true,
      differsSince: changes ? undefined : differsSince,
      openingSince,
    };
  });
  if (isStopping) return paths;
  return paths.map((path) => ({ ...path, blamed: blamedBy(path, paths, time.monotonic) }));
}

/** A dead path blames an end only if its other end has been heard over another uplink since. So a dead peer blames no uplink. */
function blamedBy(dead: Tracked, paths: readonly Tracked[], now: number): readonly Side[] {
  if (dead.state !== 'down' || now - (dead.cutOffAt ?? -Infinity) < openingMsOf(dead)) return dead.blamed;
  const alive = paths.filter(
    (one) => works(one) && !one.isStale && one.heardAt > (dead.failedAt ?? now) + LAST_WORDS_MS,
  );
  const isAtFault = (side: Side, other: Side): Side[] =>
    dead.blamed.includes(side) || alive.some((one) => one[side] !== null && one[other] === dead[other])
      ? [side]
      : [];
  return [...isAtFault('uplink', 'peer_uplink'), ...isAtFault('peer_uplink', 'uplink')];
}

/** The events between two looks at one peer. A path that has never worked in this run is only a condition. */
export function switchesBetween(before: readonly Tracked[], after: readonly Tracked[]): AnyNewEvent[] {
  const [entity] = [...after, ...before].map(({ peerId }) => peerId);
  if (entity === undefined) return [];
  const carrying = after.filter(({ reported, isStale }) => reported === 'carrying' && !isStale);
  const event = (
    change: 'path_failed' | 'path_restored' | 'standby_began' | 'standby_ended',
    paths: readonly Path[],
    reason: string,
  ): AnyNewEvent[] =>
    paths.length === 0
      ? []
      : [
          {
            type: `peer.${change}`,
            entity,
            data: { paths: paths.map(endsOf), reason, carrying: carrying.map(endsOf) },
          },
        ];
  const turned = (was: (path: Path) => boolean, is: (path: Path) => boolean) =>
    after.filter(
      (path) =>
        is(path) &&
        before.some(
          (one) =>
            one.uplink === path.uplink && one.peer_uplink === path.peer_uplink && one.hasWorked && was(one),
        ),
    );
  const isDown = ({ state }: Path): boolean => state === 'down';
  const [metered, wereMetered] = [after, before].map((paths) =>
    paths.filter(({ standby, state }) => standby && state === 'carrying'),
  ) as [Tracked[], Tracked[]];
  const hasReturned = metered.length === 0 && carrying.some(({ standby }) => !standby);
  return [
    ...[...groupBy(turned(works, isDown), ({ reason }) => reason ?? SILENT)].flatMap(([reason, paths]) =>
      event('path_failed', paths, reason),
    ),
    ...event('path_restored', turned(isDown, works), 'the peer answers again'),
    ...event('standby_began', wereMetered.length === 0 ? metered : [], 'no active path works'),
    ...event('standby_ended', hasReturned ? wereMetered : [], 'an active path works again'),
  ];
}

/**
 * An uplink by the paths through it.
 * @param peers the paths to each peer that the uplink may lead to
 */
export function healthOf(
  { name, standby, fault }: End,
  side: Side,
  peers: readonly (readonly Tracked[])[],
): UplinkHealth {
  if (fault) return { name, standby, state: 'down', reason: fault.text, reason_code: fault.code };
  const evidence = peers.flatMap((paths) => {
    const isReached = paths.some((path) => works(path) && path[side] !== null);
    return paths.filter(
      (path) => path[side] === name && (path.state === 'down' ? path.blamed.includes(side) : isReached),
    );
  });
  const isBlamed = evidence.some(({ state }) => state === 'down');
  const states = evidence
    .filter(({ isStale }) => !(isBlamed && isStale && !standby))
    .map(({ state }) => state);
  const state =
    (['carrying', 'ready', 'unknown', 'down'] as const).find((one) => states.includes(one)) ?? 'unknown';
  const silence = side === 'uplink' ? 'no peer answers over it' : 'the peer does not answer over it';
  return { name, standby, state, reason: state === 'down' ? silence : null };
}
