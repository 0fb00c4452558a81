/** This host's report on itself. Its version changes only with the host's state, so an idle host sends none. */

import { isDeepStrictEqual } from 'node:util';
import type { Static } from 'typebox';
import { namedExits } from '../../../projections/desired/relevant.ts';
import { sha256 } from '../../../projections/digest.ts';
import { recentRepairs } from '../../../projections/history/repairs.ts';
import { isLimited } from '../../../projections/roles.ts';
import { sitesBehindHub } from '../../../projections/sites/table.ts';
import { passedBack } from '../../../projections/verdict/hubs.ts';
import { faultOfPeriod } from '../../../projections/verdict/verdict.ts';
import type { OwnReport, Rate } from '../../gossip/contract.ts';
import type { Finding } from '../../health/contract.ts';
import { evaluate } from '../../health/evaluate.ts';
import type { Facts } from '../../health/facts.ts';
import { atOnce, type Work } from '../../scheduling/slices.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { type SiteWay, wayOf } from '../../vocabulary/direct-paths.ts';
import { problemOf } from '../../vocabulary/problems.ts';
import { countedLapse } from '../../vocabulary/time/period.ts';
import { factsOf } from '../conditions.ts';
import type { ApiContext } from '../context.ts';
import { conditionResource } from '../resources.ts';
import type { HostReport } from '../schemas/state.ts';
import { resumptionOf } from '../traffic/traffic.ts';
import { transitsFor } from './transits.ts';

export type Report = Static<typeof HostReport>;

const HOUR_MS = 3_600_000;
/** A report that differs only in its texts and counts replaces the last one after this time. */
const REFRESH_MS = { counting: 20_000, steady: 600_000 };
/** The round trip of an idle service is announced again after this time, because a changed heartbeat is twice as long. */
const IDLE_RTT_MS = 600_000;
/** They keep a branch's report within `maxReportLength`, and a hub's heartbeat within `MAX_RATES`. */
const MAX_SENT = { conditions: 40, repairs: 20, rates: 2_000, ways: 100 };

export const EMPTY_REPORT: Report = {
  ...{ conditions: [], lost: [], uplinks: [], services: [], passed: [] },
  ...{ repaired: [], repaired_count: 0 },
};

/** Everything but `passed`, which depends on the asker. */
export function* reportOf(context: ApiContext, facts: Facts, findings: readonly Finding[]): Work<Report> {
  const { log, clock, identity, peerSide, paths, traffic } = context;
  const repairs = yield* recentRepairs(log, { after: log.positionAt(clock.now() - HOUR_MS) }, clock.now());
  const ways = context.siteWays?.() ?? [];
  return {
    conditions: findings.map(conditionResource).map(({ remedy: _, ...one }) => one),
    lost: (facts.peers ?? [])
      .filter(({ state, isUnrelated }) => state !== 'active' && !isUnrelated)
      .map(({ id, state, reason, reasonCode = null, reachedBy = null }) => ({
        ...{ id, state, reason, reason_code: reasonCode, reached_by: reachedBy },
        last_seen_at: peerSide.observed(id as PeerId).last_seen_at,
      })),
    uplinks: [...paths.uplinksOf(identity.peerId)],
    services: (facts.services ?? []).flatMap(({ id, fromHere, verdict: { faults, exits, waits_for } }) => {
      const own = faults.filter(({ counted, cause }) => fromHere || counted || cause === 'pass_failed');
      const transport = fromHere ? traffic.carriage(id)?.transport : undefined;
      return fromHere || own.length > 0 || waits_for !== null
        ? ({
            id,
            faults: own,
            exits,
            waits_for,
            ...(transport && { transport }),
          } as Report['services'][number])
        : [];
    }),
    passed: [],
    repaired: [...repairs.repaired],
    repaired_count: repairs.repaired_count,
    peers: (facts.peers ?? []).flatMap(({ id, name, state, fallbacks }) => {
      const own = paths
        .to(id)
        .map(({ uplink, peer_uplink, standby, state }) => ({ uplink, peer_uplink, standby, state }));
      const known = {
        ...(fallbacks && { fallbacks: [...fallbacks] }),
        ...(own.length > 0 && { paths: own }),
      };
      return fallbacks || own.length > 0 ? { id, name, state, ...known } : [];
    }),
    resumption: resumptionOf(traffic.stats()),
    ...(ways.length > 0 && { ways: [...ways] }),
  };
}

/** The faults of this host's services, as faults of the services that bring their traffic here. */
export function* passedFaults(
  context: ApiContext,
  { services }: Report,
  asker: PeerId,
): Work<Report['passed']> {
  const { views, identity, directory } = context;
  const faultsOf = new Map(services.flatMap(({ id, faults }) => (faults.length > 0 ? [[id, faults]] : [])));
  if (faultsOf.size === 0) return [];
  const name = (id: string): string => directory.nameOf(id) ?? id;
  const isForBranch = isLimited(views, asker);
  const transits = yield* transitsFor(context, asker);
  return transits.flatMap(({ service_id, exit_id, hub_id, onward_service_id: onward, is_whole }) =>
    ((hub_id === identity.peerId && faultsOf.get(onward)) || []).flatMap(({ since, ...fault }) => {
      const hub = { name: name(hub_id), service: name(onward), service_id: onward, is_whole };
      // The sample of a count may be a flow of another site.
      const bare =
        isForBranch &&
        fault.counted &&
        countedLapse({ ...fault.counted, sample: null, suspect: null }, fault.on_failure);
      const back = passedBack({ ...fault, ...bare, service_id, from: '', until: null }, service_id, hub);
      return back ? { service_id, exit_id, fault: { ...faultOfPeriod(back), since } } : [];
    }),
  );
}

/** The round trip and the payload of each service that enters here, as the relay has them now. */
export function ratesOf({ views, identity, traffic, measurements }: ApiContext): Rate[] {
  const throughput = measurements.throughput();
  return views.services.list().flatMap(({ id, source_peer_id }): Rate[] => {
    if (source_peer_id !== identity.peerId) return [];
    const rtt = traffic.carriage(id)?.roundTripMs ?? null;
    const { download, upload } = throughput.get(id) ?? {};
    const bits = Math.round(1e6 * ((download?.mbps ?? 0) + (upload?.mbps ?? 0)));
    return rtt === null && bits === 0 ? [] : [[id, rtt && Math.round(rtt * 10) / 10, bits]];
  });
}

/** A limited member learns only what concerns its own traffic. */
function sharedWith({ views, identity }: ApiContext, asker: PeerId, { conditions }: Report) {
  const isExit = views.services
    .list()
    .some((one) => one.source_peer_id === asker && namedExits(one).includes(identity.peerId));
  const usesInternet = sitesBehindHub(views.sites()).some(({ gateways }) => gateways.includes(asker));
  return conditions.filter(({ code }) => {
    const { concerns } = problemOf(code);
    return isExit && (concerns === 'entries' || (concerns === 'internet' && usesInternet));
  });
}

/** A search is no news, so a pair keeps its last reason for the hub meanwhile. At the limit, the direct paths stay. */
function settledWays(ways: readonly SiteWay[], earlier: readonly SiteWay[] = []): SiteWay[] {
  const onHub = new Map(earlier.flatMap((one) => (one.reason === 'better' ? [] : [[one.site_id, one]])));
  return ways
    .flatMap((one) => (one.reason === 'searching' ? (onHub.get(one.site_id) ?? []) : one))
    .sort((a, b) => wayOf(a.reason).localeCompare(wayOf(b.reason)) || a.site_id.localeCompare(b.site_id))
    .slice(0, MAX_SENT.ways);
}

/** The parts of a report whose change the full members must learn at once. */
const outlineOf = ({ conditions, lost, uplinks, services, repaired_count, peers, resumption }: Report) => [
  conditions.map(({ code, severity, subject }) => [code, severity, subject]),
  lost.map(({ id, state, reason_code, reached_by }) => [id, state, reason_code, reached_by]),
  uplinks.map(({ name, state }) => [name, state]),
  services.map(({ id, faults, exits, waits_for, transport }) => [
    ...[id, exits?.tcp, exits?.tunnel, waits_for === null, transport],
    faults.map(({ cause, traffic, protocols }) => [cause, traffic, protocols]),
  ]),
  repaired_count,
  peers,
  [resumption?.waiting, resumption?.resumed, resumption?.not_resumed],
];

export interface Reporter extends OwnReport {
  /** Takes an evaluation of the conditions. True if the host's state has changed. */
  review(facts: Facts, findings: readonly Finding[]): boolean;
}

export function createReporter(context: ApiContext): Reporter {
  const { clock, views, identity, projections } = context;
  let last: { report: Report; outline: unknown; status: string; at: number } | undefined;
  let announcedRates = new Map<string, { readonly rate: Rate; readonly at: number }>();

  function review(facts: Facts, findings: readonly Finding[]): boolean {
    if (!facts.agent?.bootstrapped) return false;
    const problems = findings.filter(({ severity, deviation }) => severity !== 'info' || deviation);
    const sent = isLimited(views, identity.peerId) ? problems.slice(0, MAX_SENT.conditions) : problems;
    const { ways: seen = [], ...report } = atOnce(reportOf(context, facts, sent));
    const ways = settledWays(seen, last?.report.ways);
    report.repaired.splice(MAX_SENT.repairs);
    const faults = report.services.flatMap((one) => one.faults);
    // The configuration decides to which services a fault is passed back.
    const outline = [
      outlineOf(report),
      faults.length > 0 && projections.digest(),
      ways.map(({ peer_id, reason }) => [peer_id, reason]),
    ];
    const hasChanged = !isDeepStrictEqual(outline, last?.outline);
    const refreshMs = REFRESH_MS[faults.some(({ counted }) => counted) ? 'counting' : 'steady'];
    const at = clock.monotonic();
    if (hasChanged || at - (last?.at ?? 0) >= refreshMs)
      last = {
        report: { ...report, ...(ways.length > 0 && { ways }) },
        outline,
        at,
        // The figures of the ways change all the time, so only their outline counts.
        status: sha256(JSON.stringify([report, outline])).slice(0, 12),
      };
    return hasChanged;
  }

  function steadyRates(): Rate[] {
    const at = clock.monotonic();
    announcedRates = new Map(
      ratesOf(context)
        .slice(0, MAX_SENT.rates)
        .map((rate) => {
          const old = announcedRates.get(rate[0]);
          const stays =
            old && rate[2] === 0 && old.rate[2] === 0 && old.rate[1] !== null && at - old.at < IDLE_RTT_MS;
          return [rate[0], stays ? old : { rate, at }];
        }),
    );
    return [...announcedRates.values()].map(({ rate }) => rate);
  }

  return {
    review,
    announced() {
      const facts = last === undefined && factsOf(context);
      if (facts) review(facts, evaluate(facts).findings);
      return last && { status: last.status, rates: steadyRates() };
    },
    textFor(asker) {
      const report = last?.report ?? EMPTY_REPORT;
      const part = isLimited(views, asker)
        ? { ...EMPTY_REPORT, conditions: sharedWith(context, asker, report) }
        : report;
      return JSON.stringify({ ...part, passed: atOnce(passedFaults(context, report, asker)) });
    },
  };
}
