/** Joins the reports of a service's entry, its exits and its hubs. Pure. */
import { namedExits } from '../../../projections/desired/relevant.ts';
import { whileUsed } from '../../../projections/verdict/hubs.ts';
import type { AffectedService } from '../../../projections/verdict/story.ts';
import { fateOf } from '../../../projections/verdict/story-text.ts';
import { faultOfPeriod, joinVerdicts, verdictFrom } from '../../../projections/verdict/verdict.ts';
import { verdictText } from '../../../projections/verdict/words.ts';
import type { ServiceView } from '../../../projections/views.ts';
import type { Fault, Verdict } from '../../vocabulary/verdict.ts';
import type { Report } from './own-report.ts';

type Row = Report['services'][number];

/** The faults at hubs that concern the exits which the entry uses now. */
function faultsBeyond({ id: service_id, exits }: Row, passed: Report['passed']): readonly Fault[] {
  const always = { service_id, from: '', until: null };
  const uses = exits ? [{ ...always, tcp: exits.tcp, tunnel: exits.tunnel }] : [];
  return passed.flatMap(({ exit_id, fault }) =>
    whileUsed({ ...fault, ...always }, exit_id, uses).map((one) => ({
      ...faultOfPeriod(one),
      since: fault.since,
    })),
  );
}

/** By host and service: the host's own verdict. That of an entry includes the faults at its hubs. */
export function verdictsByHost(reports: ReadonlyMap<string, Report>, passed: Report['passed']) {
  const passedTo = Map.groupBy(passed, ({ service_id }) => service_id);
  function verdictOf(row: Row) {
    const faults = [...row.faults, ...faultsBeyond(row, passedTo.get(row.id) ?? [])];
    return { id: row.id, transport: row.transport, verdict: verdictFrom({ ...row, faults }) };
  }
  return new Map(
    [...reports].map(([host, { services }]) => [
      host,
      new Map(services.map((row) => [row.id, verdictOf(row)])),
    ]),
  );
}

const UNKNOWN = verdictFrom({ faults: [], exits: null });

export function joinedService(service: ServiceView, byHost: ReturnType<typeof verdictsByHost>) {
  const atEntry = byHost.get(service.source_peer_id)?.get(service.id);
  const atExits = namedExits(service).flatMap((exit) => byHost.get(exit)?.get(service.id)?.verdict ?? []);
  return { atEntry, verdict: joinVerdicts(atEntry?.verdict ?? UNKNOWN, atExits) };
}

export interface Wording {
  readonly nameOf: (id: string) => string;
  /** Without it the reasons are left to the incidents. */
  readonly details: boolean;
  /** Such as `encrypted over tcp`. */
  readonly carried: string;
  /** The exit that the entry has not heard since its start. The entry presumes for some seconds that it works. */
  readonly awaited: string | undefined;
  readonly inferred: AffectedService | undefined;
  /** For a service without a verdict. */
  readonly otherwise: string;
}

/** The state of a service, and its sentence. */
export function describeService(verdict: Verdict, wording: Wording) {
  const { nameOf, details, carried, awaited, inferred, otherwise } = wording;
  const { state, traffic, cause, faults, exits, waits_for } = verdict;
  const told = (text: string, more: Partial<Pick<Verdict, 'state' | 'traffic'>> = {}) =>
    ({ state, traffic, text, reason: text, ...more }) as const;
  if (cause === null && awaited)
    return told(`not connected: waiting for ${nameOf(awaited)}`, { state: 'unknown' });
  if (cause === null && verdict.status === 'unknown') {
    if (inferred === undefined || inferred.traffic === 'unknown') return told(otherwise);
    const { traffic: fate } = inferred;
    return told(
      fateOf(inferred),
      fate === 'fallback' || inferred.partial ? { state: 'degraded' } : { state: 'down', traffic: fate },
    );
  }
  const fallback = exits?.fallback && { ...exits.fallback, reason: nameOf(exits.fallback.peer_id) };
  const brief = {
    faults: faults.map((one) => ({ ...one, detail: null })),
    exits: exits && { ...exits, fallback: fallback ?? null },
    waits_for,
  };
  const text = verdictText(details ? verdict : brief, carried);
  return { state, traffic, text, reason: state === 'up' ? null : verdict.text };
}
