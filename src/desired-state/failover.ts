/** Chooses the exit of each service from the engines' measurements, and records every switch. */

import type { PeerId, ServiceId } from '../../events/brand.ts';
import type { Clock } from '../../events/clock.ts';
import type { AnyNewEvent } from '../../events/envelope.ts';
import { type Recurring, recurring } from '../../events/recurring.ts';
import { isoTime } from '../../events/time/hlc.ts';
import type { Projections } from '../../projections/runner.ts';
import type { TunnelEngine, TunnelStats } from '../engines/iptun/contract.ts';
import type { Outages } from '../engines/tproxy/outages.ts';
import { bypassedTunnels, exitsOfEntry } from './adjust.ts';
import { choosePaths, nextOutage, type Outage, type Plane, reasonOf } from './choose-exit.ts';
import type { Detours, ExitWatch, Observed, Path, ServicePaths } from './contract.ts';
import { observed } from './observed.ts';

export interface FailoverDeps {
  readonly clock: Clock;
  readonly projections: Pick<Projections, 'desired'>;
  readonly outages: Outages;
  readonly tunnel: Pick<TunnelEngine, 'review' | 'stats'>;
  readonly answersProbes: (exit: PeerId) => boolean;
  /** Must not throw: a switch does not wait for the log. */
  readonly record: (events: readonly AnyNewEvent[]) => void;
}

const REVIEW_EVERY_MS = 1_000;
const PLANES = ['tcp', 'tunnel'] as const;
/** While TCP is down, one missing keepalive of the tunnel suffices. */
const SILENT_WITH_TCP_MS = 30_000;

function tunnelFault({ port, peers }: TunnelStats, exit: PeerId, tcpIsDown: boolean): string | null {
  const peer = peers.find(({ peerId }) => peerId === exit);
  if (peer === undefined) return null;
  const silent = tcpIsDown && (peer.heardAgoMs ?? Number.POSITIVE_INFINITY) >= SILENT_WITH_TCP_MS;
  const [, host = 'the exit', at = port] = /^(.+):(\d+)$/.exec(peer.endpoint ?? '') ?? [];
  if (peer.phase === 'down' && peer.isTooNarrow) return `only small packets reach UDP port ${at} of ${host}`;
  return silent || peer.phase === 'down' ? `UDP port ${at} of ${host} does not answer` : null;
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
  if (fault && !before?.tcp.fault)
    yield { type: 'service.unreachable', entity, data: { reason: fault.reason } };
  if (!fault && before?.tcp.fault) yield { type: 'service.reachable', entity, data: {} };
  const [had, has] = [before, now].map(lacksTunnelOnly);
  if (has && !had) yield { type: 'service.tunnel_down', entity, data: { reason: has.reason } };
  if (had && !has && !fault) yield { type: 'service.tunnel_up', entity, data: {} };
  if (fault) recorded.tcp = undefined;
  if (has) recorded.tunnel = undefined;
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

const isDetour = ({ fault, skipped }: Path): boolean => fault !== null || skipped.length > 0;

export function createFailover(
  deps: FailoverDeps,
): Recurring & ExitWatch & { readonly detours: Observed<Detours> } {
  const { clock, projections, outages, tunnel, answersProbes, record } = deps;
  const detours = observed<Detours>(new Map());
  /** By service, plane and exit. */
  let known = new Map<string, Outage>();
  let standbys = new Map<ServiceId, Path['skipped']>();
  let recorded = new Map<ServiceId, Recorded>();
  let stranded = 0;
  let bypassed: ReadonlySet<PeerId> = new Set();

  function review(): void {
    const { entries } = projections.desired('tproxy');
    const refusing = new Set(
      projections
        .desired('firewall')
        .services.flatMap((one) => (one.on_failure === 'reject' ? one.service_id : [])),
    );
    const tcpReasons = outages.review();
    tunnel.review(new Map(entries.flatMap(exitsOfEntry).map((exit) => [exit, answersProbes(exit)])));
    const tunnels = tunnel.stats();
    const since = isoTime(clock.now());
    const [last, lastRecorded] = [known, recorded];
    recorded = new Map();
    known = new Map();
    standbys = new Map();
    stranded = 0;
    const next = new Map<ServiceId, ServicePaths>();
    const events: AnyNewEvent[] = [];
    for (const entry of entries) {
      const { service_id } = entry;
      const tcp = tcpReasons.get(service_id);
      // The engine does not run the service yet, or the license is suspended.
      if (tcp === undefined) continue;
      const exits = exitsOfEntry(entry);
      const keyOf = (plane: Plane, exit: PeerId): string => `${service_id} ${plane} ${exit}`;
      for (const exit of exits)
        for (const plane of PLANES) {
          const reason = plane === 'tcp' ? tcp[exit] : tunnelFault(tunnels, exit, tcp[exit] != null);
          const outage = nextOutage(last.get(keyOf(plane, exit)), reason == null ? null : { since, reason });
          if (outage !== undefined) known.set(keyOf(plane, exit), outage);
        }
      const used = detours.current().get(service_id);
      const chosen = choosePaths(exits, used, (plane, exit) => known.get(keyOf(plane, exit)));
      // A service with `reject` is never bypassed, so it is carried as soon as its exit answers.
      const isBack = refusing.has(service_id) && outages.answers(chosen.tcp.exit);
      const paths = isBack ? { ...chosen, tcp: { ...chosen.tcp, fault: null } } : chosen;
      const named = lastRecorded.get(service_id) ?? {};
      recorded.set(service_id, named);
      events.push(...switches(service_id, exits[0], used, paths, named));
      if (isDetour(paths.tcp) || isDetour(paths.tunnel)) next.set(service_id, paths);
      if (paths.tcp.fault !== null) stranded += 1;
      const faults = exits.slice(exits.indexOf(paths.tcp.exit) + 1).flatMap((peer_id) => {
        const outage = PLANES.map((plane) => known.get(keyOf(plane, peer_id))).find(
          (one) => one?.wellFor === 0,
        );
        return outage ? [{ peer_id, ...outage.fault }] : [];
      });
      if (faults.length > 0) standbys.set(service_id, faults);
    }

    const before = bypassed;
    bypassed = bypassedTunnels((name) => projections.desired(name), next);
    for (const entity of bypassed)
      if (!before.has(entity)) events.push({ type: 'tunnel.passed_by', entity, data: {} });
    for (const entity of before)
      if (!bypassed.has(entity)) events.push({ type: 'tunnel.resumed', entity, data: {} });
    if (events.length > 0) record(events);
    detours.set(next);
  }

  return {
    ...recurring(clock, REVIEW_EVERY_MS, review),
    detours,
    standbyFaults: (service) => standbys.get(service) ?? [],
    stranded: () => stranded,
  };
}
