import { namedExits } from '../../projections/desired/relevant.ts';
import { isBehindNat } from '../../projections/desired/site-networks.ts';
import { type Roster, rosterOf } from '../../projections/verdict/roster.ts';
import type { SiteState } from '../../projections/verdict/site-states.ts';
import { ownRoleOf } from '../../src/health/advice.ts';
import type { Finding } from '../../src/health/contract.ts';
import type { AgentFacts, Facts, PeerFacts } from '../../src/health/facts.ts';
import { gatewayFacts } from '../../src/health/gateways.ts';
import { splitAddress } from '../../src/vocabulary/net/address.ts';
import { schemeOf } from '../../src/vocabulary/net/endpoint.ts';
import { problemOf } from '../../src/vocabulary/problems.ts';
import { isPeerReasonCode } from '../../src/vocabulary/reasons/peer.ts';
import { remedyText } from '../../src/vocabulary/remedy.ts';
import type { ClusterStatus, ItemOf } from '../answers.ts';
import { briefServices } from '../client/brief-services.ts';
import type { Client } from '../client/client.ts';
import { Unreachable } from '../client/exchange.ts';
import { connectedSites } from '../client/site-support.ts';
import type { Context } from '../context.ts';
import { connectionFailure, Refusal, toFailure } from '../failure.ts';
import { show, textOf } from '../fields.ts';
import { fitToAsker } from '../text/advice.ts';
import { readStatus } from '../text/service-status.ts';
import { type PeerPorts, type Tried, tryPeers } from './peer-facts.ts';
import { keepingExitsOf } from './way-back.ts';

/** A try of a dead gateway takes seconds, and the agent already has a reason for each. */
const MAX_LOST_TRIED = 16;

export interface Asked {
  readonly facts: Partial<Facts>;
  /** What could not be asked, and why. */
  readonly gaps: readonly string[];
  /** Conditions the agent itself reports, for those the facts here do not cover. */
  readonly reported: readonly Finding[];
  /** The other gateways that pass no client, by their own reports. */
  readonly ofOthers?: readonly Finding[] | undefined;
  readonly roster?: Roster;
  readonly sites?: readonly SiteState[] | undefined;
}

/** Whether the agent answers at all: /livez, then /readyz. */
export async function askReadiness(client: Client, url: string, isElsewhere = false): Promise<AgentFacts> {
  try {
    await client.get('/livez', { open: true });
    const { body } = await client.call('GET', '/readyz', { open: true, accept: [503] });
    const check = (name: string) => body.checks.find((one) => one.name === name);
    const bootstrap = check('bootstrap');
    return {
      url,
      silence: undefined,
      caughtUp: check('projections')?.ok !== false,
      bootstrapped: bootstrap?.ok === true,
      ...(bootstrap?.ok === true ? { clusterId: show(bootstrap, 'detail') } : {}),
    };
  } catch (error) {
    const { message, cause } = toFailure(error);
    const isSilent = cause instanceof Unreachable && cause.trustRemedy === undefined;
    if (isElsewhere && cause instanceof Unreachable && !isSilent)
      throw connectionFailure(
        `${message} To check a limited member, use 'arctic doctor --peer NAME' instead.`,
      );
    return { url, silence: isSilent ? cause.reason : message.replace(/\.$/, '') };
  }
}

/**
 * Asks a bootstrapped agent for what it knows, each part by itself: one that is refused leaves the others.
 * @param ports undefined on another machine than the agent's, whose own way to the peers says nothing
 */
export async function askAgent(
  context: Context,
  client: Client,
  agent: AgentFacts,
  ports: PeerPorts | undefined,
): Promise<Asked> {
  const gaps: string[] = [];
  const gap = (what: string) => (error: unknown) => void gaps.push(`${what}: ${toFailure(error).message}`);
  const ask = <Path extends string>(what: string, path: Path) => client.get(path).catch(gap(what));
  let refusal: string | undefined;
  const status = await client.get('/v1/cluster/status').catch(async (error: unknown) => {
    if (error instanceof Refusal && error.status === 401) {
      const hasSavedLogin = Object.keys((await context.config()).clusters).length > 0;
      if (hasSavedLogin || !error.lacksCredential) refusal = error.message;
    }
    return gap('peers, clock and lock')(error);
  });
  if (status === undefined) return { facts: { agent: { ...agent, refusal } }, gaps, reported: [] };
  const [list, license, services, reconcilers, drift, state] = await Promise.all([
    connectedSites(client).catch(gap('sites')),
    ask('license', '/v1/license'),
    briefServices(client).catch(gap('services')),
    ask('reconcilers', '/v1/reconcilers'),
    ask('drift', '/v1/drift'),
    client.get('/v1/status', { query: { details: true } }).catch(gap('the states of the sites and hubs')),
  ]);
  const atHubs = state?.services
    ?.filter(({ source_peer_id }) => source_peer_id === status.peer_id)
    .flatMap(({ id, name, verdict }) =>
      verdict.faults.flatMap((fault) => (fault.hub ? { id, name, fault } : [])),
    );
  const toSites = new Set(list?.sites.flatMap((site) => site.services.map(({ name }) => name)));
  const siteOf = gatewayFacts(list?.sites ?? []);
  const silentHubs = atHubs?.filter(({ fault }) => fault.cause === 'hub_silent');
  gaps.push(...new Set(silentHubs?.map(({ fault }) => `the hub ${fault.hub?.name}: ${fault.detail}`)));
  const self = textOf(status, 'peer_id');
  // One that is set aside waits for a node of the license, not for a handshake; the agent reports it.
  const remote = status.peers.filter(
    (row) => !row.is_local && !['left', 'removed', 'set_aside'].includes(show(row, 'membership')),
  );
  // The agent has found that these cannot be dialed, and another host may have their private address.
  const isDialed = ({ reached_by }: (typeof remote)[number]) =>
    reached_by !== 'held' && reached_by !== 'member';
  // A try takes the host's own routing to one address. That may be a dead line, of which the agent warns.
  const hasDeadPath = ({ state, paths = [] }: (typeof remote)[number]) =>
    state === 'active' && paths.some((path) => path.state === 'down' && !path.standby);
  // No traffic passes between unrelated peers, so their ports may be closed to each other.
  const wanted = remote.filter((row) => ports && isDialed(row) && !hasDeadPath(row) && !row.unrelated);
  const untried = new Set(
    wanted.filter(({ id, state }) => siteOf.has(id) && state !== 'active').slice(MAX_LOST_TRIED),
  );
  if (untried.size > 0) gaps.push(`the ports of ${untried.size} more gateways that do not respond`);
  const dialed = wanted.filter((row) => !untried.has(row));
  const outcomes =
    ports === undefined
      ? []
      : await tryPeers(
          context,
          dialed.map((row) => {
            // Traffic goes to the address; the endpoints may be older.
            const { dialed_at: at, inside_address: inside, address_hints: hints = [] } = row;
            const address =
              [...hints, inside].find((one) => one && splitAddress(one).host === at?.host) ??
              show(row, 'address');
            const base = `${schemeOf(row.endpoints)}://${address}`;
            return {
              address,
              base,
              ...(at && { ports: { carrier: at.tproxy_port, tunnel: at.tunnel_port } }),
            };
          }),
          ports,
        );
  const tried = remote.map((row) => outcomes[dialed.indexOf(row)]);
  const lock = status.lock;
  // A tunnel's port is open only while there is a tunnel: without a service that carries something between the two, a refusal means nothing.
  const served = new Set(
    (services ?? [])
      .filter((row) => row.route_count > 0)
      .map((row) => [row.source_peer_id, ...namedExits(row)])
      .filter((ends) => ends.includes(self ?? ''))
      .flat(),
  );
  const exits = new Set(
    (services ?? []).flatMap((row) => (row.source_peer_id === self ? namedExits(row) : [])),
  );
  const cutOff = new Set(
    (services ?? []).flatMap((row) =>
      row.source_peer_id === self &&
      row.verdict.faults.some(
        ({ cause, protocols, hub }) => cause === 'exit_down' && protocols !== 'non_tcp' && !hub,
      )
        ? namedExits(row)
        : [],
    ),
  );
  const peers = remote.map(
    (row, at): PeerFacts => ({
      id: show(row, 'id'),
      name: show(row, 'name'),
      site: siteOf.get(row.id),
      address: show(row, 'address'),
      scheme: schemeOf(row.endpoints),
      isBehindNat: isBehindNat(row),
      state: show(row, 'state'),
      reason: textOf(row, 'reason') ?? null,
      reasonCode: isPeerReasonCode(row.reason_code) ? row.reason_code : null,
      ...(typeof row.forked_at === 'number' ? { forkedAt: row.forked_at } : {}),
      isUnrelated: row.unrelated,
      isMissed: exits.has(row.id) && row.calls_back !== true,
      isCutOff: cutOff.has(row.id),
      closedPorts: row.closed_ports ?? [],
      fallbacks: row.fallbacks,
      lag: row.lag,
      heardBy: row.heard_by ?? null,
      reachedBy: row.reached_by ?? null,
      reachedThrough: row.reached_through ?? [],
      clockSkewMs:
        tried[at]?.clockSkewMs ?? (typeof row.clock_skew_ms === 'number' ? row.clock_skew_ms : null),
      ...(typeof row.changes_held_until === 'string' ? { changesHeldUntil: row.changes_held_until } : {}),
      ...triedOf(tried[at], served.has(show(row, 'id'))),
    }),
  );
  const version = textOf(status, 'version');
  const own = status.peers.find((row) => row.is_local);
  const address = own === undefined ? undefined : textOf(own, 'address');
  const facts: Partial<Facts> = {
    agent: {
      ...agent,
      ...(version === undefined ? {} : { version }),
      ...(address === undefined ? {} : { address }),
      cliVersion: context.version,
    },
    peers,
    ownRole: ownRoleOf([...remote, ...(own ? [own] : [])], status.peer_id),
    ...(atHubs && {
      hubFaults: atHubs
        .filter(({ fault }) => fault.cause !== 'hub_silent')
        .map(({ fault, ...service }) => ({
          ...{ ...service, fault },
          isOfFarSite: toSites.has(fault.hub?.service ?? '') && !fault.counted && fault.traffic !== 'direct',
        })),
    }),
    lock: lock
      ? { holder: show(lock, 'holder'), purpose: show(lock, 'purpose'), expiresAt: show(lock, 'expires_at') }
      : null,
    ...(license === undefined
      ? {}
      : {
          license: {
            licenseId: show(license, 'license_id'),
            state: show(license, 'state'),
            expiresAt: show(license, 'expires_at'),
            maxNodes: license.max_nodes,
            maxServices: license.max_services,
            nodes: license.nodes,
            services: license.services,
          },
        }),
    ...(services === undefined
      ? {}
      : {
          services: services.map((row) => ({
            id: show(row, 'id'),
            name: show(row, 'name'),
            fromHere: row.source_peer_id === self,
            isLocked: row.locked === true,
            avoidsStandby: row.use_standby === false,
            connectsSites: toSites.has(row.name),
            toHere: namedExits(row).some((exit) => exit === self),
            keepingExits: keepingExitsOf(row).filter(({ id }) => row.source_peer_id === self || id === self),
            bypassable: row.source_peer_id === self && row.on_failure !== 'reject',
            routes: row.route_count,
            requiresInterface: row.requires_interface,
            limitMbps: row.bandwidth_limit_mbps,
            failed: readStatus(row.status)
              .filter(({ state }) => state === 'failed')
              .map(({ reconciler, reason }) => ({ reconciler, reason: reason || 'no reason given' })),
            verdict: row.verdict,
          })),
        }),
    ...(reconcilers === undefined
      ? {}
      : {
          reconcilers: reconcilers.reconcilers.map((row) => ({
            name: show(row, 'name'),
            state: show(row, 'state'),
            error: textOf(row, 'last_error') ?? null,
            condition: textOf(row, 'condition') ?? null,
          })),
        }),
    ...(drift === undefined
      ? {}
      : {
          drift: drift.reconcilers.map((row) => ({
            reconciler: show(row, 'reconciler'),
            items: row.differences.map((one) => show(one, 'item')),
          })),
        }),
  };
  return {
    facts,
    gaps,
    reported: status.conditions.map(asFinding),
    roster: rosterOf(services ?? [], status.peers, list),
    sites: state?.sites,
    ofOthers: state?.members.flatMap(({ id, name, is_local, conditions = [] }) =>
      conditions
        .filter(({ code }) => !is_local && problemOf(code).fault === 'gateway')
        .map((row) => ofGateway(asFinding(row), id, name)),
    ),
  };
}

/** Without what a closed tunnel port would say where nothing has to be open. */
export const triedOf = (one: Tried | undefined, served: boolean): Pick<PeerFacts, 'tried'> =>
  one === undefined ? {} : { tried: served ? one.tried : { ...one.tried, tunnel: undefined } };

const asFinding = (row: ItemOf<ClusterStatus['conditions']>): Finding => ({
  code: show(row, 'code'),
  severity: row.severity,
  area: show(row, 'area') as Finding['area'],
  symptoms: [],
  about: row.about,
  text: show(row, 'text'),
  remedy: show(row, 'remedy'),
  steps: row.steps,
  ...(textOf(row, 'subject') === undefined ? {} : { subject: show(row, 'subject') }),
});

function ofGateway(found: Finding, id: string, name: string): Finding {
  const steps = fitToAsker(found.steps, { farHost: name });
  const about = { kind: 'peer', id, name } as const;
  return {
    ...found,
    subject: name,
    about,
    text: `on ${name}: ${found.text}`,
    steps,
    remedy: remedyText(steps),
  };
}
