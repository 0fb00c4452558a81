/** Builds the present state of the cluster from this host's own report and those that it holds of the other members. */

import { namedExits } from '../../../projections/desired/relevant.ts';
import { isLimited } from '../../../projections/roles.ts';
import { evidenceOf } from '../../../projections/verdict/evidence.ts';
import { incidentsOf, worstFirst } from '../../../projections/verdict/incidents.ts';
import { storyOf } from '../../../projections/verdict/merge.ts';
import { rosterOf, siteServiceIds } from '../../../projections/verdict/roster.ts';
import { siteStates } from '../../../projections/verdict/site-states.ts';
import { pairWays } from '../../../projections/verdict/site-ways.ts';
import type { Transit } from '../../../projections/verdict/transit.ts';
import type { PeerView, ServiceView } from '../../../projections/views.ts';
import { isMember } from '../../commands/peers.ts';
import type { HeldReport, Rate } from '../../gossip/contract.ts';
import { evaluate } from '../../health/evaluate.ts';
import { inSlices, type Work } from '../../scheduling/slices.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { remedyText } from '../../vocabulary/remedy.ts';
import { isOlder } from '../../vocabulary/version.ts';
import { factsOf } from '../conditions.ts';
import type { ApiContext } from '../context.ts';
import { peerStatus } from '../resources.ts';
import { siteListOf } from '../site-metrics.ts';
import { overUplinks } from '../traffic/paths.ts';
import { describeMember } from './members.ts';
import { passedFaults, type Report, ratesOf, reportOf } from './own-report.ts';
import { problemsIn } from './problems.ts';
import { readReport } from './received.ts';
import { describeService, joinedService, verdictsByHost } from './services.ts';
import { transitsFor } from './transits.ts';

export interface Question {
  readonly details: boolean;
  /** The caller's scopes. */
  readonly sees: Readonly<Record<'peers' | 'services' | 'history', boolean>>;
  /** See `HostReports.refresh`. */
  readonly maxAgeMs: number;
  readonly signal: AbortSignal;
}

type PeerNow = ReturnType<typeof peerStatus>;

function whyUnreported(
  { state, reason, reached_by, agent_version }: PeerNow,
  held: HeldReport | undefined,
): string {
  if (held) return 'its report cannot be read';
  if (state === 'unreachable') return `not reachable${reason === null ? '' : `: ${reason}`}`;
  if (agent_version && isOlder(agent_version, '2.0.0'))
    return `it runs ${agent_version}, which sends no report`;
  if (reached_by === 'member') return 'only other members reach it';
  return state === 'pending' ? (reason ?? 'no contact yet') : 'its report has not arrived';
}

/** A limited member gets reports only from the full members that take its traffic. */
async function membersToHear(context: ApiContext, signal: AbortSignal): Promise<readonly PeerView[]> {
  const { views, identity } = context;
  const others = views.peers.list().filter((one) => isMember(one) && one.id !== identity.peerId);
  if (!isLimited(views, identity.peerId)) return others;
  const exits = new Set<string>([
    ...views.services
      .list()
      .flatMap((one) => (one.source_peer_id === identity.peerId ? namedExits(one) : [])),
    ...(await inSlices(transitsFor(context, identity.peerId), signal)).map(({ hub_id }) => hub_id),
  ]);
  return others.filter(({ id, role }) => role === undefined && exits.has(id));
}

/** The traffic that an entry sends to a hub without a report has an unknown fate. */
function* atSilentHubs(
  context: ApiContext,
  reports: ReadonlyMap<string, Report>,
  errorOf: (hub: string) => string | undefined,
): Work<Report['passed']> {
  const name = (id: string): string => context.directory.nameOf(id) ?? id;
  const running = new Set(
    [...reports.values()].flatMap(({ services }) => services.flatMap((one) => (one.exits ? one.id : []))),
  );
  const transits = yield* transitsFor(context, context.identity.peerId, ({ id }) => running.has(id));
  return transits.flatMap(
    ({ service_id, exit_id, hub_id, onward_service_id, on_failure, is_whole }: Transit) => {
      const detail = errorOf(hub_id);
      const hub = { name: name(hub_id), service: name(onward_service_id), is_whole };
      const fault = { traffic: 'unknown', protocols: 'all', cause: 'hub_silent', since: null } as const;
      return detail === undefined
        ? []
        : { service_id, exit_id, fault: { ...fault, on_failure, detail, hub } };
    },
  );
}

function* stateFrom(
  context: ApiContext,
  held: ReadonlyMap<PeerId, HeldReport | undefined>,
  { details, sees }: Question,
) {
  const { views, identity, paths, measurements } = context;
  const self = identity.peerId;
  const isBranch = isLimited(views, self);
  const nameOf = (id: string): string => (sees.peers && views.peers.get(id as PeerId)?.name) || id;
  const facts = factsOf(context);
  yield;
  const own = yield* reportOf(context, facts, evaluate(facts).findings);
  yield;
  const peers = views.peers
    .list()
    .map((one) => ({ ...peerStatus(context, one), ...overUplinks(paths, one.id) }));
  const reports = new Map<string, Report>([
    [self, { ...own, passed: yield* passedFaults(context, own, self) }],
  ]);
  const errors = new Map<string, string>();
  const rates = new Map<string, Rate>(ratesOf(context).map((rate) => [rate[0], rate]));
  for (const peer of peers.filter(({ id }) => held.has(id))) {
    const [view, one] = [views.peers.get(peer.id), held.get(peer.id)];
    const report = view && one && readReport(views, view, one);
    if (report) reports.set(peer.id, report);
    else errors.set(peer.id, whyUnreported(peer, one));
    for (const rate of one?.rates ?? [])
      if (views.services.get(rate[0] as ServiceView['id'])?.source_peer_id === peer.id)
        rates.set(rate[0], rate);
    yield;
  }

  const errorOf = (hub: string) =>
    reports.has(hub) ? undefined : (errors.get(hub) ?? 'a limited member cannot ask another one');
  const passed = [
    ...[...reports.values()].flatMap((one) => one.passed),
    ...(errors.size > 0 || isBranch ? yield* atSilentHubs(context, reports, errorOf) : []),
  ].map(({ fault, ...one }) => ({
    ...one,
    fault:
      sees.peers || !fault.hub ? fault : { ...fault, detail: null, hub: { ...fault.hub, name: one.exit_id } },
  }));
  const services = sees.services ? views.services.list() : [];
  const byHost = verdictsByHost(sees.services ? reports : new Map(), passed);
  yield;
  const list = siteListOf(context);
  const roster = rosterOf(services, peers, list);
  const accountOf = (host: string, { conditions, lost }: Report) =>
    [host, { conditions, peers: lost, services: [...(byHost.get(host)?.values() ?? [])] }] as const;
  // A hub tells a branch only the conditions that concern it, and nothing about its peers.
  const accounts = [...reports]
    .filter(([host, { conditions }]) => !isBranch || host === self || conditions.length > 0)
    .map(([host, report]) => accountOf(host, report));
  const story = storyOf(evidenceOf(roster, [...accounts, ...(isBranch ? [] : errors)]));
  yield;

  const siteServices = siteServiceIds(list);
  const inferred = new Map(
    story.incidents.flatMap((one) =>
      one.services.flatMap((fate) => (fate.inferred ? [[fate.id, fate]] : [])),
    ),
  );
  const throughput = measurements.throughput();
  const joined = services.map((service) => {
    const { atEntry, verdict } = joinedService(service, byHost);
    const [, round_trip_ms = null, announced = null] = (atEntry && rates.get(service.id)) || [];
    // An exit counts the same bytes, and its count is newer than a heartbeat.
    const here = verdict.exits?.tcp === self ? throughput.get(service.id) : undefined;
    const bits_per_second = here ? Math.round(1e6 * (here.download.mbps + here.upload.mbps)) : announced;
    return { service, atEntry, verdict, round_trip_ms, bits_per_second };
  });
  const ways = pairWays(views.sites(), new Map([...reports].map(([id, one]) => [id, one.ways ?? []])));
  const sites = list.layout
    ? siteStates({
        ...{ ...list, peers, incidents: story.incidents, ways: own.ways },
        services: joined.map(({ service, atEntry, verdict, ...rate }) => ({
          ...{ ...service, ...rate },
          verdict: atEntry && verdict,
        })),
      })
    : undefined;
  yield;

  function serviceRow({ service, atEntry, verdict, ...rate }: (typeof joined)[number]) {
    const { id, name, source_peer_id: entry, target_peer_id, transport_type } = service;
    const [exit, report] = [verdict.exits?.tcp, reports.get(entry)];
    const isOfPair = (one: string) =>
      views.peers.get(one as PeerId)?.site_id === views.peers.get(target_peer_id)?.site_id;
    const delay = rate.round_trip_ms === null ? '' : `, round trip ${rate.round_trip_ms} ms`;
    return {
      ...{ id, name, source_peer_id: entry, verdict, ...rate },
      exit_id: exit !== undefined && !verdict.exits?.fallback && isOfPair(exit) ? exit : target_peer_id,
      route_count: views.routes.countOf(id),
      is_site_service: siteServices.has(id),
      ...describeService(verdict, {
        ...{ nameOf, details, inferred: inferred.get(id) },
        carried: `encrypted over ${atEntry?.transport ?? transport_type}${delay}`,
        awaited: exit && report?.lost.find((one) => one.id === exit && one.state === 'pending')?.id,
        otherwise:
          isBranch && entry !== self
            ? `state: run 'arctic status' on ${nameOf(entry)}`
            : `state unknown: no report from ${nameOf(entry)}`,
      }),
    };
  }
  const rank = ({ state, source_peer_id, verdict }: ReturnType<typeof serviceRow>): number =>
    isBranch && source_peer_id !== self && state === 'unknown'
      ? 2
      : Number(state === 'up' && verdict.status === 'applied');

  function memberRow(peer: (typeof peers)[number]) {
    const {
      id,
      name,
      address,
      is_local,
      site_id,
      state,
      reason,
      reason_code,
      uplink_states: uplinks = [],
    } = peer;
    const contact =
      reason_code === 'unreported'
        ? 'unknown'
        : state === 'active' || state === 'pending'
          ? state
          : 'unreachable';
    const report = reports.get(id);
    // A member knows its own uplinks best.
    const best = (seen: (typeof uplinks)[number]) =>
      (contact !== 'unreachable' &&
        report?.uplinks.find((one) => one.name === seen.name && one.state !== 'unknown')) ||
      seen;
    return {
      ...{ id, name, address, is_local, site_id: site_id ?? null },
      ...describeMember(contact, reason, uplinks.map(best)),
      error: (isBranch && !is_local ? 'a limited member has only its own report' : errors.get(id)) ?? null,
      ...(details && { version: peer.agent_version }),
      ...(details &&
        report && {
          ...{ peers: report.peers, resumption: report.resumption },
          ...(sees.history && { repaired_count: report.repaired_count }),
          conditions: report.conditions.map((one) => ({ ...one, remedy: remedyText(one.steps) })),
          incidents: worstFirst(
            incidentsOf(evidenceOf(roster, [accountOf(id, report)])).filter(
              ({ severity }) => severity !== 'info',
            ),
          ),
        }),
    };
  }
  const members = [];
  for (const peer of peers.filter(({ id }) => isMember(views.peers.get(id)) || id === self)) {
    members.push(memberRow(peer));
    yield;
  }

  const ofHosts = <One>(partOf: (report: Report) => readonly One[]) =>
    [...reports].flatMap(([id, report]) => partOf(report).map((one) => ({ ...one, host: nameOf(id) })));
  return {
    ...{ sites, members, story, ...(sites && { ways }) },
    services: joined
      .filter(({ service }) => details || !siteServices.has(service.id))
      .map(serviceRow)
      .sort((a, b) => rank(a) - rank(b)),
    ...problemsIn(
      story,
      sites,
      ofHosts(({ conditions }) => conditions),
    ),
    repairs: ofHosts(({ repaired }) => repaired).sort((a, b) => b.found_at.localeCompare(a.found_at)),
    repair_count: [...reports.values()].reduce((sum, one) => sum + one.repaired_count, 0),
    peers: peers
      .filter(({ fallbacks, paths }) => fallbacks ?? paths)
      .map(({ id, name, state, fallbacks, paths }) => ({ id, name, state, fallbacks, paths })),
  };
}

export async function presentState(context: ApiContext, question: Question) {
  const members = await membersToHear(context, question.signal);
  const held = await context.peerSide.reportsOf(
    members.map(({ id }) => id),
    question.maxAgeMs,
  );
  return inSlices(stateFrom(context, held, question), question.signal);
}
