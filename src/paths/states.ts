/** Derives the state of each path and uplink from the engines' judges, and finds the switches. Pure, and without timers. */

import type { AnyNewEvent } from '../../events/envelope.ts';
import { standbyReason } from '../../events/text/uplink-text.ts';
import { isFailing } from '../engines/contract.ts';
import { endsOfPath, type Uplink } from '../vocabulary/net/uplinks.ts';
import { pathFault } from '../vocabulary/reasons/path.ts';
import type { Reason } from '../vocabulary/reasons/reason.ts';
import type { UplinkFault } from '../vocabulary/reasons/uplink.ts';
import { causeOf, isNear, isOfPeer, ownCauseOf } from './causes.ts';
import type { FaultCode, Path, Report, State, UplinkHealth, Visit } from './contract.ts';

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
  readonly visitOf: (number: number) => Visit | undefined;
  /** The peer has announced its stop, and closes its paths one after the other. */
  readonly hasStopped: boolean;
  readonly isUnresolved: boolean;
}

const SIDES = ['uplink', 'peer_uplink'] as const;
type Side = (typeof SIDES)[number];

export interface Tracked extends Path {
  readonly number: number;
  readonly hasWorked: boolean;
  readonly reports: readonly Report[];
  /** Monotonic: the first look that showed its present fault, or the last one at which no path worked. */
  readonly faultyAt: number | undefined;
  /** The ends that are at fault. They stay so until a path through them returns, even if the peer dies meanwhile. */
  readonly blamed: readonly Side[];
  /** Monotonic: when such a path last returned, even from a gap. An earlier try is out of date, and the next one takes minutes on a standby. */
  readonly returnedAt: number | undefined;
}

const works = ({ state }: Pick<Path, 'state'>): boolean => state === 'carrying' || state === 'ready';
const endsOf = ({ uplink, peer_uplink }: Path) => ({ uplink, peer_uplink });
const isUp = ({ phase }: Report): boolean => phase === 'up';
const isDown = ({ phase }: Report): boolean => phase === 'down';
const isHeardWithin = (ms: number) => (one: Report) => isUp(one) && (one.heardAgo ?? Infinity) < ms;
/** The age of the newest failure among these. */
const failingFor = (reports: readonly Report[]): number =>
  Math.min(...reports.map((one) => one.failingFor ?? Infinity));

/**
 * Undefined while no judge is sure. A busy transport finds a dead line long before an idle one, so the newer evidence wins.
 * A transport that fails on all paths says nothing against the others: the peer may have closed its port.
 */
function delivers(reports: readonly Report[], ofPeer: readonly Report[]): boolean | undefined {
  const down = reports.filter(isDown);
  const telling = down.filter(({ transport }) =>
    ofPeer.some((one) => one.transport === transport && isUp(one)),
  );
  if (reports.some(telling.length === 0 ? isUp : isHeardWithin(failingFor(telling)))) return true;
  // The tunnel has not been tried yet, or the transport that has last worked is only in doubt.
  const isOpen = ({ transport, phase, heardAgo }: Report): boolean =>
    phase === 'probing'
      ? transport === 'tunnel'
      : phase === 'suspect' && (heardAgo ?? Infinity) < failingFor(down);
  return down.length === 0 || reports.some(isOpen) ? undefined : false;
}

function figuresOf(reports: readonly Report[]) {
  const trips = reports.flatMap(({ phase, rttMs }) => (phase === 'up' && rttMs !== null ? rttMs : []));
  const sizes = reports.flatMap(({ narrowedTo }) => narrowedTo ?? []);
  return {
    transports: Object.fromEntries(reports.map(({ transport, phase }) => [transport, phase])),
    rttMs: trips.length === 0 ? null : Math.min(...trips),
    sentBytes: reports.reduce((sum, one) => sum + one.sentBytes, 0),
    receivedBytes: reports.reduce((sum, one) => sum + one.receivedBytes, 0),
    line: reports.find(({ line }) => line?.out ?? line?.in)?.line,
    ...(sizes.length > 0 && { narrowedTo: Math.min(...sizes) }),
    ...(reports.some(({ isOverLink }) => isOverLink) && { isOverLink: true }),
  };
}

/** Paths are known by the names of their ends, because a new declaration renumbers them. */
function looksOf(before: readonly Tracked[], { own, theirs, reports: all }: Sight) {
  const byNumber = [...Map.groupBy(all, ({ number }) => number)].sort(([a], [b]) => a - b);
  return byNumber.flatMap(([number, given]) => {
    const ends = endsOfPath(number);
    const near = own.find((one) => one.number === ends.own);
    const far = theirs.find((one) => one.number === ends.theirs);
    // The engines have not taken the new declaration yet.
    if ((ends.own > 0 && !near) || (ends.theirs > 0 && !far)) return [];
    const [uplink, peer_uplink] = [near?.name ?? null, far?.name ?? null];
    const last = before.find((one) => one.uplink === uplink && one.peer_uplink === peer_uplink);
    const standby = Boolean(near?.standby || far?.standby);
    // KCP does not probe a standby at rest, so its last failure there may be an hour old.
    const isOld = (one: Report): boolean => standby && one.transport === 'kcp' && !isUp(one);
    const reports = given.map((one): Report => (isOld(one) ? { ...one, phase: 'probing' } : one));
    const verdict = near?.fault ? false : delivers(reports, all);
    return { path: { number, uplink, peer_uplink, standby, reports }, fault: near?.fault, verdict, last };
  });
}

type Look = ReturnType<typeof looksOf>[number];

/** An engine turns to a standby at the first doubt. That counts once the active paths are down, and the peer answers over it. */
function isNeeded(report: Report, active: readonly Look[]): boolean {
  // The relay prefers TCP on an active path to KCP on a standby (Lines::IsMetered).
  const isRival = ({ transport }: Report): boolean =>
    transport === report.transport || (transport === 'tcp' && report.transport === 'kcp');
  const rivals = active.flatMap(({ path, verdict }) =>
    verdict === false ? [] : path.reports.filter(isRival),
  );
  const failed = active.flatMap(({ path }) => path.reports.filter(isDown));
  return rivals.every(isDown) && isHeardWithin(failingFor(failed))(report);
}

function stateOf({ path, verdict, last }: Look, looks: readonly Look[]): State {
  const active = looks.filter((one) => !one.path.standby);
  const kept = last?.state ?? 'unknown';
  if (verdict === false) return 'down';
  // A path that nobody tries any more must not pass for the one in use.
  const isLeft = path.reports.every(({ phase }) => phase === 'probing') || path.standby;
  if (verdict === undefined)
    return kept === 'carrying' && isLeft && active.some((one) => one.verdict) ? 'unknown' : kept;
  const carrying = path.reports.filter((one) => isUp(one) && one.carries);
  const counts = (one: Report): boolean => !path.standby || kept === 'carrying' || isNeeded(one, active);
  return carrying.some(counts) ? 'carrying' : 'ready';
}

/** The transports that are down on a path that works, although another path has them. A port that is closed on all has its own condition. */
function lackOf(
  { path, last }: Look,
  looks: readonly Look[],
  isOutdated: (report: Report) => boolean,
): Reason<FaultCode> | undefined {
  const hadLack = last !== undefined && works(last) && last.reason !== null;
  const worksElsewhere = ({ transport, failingFor = Infinity }: Report): boolean =>
    looks.some((one) =>
      one.path.reports.some((other) => other.transport === transport && isHeardWithin(failingFor)(other)),
    );
  const lost = path.reports.filter(
    (one) => isDown(one) && (hadLack || (!isOutdated(one) && worksElsewhere(one))),
  );
  if (lost.length === 0) return undefined;
  const seen = ownCauseOf(lost.map(({ cause }) => cause));
  if (seen) return pathFault(seen);
  return pathFault(lost.some(({ transport }) => transport === 'tcp') ? 'no_tcp' : 'no_udp');
}

/** The path works again, or one of its transports does. */
function hasRecovered({ path, verdict, last }: Look, hadFault: (report: Report) => boolean): boolean {
  if (!verdict || last === undefined) return false;
  const isUpNow = ({ transport }: Report): boolean =>
    path.reports.some((one) => one.transport === transport && isUp(one));
  return last.state === 'down' || last.reports.filter(hadFault).some(isUpNow);
}

export function track(
  before: readonly Tracked[],
  sight: Sight,
  time: { readonly now: number; readonly monotonic: number },
): Tracked[] {
  const looks = looksOf(before, sight);
  const isReached = looks.some(({ verdict }) => verdict);
  const returned = looks.filter((one) => hasRecovered(one, isDown));
  // A short gap ends no blame, but it may have caused another path's last failure.
  const steadied = looks.filter((one) => hasRecovered(one, ({ phase }) => isFailing(phase)));
  const paths = looks.map((look): Tracked => {
    const { path, last } = look;
    const state = stateOf(look, looks);
    const failed = path.reports.filter(isDown);
    const isBack = (side: Side): boolean => returned.some((one) => one.path[side] === path[side]);
    const sharesEnd = (one: Look): boolean => SIDES.some((side) => one.path[side] === path[side]);
    const returnedAt = steadied.some(sharesEnd) ? time.monotonic : last?.returnedAt;
    const isOutdated = ({ triedAgo = 0 }: Report): boolean =>
      time.monotonic - triedAgo <= (returnedAt ?? -Infinity);
    const evidence = { ...sight, isReached, visit: sight.visitOf(path.number) };
    const fault =
      state !== 'down'
        ? lackOf(look, looks, isOutdated)
        : (look.fault ?? pathFault(causeOf({ ...evidence, causes: path.reports.map(({ cause }) => cause) })));
    const age = state === 'down' && Number.isFinite(failingFor(failed)) ? Math.round(failingFor(failed)) : 0;
    const isSame = fault !== undefined && last?.reason != null && works(last) === works({ state });
    const isCurrent = failed.length === 0 || !failed.every(isOutdated);
    return {
      ...path,
      ...figuresOf(path.reports),
      ...(state === 'down' && { rttMs: null, line: undefined }),
      peerId: sight.peerId,
      state,
      reason: fault?.text ?? null,
      ...(fault && { reason_code: fault.code }),
      since: state === last?.state ? last.since : Math.max(time.now - age, last?.since ?? 0),
      hasWorked: works({ state }) || last?.hasWorked === true,
      faultyAt: fault && (isSame && isReached && isCurrent ? last.faultyAt : time.monotonic),
      blamed: isSame ? last.blamed.filter((side) => !isBack(side)) : [],
      returnedAt,
    };
  });
  return paths.map((path) => ({ ...path, blamed: blamedBy(path, paths, time.monotonic) }));
}

/** A fault blames an end only if its other end has been heard over another uplink since. So a dead peer blames no uplink. */
function blamedBy(faulty: Tracked, paths: readonly Tracked[], now: number): readonly Side[] {
  if (faulty.faultyAt === undefined || isOfPeer(faulty.reason_code)) return faulty.blamed;
  if (isNear(faulty.reason_code)) return ['uplink'];
  // A path that has not been tried since the peer's return has lost no transport.
  const lost = faulty.reports.filter(isDown).map(({ transport }) => transport);
  const isNews = isHeardWithin(now - faulty.faultyAt);
  const alive = paths.filter(({ reports }) => {
    const same = reports.filter(({ transport }) => lost.includes(transport));
    // Over a line that only receives, the peer is heard too.
    return same.some(isNews) && !same.some(({ phase }) => isFailing(phase));
  });
  const isAtFault = (side: Side, other: Side): Side[] =>
    faulty.blamed.includes(side) || alive.some((one) => one[side] !== null && one[other] === faulty[other])
      ? [side]
      : [];
  return [...isAtFault('uplink', 'peer_uplink'), ...isAtFault('peer_uplink', 'uplink')];
}

/** The events between two looks at one peer. A path that has never worked in this run is only a condition. */
export function switchesBetween(before: readonly Tracked[], after: readonly Tracked[]): AnyNewEvent[] {
  const [entity] = [...after, ...before].map(({ peerId }) => peerId);
  if (entity === undefined) return [];
  const carrying = after.filter(({ state, reports }) => state === 'carrying' && reports.some(isUp));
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
  const isDead = ({ state }: Path): boolean => state === 'down';
  const [metered, wereMetered] = [after, before].map((paths) =>
    paths.filter(({ standby, state }) => standby && state === 'carrying'),
  ) as [Tracked[], Tracked[]];
  const hasReturned = metered.length === 0 && carrying.some(({ standby }) => !standby);
  return [
    ...[...Map.groupBy(turned(works, isDead), ({ reason }) => reason ?? '')].flatMap(([reason, paths]) =>
      event('path_failed', paths, reason),
    ),
    ...event('path_restored', turned(isDead, works), 'the peer responds again'),
    ...event('standby_began', wereMetered.length === 0 ? metered : [], standbyReason(after)),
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
  const dead = evidence.filter(({ state }) => state === 'down');
  // An idle path notices late that its line has died.
  const isCurrent = ({ state, reports }: Tracked): boolean =>
    state === 'down' ||
    reports.some(isHeardWithin(failingFor(dead.flatMap((one) => one.reports.filter(isDown))))) ||
    dead.length === 0;
  const current = evidence.filter(isCurrent);
  const state =
    (['carrying', 'ready', 'unknown', 'down'] as const).find((one) =>
      current.some((path) => path.state === one),
    ) ?? 'unknown';
  const shown = current.filter((path) => (state === 'down' ? path.state === 'down' : works(path)));
  // One path with all transports clears the uplink.
  const faulty = shown.every(({ blamed }) => blamed.includes(side)) ? shown : [];
  const cause = faulty.find(({ reason_code: code }) => code !== 'silent' && !isOfPeer(code));
  if (cause?.reason_code)
    return { name, standby, state, reason: cause.reason, reason_code: cause.reason_code };
  if (state !== 'down') return { name, standby, state, reason: null };
  const reason = side === 'uplink' ? 'no peer responds over it' : 'the peer does not respond over it';
  return { name, standby, state, reason, reason_code: 'silent' };
}
