/** Decides what happens to the traffic of a service. Pure. */
import {
  bySeverity,
  type Cause,
  causeText,
  FATES,
  isPartial,
  type Period,
} from '../../src/vocabulary/time/period.ts';
import type { Exits, Fault, Verdict } from '../../src/vocabulary/verdict.ts';
import type { ServiceFacts } from './facts.ts';
import { stateOf, statusOf, verdictText } from './words.ts';

type Findings = Pick<Verdict, 'faults' | 'exits'>;

/** The faults that need no count, in the order in which they hide each other, and the exits in use. */
export function findingsOf(facts: ServiceFacts): Findings {
  const { on_failure, failures = {}, absence, planes } = facts;
  const fault = (cause: Cause, detail: string | null = null, more: Partial<Fault> = {}): Fault => ({
    traffic: facts.isGuarded && !facts.isGuardLifted && !facts.hasDeparted ? 'refused' : 'direct',
    protocols: 'all',
    cause,
    detail,
    on_failure,
    since: null,
    ...more,
  });
  const failureOf = (...reconcilers: readonly string[]): readonly string[] =>
    reconcilers.flatMap((name) => (failures[name] === undefined ? [] : `${name}: ${failures[name]}`));
  const only = (one: Fault): Findings => ({ faults: [one], exits: null });

  if (facts.gap !== undefined) return only(fault(facts.gap, null, { traffic: 'unknown' }));
  if (facts.hasDeparted) return only(fault('entry_removed'));
  if (facts.stopped !== undefined)
    return only(
      facts.isGuardLifted && on_failure === 'reject'
        ? fault('guard_lifted')
        : fault('agent_stopped', facts.stopped),
    );
  if (facts.isClone) return only(fault('host_is_clone'));
  const [failure] = failureOf('firewall', 'tproxy', 'network');
  if (facts.isStarting)
    return only(
      failure === undefined ? fault('agent_starting', facts.pending) : fault('pass_failed', failure),
    );

  // The rules of an earlier pass may still carry the traffic.
  const faults = failure === undefined ? [] : [fault('pass_failed', failure, { traffic: 'unknown' })];
  const noExit = (one: Fault): Findings => ({ faults: [...faults, one], exits: null });
  if (facts.isSuspended) return noExit(fault('license_suspended'));
  if (absence !== undefined) return noExit(fault(absence.cause, absence.detail));
  if (planes?.tcp.outage) {
    const { reason, since, isStandbyOnly } = planes.tcp.outage;
    const cause = isStandbyOnly ? 'standby_only' : 'exit_down';
    return noExit(fault(cause, reason, { since, ...(facts.tunnelOutlastsTcp && { tcp_only: true }) }));
  }

  const protocols = 'non_tcp';
  for (const detail of failureOf('iptun'))
    faults.push(fault('pass_failed', detail, { protocols, traffic: 'unknown' }));
  if (planes === undefined) return { faults, exits: null };
  const { tcp, tunnel } = planes;
  if (tunnel.outage) {
    const { reason, since, isStandbyOnly } = tunnel.outage;
    faults.push(fault(isStandbyOnly ? 'standby_only' : 'tunnel_blocked', reason, { protocols, since }));
  }
  const switched = [tcp, tunnel].find(({ skipped, outage }) => skipped !== undefined && !outage);
  const exits: Exits = {
    tcp: tcp.exit,
    tunnel: tunnel.outage ? null : tunnel.exit,
    fallback: switched?.skipped === undefined ? null : { peer_id: switched.exit, reason: switched.skipped },
  };
  return { faults, exits };
}

/** Also joins the faults that several hosts have found. */
export function verdictFrom(found: Findings & Partial<Pick<Verdict, 'waits_for'>>): Verdict {
  const basis = {
    faults: found.faults.toSorted(bySeverity),
    exits: found.exits,
    waits_for: found.waits_for ?? null,
  };
  const [gravest] = basis.faults;
  return {
    traffic: gravest?.traffic ?? (basis.exits === null ? 'unknown' : 'carried'),
    protocols: gravest?.protocols ?? 'all',
    partial: gravest !== undefined && isPartial(gravest),
    cause: gravest?.cause ?? null,
    text: verdictText(basis),
    status: statusOf(basis),
    state: stateOf(basis),
    ...basis,
  };
}

export function verdictOn(facts: ServiceFacts): Verdict {
  const { faults, exits } = findingsOf(facts);
  return verdictFrom({
    faults: [...faults, ...(facts.counted ?? []), ...(facts.local ?? [])],
    exits,
    waits_for: facts.pending ?? null,
  });
}

export const faultOfPeriod = ({
  traffic,
  protocols,
  tcp_only,
  cause,
  detail,
  on_failure,
  counted,
  hub,
  from,
}: Period): Fault => ({
  ...{ traffic, protocols, cause, detail, on_failure },
  ...(tcp_only && { tcp_only }),
  ...(counted && { counted }),
  ...(hub && { hub }),
  since: from,
});

/** Adds the faults that exits or hubs have found to the verdict of the entry. */
export const withFaults = (verdict: Verdict, more: readonly Fault[]): Verdict =>
  more.length === 0 ? verdict : verdictFrom({ ...verdict, faults: [...verdict.faults, ...more] });

/** Joins the entry's verdict with those of other hosts. They add only their own counts and reconcilers. */
export const joinVerdicts = (entry: Verdict, others: readonly Verdict[]): Verdict =>
  verdictFrom({
    exits: entry.exits,
    waits_for: [entry, ...others].find(({ waits_for }) => waits_for !== null)?.waits_for ?? null,
    faults: [
      ...entry.faults,
      ...others.flatMap(({ faults }) =>
        faults.filter(({ counted, cause }) => counted || cause === 'pass_failed'),
      ),
    ],
  });

export const verdictFor = (traffic: Fault['traffic'], cause: Cause): Verdict =>
  verdictFrom({
    exits: null,
    faults: [
      {
        traffic,
        protocols: 'all',
        cause,
        detail: null,
        on_failure: traffic === 'refused' ? 'reject' : 'direct',
        since: null,
      },
    ],
  });

/** The verdict on traffic that no route takes. */
export const UNROUTED: Verdict = verdictFor('direct', 'no_route');

/** The verdict on traffic that a local network takes from its route. */
export const takenLocally = (fault: Fault): Verdict => ({
  ...verdictFrom({ exits: null, faults: [fault] }),
  partial: false,
  text: `${FATES.direct}: ${causeText(fault)}`,
});

/** The verdict of a service on traffic that its routes still take. */
export const withoutLocal = (verdict: Verdict): Verdict =>
  verdictFrom({ ...verdict, faults: verdict.faults.filter(({ cause }) => cause !== 'local_network') });

/** The verdict on a time in the future. */
export const NOT_YET: Verdict = verdictFor('unknown', 'log_ended');
