/** Chooses the exit of each service from the engines' measurements, and records every switch. */
import type { PeerId, ServiceId } from '../../events/brand.ts';
import type { Clock } from '../../events/clock.ts';
import type { AnyNewEvent } from '../../events/envelope.ts';
import { isoTime } from '../../events/hlc.ts';
import type { Projections } from '../../projections/runner.ts';
import { type Recurring, recurring } from '../engines/recurring.ts';
import type { Outages } from '../engines/tproxy/outages.ts';
import { bypassedTunnels } from './adjust.ts';
import type { Detours, Fault, Observed, Path, ServicePaths } from './contract.ts';
import { observed } from './observed.ts';
import type { TunnelWatch } from './tunnel-watch.ts';

export interface FailoverDeps {
  readonly clock: Pick<Clock, 'after' | 'now'>;
  readonly projections: Pick<Projections, 'desired'>;
  readonly outages: Outages;
  readonly tunnels: TunnelWatch;
  /** Must not throw: a switch does not wait for the log. */
  readonly record: (events: readonly AnyNewEvent[]) => void;
}

const REVIEW_EVERY_MS = 1_000;

type Exits = readonly [PeerId, ...PeerId[]];
type FaultOf = (exit: PeerId) => Fault | null;

function choosePath(exits: Exits, faultOf: FaultOf): Path {
  const skipped: Path['skipped'][number][] = [];
  for (const exit of exits) {
    const fault = faultOf(exit);
    if (fault === null) return { exit, skipped, fault };
    skipped.push({ peer_id: exit, ...fault });
  }
  const since = skipped.reduce((last, one) => (one.since > last ? one.since : last), '');
  const reason = [...new Set(skipped.map((one) => one.reason))].join('; ');
  return { exit: exits[0], skipped: [], fault: { since, reason } };
}

/** The tunnel prefers an exit whose TCP works too, because TCP detects a dead exit sooner. */
function choosePaths(exits: Exits, tcpFault: FaultOf, tunnelFault: FaultOf): ServicePaths {
  const both = choosePath(exits, (exit) => tcpFault(exit) ?? tunnelFault(exit));
  return {
    tcp: choosePath(exits, tcpFault),
    tunnel: both.fault === null ? both : choosePath(exits, tunnelFault),
  };
}

function* switches(
  entity: ServiceId,
  before: ServicePaths | undefined,
  now: ServicePaths,
): Generator<AnyNewEvent> {
  const { fault } = now.tcp;
  if (fault && !before?.tcp.fault)
    yield { type: 'service.unreachable', entity, data: { reason: fault.reason } };
  if (!fault && before?.tcp.fault) yield { type: 'service.reachable', entity, data: {} };
}

const isDetour = ({ fault, skipped }: Path): boolean => fault !== null || skipped.length > 0;

export function createFailover(deps: FailoverDeps): Recurring & { readonly detours: Observed<Detours> } {
  const { clock, projections, outages, tunnels, record } = deps;
  const detours = observed<Detours>(new Map());
  let faults = new Map<string, Fault>();
  let bypassed: ReadonlySet<PeerId> = new Set();

  function review(): void {
    const { entries } = projections.desired('tproxy');
    const tcpReasons = outages.review();
    const tunnelReason = tunnels.review(new Set(entries.map(({ peer_id }) => peer_id)));
    const known = faults;
    faults = new Map();
    /** A fault keeps its first time and reason while it lasts. */
    const dated = (key: string, reason: string | null | undefined): Fault | null => {
      if (reason == null) return null;
      const fault = faults.get(key) ?? known.get(key) ?? { since: isoTime(clock.now()), reason };
      faults.set(key, fault);
      return fault;
    };

    const next = new Map<ServiceId, ServicePaths>();
    const events: AnyNewEvent[] = [];
    for (const { service_id, peer_id } of entries) {
      // The engine does not run the service yet, or the license is suspended.
      if (!tcpReasons.has(service_id)) continue;
      const tcpFault: FaultOf = (exit) => dated(`tcp ${exit}`, tcpReasons.get(service_id));
      const paths = choosePaths([peer_id], tcpFault, (exit) =>
        dated(`tunnel ${exit}`, tunnelReason(exit, tcpFault(exit) !== null)),
      );
      events.push(...switches(service_id, detours.current().get(service_id), paths));
      if (isDetour(paths.tcp) || isDetour(paths.tunnel)) next.set(service_id, paths);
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

  return { ...recurring(clock, REVIEW_EVERY_MS, review), detours };
}
