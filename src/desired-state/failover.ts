/** Chooses the exit of each service from the engines' measurements, and records every switch. */

import { isDeepStrictEqual } from 'node:util';
import type { AnyNewEvent } from '../../events/envelope.ts';
import type { DesiredServices, DesiredTproxyService } from '../../projections/desired/contract.ts';
import type { Projections } from '../../projections/runner.ts';
import type { TunnelEngine, TunnelPeerStats } from '../engines/iptun/contract.ts';
import type { Outages } from '../engines/tproxy/outages.ts';
import { type Recurring, recurring } from '../scheduling/recurring.ts';
import type { PeerId, ServiceId } from '../vocabulary/brand.ts';
import type { Clock } from '../vocabulary/clock.ts';
import { isoTime } from '../vocabulary/time/hlc.ts';
import { bypassedTunnels, exitsOfEntry } from './adjust.ts';
import { choosePaths, nextOutage, type Outage, type Plane, reasonOf } from './choose-exit.ts';
import type { Detours, ExitWatch, Observed, Path, ServicePaths } from './contract.ts';
import { doubtsAbout, nextDoubt, type Sight } from './doubts.ts';
import { observed } from './observed.ts';
import { bestPathKind, STANDBY_ONLY_REASON, type UplinkPath } from './standby-only.ts';

export interface FailoverDeps {
  readonly clock: Clock;
  readonly projections: Pick<Projections, 'desired' | 'bus'>;
  readonly outages: Outages;
  readonly tunnel: Pick<TunnelEngine, 'port' | 'review' | 'statsOf' | 'followChanges' | 'onDoubt'>;
  readonly pathsTo: (exit: PeerId) => readonly UplinkPath[];
  /** Why the direct path to this exit is worse than the way through the hub. */
  readonly whyWorse?: Sight['whyWorse'];
  /** The kernel does not have the newest choice for this plane yet. */
  readonly isPending: (plane: Plane) => boolean;
  /** Must not throw: a switch does not wait for the log. */
  readonly record: (events: readonly AnyNewEvent[]) => void;
}

const REVIEW_EVERY_MS = 1_000;
/** Between two looks at the rules, while a return waits for them. */
const RULES_EVERY_MS = 50;
/** From a doubt to the review that acts on it. A hub's dead line raises one for every branch. */
const HASTE_MS = 100;
const PLANES = ['tcp', 'tunnel'] as const;
/** While TCP is down, one missing keepalive of the tunnel suffices. */
const SILENT_WITH_TCP_MS = 30_000;

function tunnelFault(peer: TunnelPeerStats | undefined, port: number, tcpIsDown: boolean): string | null {
  if (peer === undefined) return null;
  const silent = tcpIsDown && (peer.heardAgoMs ?? Number.POSITIVE_INFINITY) >= SILENT_WITH_TCP_MS;
  const [, host = 'the exit'] = /^(.+):\d+$/.exec(peer.endpoint ?? '') ?? [];
  const at = peer.listenPort ?? port;
  if (peer.phase === 'down' && peer.isTooNarrow) return `only small packets reach UDP port ${at} of ${host}`;
  return silent || peer.phase === 'down' ? `UDP port ${at} of ${host} does not respond` : null;
}

const lacksTunnelOnly = (paths: ServicePaths | undefined) => (paths?.tcp.fault ? null : paths?.tunnel.fault);

/** By plane: the fallback exit that the log names last. */
type Recorded = Partial<Record<Plane, PeerId | undefined>>;

/** Updates `recorded`. The log must name the exit in use, also after a change of the exits or an outage of all of them. */
function* switches(
  entity: ServiceId,
  first: PeerId,
  before: ServicePaths | undefined,
  now: ServicePaths,
  recorded: Recorded,
): Generator<AnyNewEvent> {
  const { fault } = now.tcp;
  const hasNewCause = (plane: Plane) => before?.[plane].isStandbyOnly !== now[plane].isStandbyOnly;
  const begins = fault && (!before?.tcp.fault || hasNewCause('tcp'));
  if (begins) {
    const type = now.tcp.isStandbyOnly ? 'service.standby_only' : 'service.unreachable';
    yield { type, entity, data: { reason: fault.reason } };
  }
  if (!fault && before?.tcp.fault) yield { type: 'service.reachable', entity, data: {} };
  const [had, has] = [before, now].map(lacksTunnelOnly);
  if (has && (!had || hasNewCause('tunnel'))) {
    const type = now.tunnel.isStandbyOnly ? 'service.tunnel_standby_only' : 'service.tunnel_down';
    yield { type, entity, data: { reason: has.reason } };
  }
  if (had && !has && !fault) yield { type: 'service.tunnel_up', entity, data: {} };
  // The outage of TCP stands for the tunnel's too, until the log says otherwise.
  const [carried, carries] = [begins ? undefined : before?.tunnel.outlastsTcp, now.tunnel.outlastsTcp];
  if (fault && carries && !carried) yield { type: 'service.tunnel_up', entity, data: {} };
  if (fault && carried && !carries)
    yield { type: 'service.tunnel_down', entity, data: { reason: (now.tunnel.fault ?? fault).reason } };
  if (fault) recorded.tcp = undefined;
  if (has || (fault && carried !== carries)) recorded.tunnel = undefined;
  for (const plane of PLANES) {
    const { exit, skipped, fault: none } = now[plane];
    const fallback = skipped.length > 0 ? exit : undefined;
    if (none !== null || (exit === (before?.[plane].exit ?? first) && fallback === recorded[plane])) continue;
    recorded[plane] = fallback;
    yield {
      type: 'service.exit_changed',
      entity,
      data: { plane, peer_id: exit, reason: reasonOf(skipped) || null },
    };
  }
}

const hasRelays = ({ relay_peer_ids }: DesiredTproxyService): boolean => relay_peer_ids !== undefined;
const isDetour = ({ fault, skipped }: Path): boolean => fault !== null || skipped.length > 0;
const detoursAmong = (all: Detours): Detours =>
  new Map([...all].filter(([, { tcp, tunnel }]) => isDetour(tcp) || isDetour(tunnel)));

/** The last review of one service. */
interface Choice {
  readonly first: PeerId;
  readonly paths: ServicePaths;
  /** By `keyOf`. */
  readonly known: ReadonlyMap<string, Outage>;
  /** The faults of the exits behind the one in use. */
  readonly standbys: Path['skipped'];
}
const keyOf = (plane: Plane, exit: PeerId): string => `${plane} ${exit}`;

type Plan = ReturnType<typeof planOf>;

function planOf(entries: readonly DesiredTproxyService[], services: DesiredServices['firewall']['services']) {
  const byExit = new Map<string, DesiredTproxyService[]>();
  for (const entry of entries)
    for (const exit of exitsOfEntry(entry)) byExit.getOrInsert(exit, []).push(entry);
  return {
    entries,
    services,
    byExit,
    relayed: new Set(entries.filter(hasRelays).flatMap(exitsOfEntry)),
    refusing: new Set(services.flatMap((one) => (one.on_failure === 'reject' ? one.service_id : []))),
  };
}

/** The reconcilers follow `detours`. The log and every answer follow `inForce`, where an outage ends only with its rules. */
export function createFailover(
  deps: FailoverDeps,
): Recurring & ExitWatch & { readonly detours: Observed<Detours>; inForce(): Detours } {
  const { clock, projections, outages, tunnel, pathsTo, isPending, record } = deps;
  const detours = observed<Detours>(new Map());
  let inForce: Detours = new Map();
  let cancelReport: (() => void) | undefined;
  let plan: Plan | undefined;
  const choices = new Map<ServiceId, Choice>();
  const changedTunnels = tunnel.followChanges();
  /** The exits that the next review visits in any case, because time alone may change the choice. */
  const unsettled = new Set<string>();
  let recorded = new Map<ServiceId, Recorded>();
  let bypassed: ReadonlySet<PeerId> = new Set();
  const doubts = new Map<PeerId, Outage>();
  let cancelHaste: (() => void) | undefined;
  let isRunning = false;

  /** Undefined while the engine does not run the service, or if this host is a clone. */
  function choose(entry: DesiredTproxyService, last: Choice | undefined, sight: Sight): Choice | undefined {
    const { service_id, relay_peer_ids: relays } = entry;
    // A direct path that fails loses its route, so it has no outage (src/direct).
    if (entry.counts_for) return undefined;
    const tcp = outages.faultsOf(service_id) ?? (relays && ({} as Record<string, undefined>));
    if (tcp === undefined) return undefined;
    const { since } = sight;
    const exits = exitsOfEntry(entry);
    const kindOf = (plane: Plane, exit: PeerId) =>
      entry.avoids_standby ? bestPathKind(pathsTo(exit), plane, entry.transport_type !== 'tcp') : 'active';
    const known = new Map<string, Outage>();
    for (const exit of exits)
      for (const plane of PLANES) {
        const reason =
          plane === 'tcp' ? tcp[exit] : tunnelFault(tunnel.statsOf(exit), tunnel.port, tcp[exit] != null);
        const [before, kind] = [last?.known.get(keyOf(plane, exit)), kindOf(plane, exit)];
        const replies = reason == null || (plane === 'tcp' && outages.answers(exit));
        const outage =
          replies && kind === 'standby'
            ? nextOutage(before, { since, reason: STANDBY_ONLY_REASON }, true)
            : replies && kind === 'none' && before?.wellFor === 0
              ? before
              : nextOutage(before, reason == null ? null : { since, reason });
        if (outage !== undefined) known.set(keyOf(plane, exit), outage);
        // A hold-down runs, a silent tunnel is about to count as down, or the watch of the paths has a say.
        const waits = plane === 'tunnel' && tcp[exit] != null && reason === null;
        if (outage?.wellFor || waits || entry.avoids_standby) unsettled.add(exit);
      }
    const used = detours.current().get(service_id);
    const outageOf = (plane: Plane, exit: PeerId) => known.get(keyOf(plane, exit));
    const isDown = (plane: Plane, exit: PeerId) => outageOf(plane, exit)?.wellFor === 0;
    const chosen = choosePaths(
      exits,
      used,
      outageOf,
      relays && doubtsAbout(exits, relays, used, doubts, sight, isDown),
    );
    // The hold-down prolongs a bypass, and never begins one. A service with `reject` has none.
    const { exit, fault } = chosen.tcp;
    const isBypassed = used?.tcp.fault && !plan?.refusing.has(service_id);
    const isBack = fault && !isBypassed && outages.answers(exit) && kindOf('tcp', exit) === 'active';
    const paths = isBack ? { ...chosen, tcp: { exit, skipped: [], fault: null } } : chosen;
    const outlastsTcp =
      used?.tcp.fault &&
      paths.tcp.fault &&
      !paths.tunnel.fault &&
      (sight.tunnelPhase(paths.tunnel.exit) === 'up' || used.tunnel.outlastsTcp);
    return {
      first: exits[0],
      paths: outlastsTcp ? { ...paths, tunnel: { ...paths.tunnel, outlastsTcp: true } } : paths,
      known,
      standbys: exits.slice(exits.indexOf(paths.tcp.exit) + 1).flatMap((peer_id) => {
        const outage = PLANES.map((plane) => outageOf(plane, peer_id)).find(
          (one) => one?.wellFor === 0 && !one.isStandbyOnly,
        );
        return outage ? [{ peer_id, ...outage.fault }] : [];
      }),
    };
  }

  function replan(next: Plan): Plan {
    const exits = new Set(next.byExit.keys());
    tunnel.review(exits);
    for (const exit of exits) unsettled.add(exit);
    const ids = new Set(next.entries.map(({ service_id }) => service_id));
    for (const id of choices.keys()) if (!ids.has(id)) choices.delete(id);
    for (const exit of doubts.keys()) if (!next.relayed.has(exit)) doubts.delete(exit);
    return next;
  }

  /** Visits only the services with an exit that has changed. */
  function review(): void {
    const [{ entries }, { services }] = [projections.desired('tproxy'), projections.desired('firewall')];
    let hasChanged = false;
    if (plan?.entries !== entries || plan.services !== services) {
      plan = replan(planOf(entries, services));
      hasChanged = true;
    }
    const { byExit, relayed } = plan;
    const due = [...outages.review().union(changedTunnels()).union(unsettled)] as PeerId[];
    unsettled.clear();
    const sight: Sight = {
      since: isoTime(clock.now()),
      tunnelPhase: (exit) => tunnel.statsOf(exit)?.phase,
      isUntriedByTcp: outages.isUntried,
      whyWorse: deps.whyWorse ?? (() => undefined),
    };
    for (const exit of due.filter((one) => relayed.has(one))) {
      const doubt = nextDoubt(exit, doubts.get(exit), sight);
      if (doubt === undefined) doubts.delete(exit);
      else doubts.set(exit, doubt);
      if (doubt?.wellFor) unsettled.add(exit);
    }
    for (const entry of new Set(due.flatMap((exit) => byExit.get(exit) ?? []))) {
      const last = choices.get(entry.service_id);
      const choice = choose(entry, last, sight);
      if (choice === undefined) choices.delete(entry.service_id);
      else choices.set(entry.service_id, choice);
      if (isDeepStrictEqual(choice?.paths, last?.paths)) continue;
      hasChanged = true;
      // The next choice depends on this one.
      unsettled.add(entry.peer_id);
    }
    if (!hasChanged) return;
    detours.set(detoursAmong(new Map(Array.from(choices, ([id, { paths }]) => [id, paths]))));
    report();
  }

  function report(): void {
    cancelReport?.();
    const lastRecorded = recorded;
    recorded = new Map();
    const next = new Map<ServiceId, ServicePaths>();
    const events: AnyNewEvent[] = [];
    let isWaiting = false;
    for (const [id, { paths, first }] of choices) {
      const last = inForce.get(id);
      const waits = (plane: Plane) => last?.[plane].fault && !paths[plane].fault && isPending(plane);
      let now = last && waits('tunnel') ? { ...paths, tunnel: last.tunnel } : paths;
      // The TCP of a service with `reject` is never bypassed, so its return needs no rule.
      if (last && waits('tcp') && !plan?.refusing.has(id)) now = last;
      const named = lastRecorded.get(id) ?? {};
      isWaiting ||= now !== paths;
      recorded.set(id, named);
      next.set(id, now);
      events.push(...switches(id, first, last, now, named));
    }
    inForce = detoursAmong(next);

    const before = bypassed;
    bypassed = bypassedTunnels((name) => projections.desired(name), inForce);
    for (const entity of bypassed)
      if (!before.has(entity)) events.push({ type: 'tunnel.passed_by', entity, data: {} });
    for (const entity of before)
      if (!bypassed.has(entity)) events.push({ type: 'tunnel.resumed', entity, data: {} });
    if (events.length > 0) record(events);
    if (isWaiting) cancelReport = clock.after(RULES_EVERY_MS, report);
  }

  /** A new direct link begins on the hub, before the reconcilers see it. */
  function reviewNewLinks(name: string): void {
    const isNew = (entry: DesiredTproxyService) => hasRelays(entry) && !recorded.has(entry.service_id);
    if (name === 'tproxy' && projections.desired('tproxy').entries.some(isNew)) review();
  }

  tunnel.onDoubt(() => {
    if (!isRunning || !projections.desired('tproxy').entries.some(hasRelays)) return;
    cancelHaste ??= clock.after(HASTE_MS, () => {
      cancelHaste = undefined;
      review();
    });
  });

  const reviews = recurring(clock, REVIEW_EVERY_MS, review);
  return {
    start() {
      if (!isRunning) projections.bus.on('changed', reviewNewLinks);
      isRunning = true;
      reviews.start();
    },
    stop() {
      isRunning = false;
      projections.bus.off('changed', reviewNewLinks);
      reviews.stop();
      cancelReport?.();
      cancelHaste?.();
      cancelHaste = undefined;
    },
    detours,
    inForce: () => inForce,
    hasJustReturned: (service, exit) =>
      (choices.get(service)?.known.get(keyOf('tcp', exit))?.wellFor ?? 0) > 0,
    standbyFaults: (service) => choices.get(service)?.standbys ?? [],
  };
}
