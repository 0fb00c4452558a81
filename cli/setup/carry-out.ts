import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { type DataPorts, DEFAULT_PORTS } from '../../src/vocabulary/net/data-ports.ts';
import { schemeOf } from '../../src/vocabulary/net/endpoint.ts';
import { freeName } from '../../src/vocabulary/text/free-name.ts';
import type { Answer, Peer, Service } from '../answers.ts';
import type { Client } from '../client/client.ts';
import { bootstrapAgent, readLicenseFile } from '../commands/bootstrap.ts';
import { proveWritable } from '../config/config-file.ts';
import { saveOrPrint } from '../config/new-secret.ts';
import { Failure, Refusal, toFailure } from '../failure.ts';
import { show } from '../fields.ts';
import { findIssuer } from '../members/hint.ts';
import { untilJoined } from '../members/joining.ts';
import { routeNotes } from '../text/local-networks.ts';
import { overallStatus, readStatus } from '../text/service-status.ts';
import {
  type Joining,
  type Plan,
  type ServiceAnswer,
  type Standing,
  settingsOf,
  type Work,
} from './answers.ts';
import { startInBackground, untilTrue } from './background.ts';
import { installAgent, installFiles, RESTART_NOTE, systemctl, unitIsActive } from './install.ts';
import { provideLicense } from './license.ts';
import { destinationsOf } from './service-interview.ts';
import { UNIT_NAME } from './unit.ts';

const START_LIMIT_MS = 30_000;
const JOIN_LIMIT_MS = 30_000;
const APPLY_LIMIT_MS = 30_000;

/** Every step looks first whether it was done already, so that a second run only does what is left. */
export async function installHost(work: Work, plan: Plan): Promise<void> {
  const { context, settings, did } = work;
  const options = { root: '', settings: { ...settings, ...settingsOf(plan) } };
  const steps = work.unit
    ? installAgent({ ...options, manPage: await context.manPage() })
    : installFiles(options);
  const changed = steps.filter(({ done }) => done !== 'unchanged' && done !== 'left out');
  for (const { what, done } of steps) if (done === 'left out') did(`left out ${what}`);
  if (changed.length > 0) did(`wrote ${changed.map(({ what }) => what).join(', ')}`, 'detail');
  if (steps.some(({ done }) => done === 'updated') && (await unitIsActive()))
    context.terminal.note(RESTART_NOTE);
}

export async function answers(client: Client): Promise<boolean> {
  try {
    await client.get('/livez', { open: true });
    return true;
  } catch {
    return false;
  }
}

export async function startAgent(work: Work): Promise<void> {
  const { context, url, unit, did } = work;
  const client = await context.clientFor(url);
  if (await answers(client)) return;
  context.terminal.status('starting the agent ...');
  if (unit) {
    await systemctl('daemon-reload');
    await systemctl('enable', '--now', UNIT_NAME);
    await untilTrue('the agent does not start', START_LIMIT_MS, () => answers(client));
    did('enabled and started the unit arctic.service', 'detail');
  } else {
    (await import('../../src/identity/take-back.ts')).takeBack(work);
    const started = startInBackground(work.dataDir, work.env);
    await untilTrue('the agent does not start', START_LIMIT_MS, () => answers(client), started.ended);
    did(`started the agent in the background (process ${started.pid}, log ${started.log})`);
  }
  context.terminal.status('');
}

/** Bootstraps, or makes credentials anew where a bootstrap was cut short before they were saved. */
export async function makeMember(work: Work, plan: Plan): Promise<Client> {
  const { name } = plan;
  const { context, url, did } = work;
  let client = await context.clientFor(url);
  const { status, body } = await client.call('GET', '/v1/cluster/identity', { open: true, accept: [412] });
  if (status === 412) {
    const license = await readLicenseFile(context, provideLicense(work, plan));
    const { cluster } = await bootstrapAgent(context, { url, license, name, description: undefined });
    did(
      `bootstrapped this host as ${name}${plan.joining ? '' : `, first in cluster ${cluster.cluster_id}`}`,
      'detail',
    );
    return context.clientFor(url);
  }
  const identity = body;
  try {
    await client.get('/v1/license');
    return client;
  } catch (error) {
    if (toFailure(error).exit !== EXIT.authentication) throw error;
  }
  await recoverCredentials(work, client, identity, name);
  client = await context.clientFor(url);
  did('created new client credentials with the recovery token');
  return client;
}

export async function recoverCredentials(
  work: Pick<Work, 'context' | 'url' | 'configDir'>,
  client: Client,
  identity: Answer<'GET /v1/cluster/identity'>,
  name: string,
): Promise<void> {
  const path = join(work.configDir, 'recovery.token');
  const token = readFileSync(path, 'utf8').trim();
  const license = await client.get('/v1/license', { open: true, headers: { 'x-arctic-recovery': token } });
  await proveWritable(work.context.configPath);
  const made = await client.post('/v1/credentials', {
    open: true,
    body: { scopes: ['admin'] },
    headers: { 'x-arctic-recovery': token },
  });
  const clusterId = show(identity, 'cluster_id');
  const peerId = show(identity, 'peer_id');
  await saveOrPrint(work.context, made, () =>
    work.context.changeConfig((config) => ({
      ...config,
      current_cluster: clusterId,
      clusters: {
        ...config.clusters,
        [clusterId]: {
          cluster_id: clusterId,
          customer_id: show(license, 'customer_id'),
          client_id: show(made, 'client_id'),
          client_secret: show(made, 'client_secret'),
          peers: [{ peer_id: peerId, name, endpoints: [work.url] }],
          default_peer: peerId,
          name,
        },
      },
    })),
  );
}

const isMember = (row: Peer): boolean => row['state'] !== 'left' && row['state'] !== 'removed';

export async function peersOf(client: Client): Promise<readonly Peer[]> {
  return (await client.list('/v1/peers', 'peers')).filter(isMember);
}

/** With the site of this host, and the hub. */
export async function readSites(client: Client) {
  const { sites, layout } = await client.get('/v1/sites');
  const { peer_id } = await client.get('/v1/cluster/identity', { open: true });
  const own = sites.find(({ gateway_ids }) => gateway_ids.includes(peer_id));
  return { sites, layout, own, hub: sites.find(({ is_hub }) => is_hub) };
}

/** Joins through a member, unless this host knows it already. Gives the member's id. */
export async function joinCluster(work: Work, client: Client, { address, secret }: Joining): Promise<string> {
  const { context, did } = work;
  // A silent peer at that address may be the member's predecessor.
  const known = (await peersOf(client)).filter((row) => row.address === address);
  let member = await findIssuer(client, await peersOf(client), { address, secret }, did);
  member ??= known.find(({ state }) => state === 'active') ?? known.at(-1);
  const isNew = member === undefined;
  if (member === undefined) {
    member = await client
      .post('/v1/peers', { body: { address, invitation_secret: secret } })
      .catch((error: unknown) => {
        if (error instanceof Refusal && error.code === 'LICENSE_MISMATCH') throw error;
        const { exit, message, details } = toFailure(error);
        const again = "run 'arctic setup' to try again, or add --join with a new invitation";
        throw new Failure(exit, `${message}; ${again}.`, details);
      });
  }
  await untilJoined(context, client);
  if (isNew) did(`joined the cluster of ${member.name} (${address})`);
  const { id } = member;
  context.terminal.status('waiting for the cluster ...');
  await untilTrue('the joined peer did not become active', JOIN_LIMIT_MS, async () =>
    (await peersOf(client)).some((row) => row.id === id && row.state === 'active'),
  );
  context.terminal.status('');
  return id;
}

/** An agent that was running or bootstrapped before has recorded another address, or other ports. */
export async function announceAddress({ did }: Work, client: Client, plan: Plan): Promise<void> {
  const { address, tproxyPort, tunnelPort } = plan;
  if (!(address ?? tproxyPort ?? tunnelPort)) return;
  const self = (await peersOf(client)).find(({ is_local }) => is_local);
  if (self === undefined) return;
  const path = `/v1/peers/${self.id}` as const;
  if (address && self.address !== address) {
    const endpoints = [...new Set([`${schemeOf(self.endpoints)}://${address}`, ...self.endpoints])];
    await client.put(path, { body: { address, endpoints: endpoints.slice(0, 16) } });
    did(`changed the address of this peer to ${address}`);
  }
  const isNew = (port: number | undefined, field: keyof DataPorts) =>
    port !== undefined && port !== (self[field] ?? DEFAULT_PORTS[field]);
  if (isNew(tproxyPort, 'tproxy_port') || isNew(tunnelPort, 'tunnel_port')) {
    await client.put(path, { body: { tproxy_port: tproxyPort, tunnel_port: tunnelPort } });
    did('changed the public ports of this peer');
  }
}

export async function closeCluster({ did }: Work, client: Client): Promise<void> {
  if ((await client.get('/v1/cluster/admission')).invitation_required) return;
  await client.put('/v1/cluster/admission', { body: { invitation_required: true } });
  did('closed the cluster: no other cluster can add this host');
}

/** Hosts made from one image have one name, and people and files tell peers apart by theirs. */
export async function nameApart(work: Work, client: Client): Promise<void> {
  const peers = await peersOf(client);
  const self = peers.find((row) => row['is_local'] === true);
  // The member that admits a limited host has chosen a free name.
  if (self === undefined || self.role === 'limited') return;
  const name = show(self, 'name');
  const free = freeName(
    name,
    // Another one at its own address is what this host was before it was set up anew.
    peers.filter((row) => row['address'] !== self['address']).map((row) => show(row, 'name')),
  );
  if (free === name) return;
  await client.put(`/v1/peers/${show(self, 'id')}`, { body: { name: free } });
  work.did(`named this peer ${free}, because the cluster already has a peer named ${name}`);
}

/** What a running agent says of its own place; undefined before its bootstrap. */
export async function standingOf(client: Client): Promise<Standing | undefined> {
  const { status } = await client.call('GET', '/v1/cluster/identity', { open: true, accept: [412] });
  if (status === 412) return undefined;
  const peers = await peersOf(client).catch(() => undefined);
  const self = peers?.find((row) => row['is_local'] === true);
  const standing = { name: self?.name, address: self?.address, others: peers && peers.length - 1 };
  if (self === undefined) return standing;
  // A part of the log may have the other sites, but not yet the networks that this host was granted.
  if ((await client.get('/v1/cluster/status')).joining_through) return standing;
  const { own, hub, layout, sites: all } = await readSites(client);
  const taken = all.flatMap(({ name, networks }) => networks.map((cidr) => ({ cidr, owner: name })));
  const sites =
    hub && layout
      ? { hub: hub.name, hub_networks: hub.networks, branches_reach: layout.branches_reach, taken }
      : undefined;
  return {
    ...standing,
    site: own,
    terms: { reach: self.reach, client_networks: self.client_networks ?? [], sites },
  };
}

/** The same of an agent that does not run, by its log. */
export async function standingInLog(dataDir: string): Promise<Standing | undefined> {
  const path = join(dataDir, 'arctic.db');
  if (!existsSync(path)) return undefined;
  const [{ openLogReader }, { replay }] = await Promise.all([
    import('../../events/log/log.ts'),
    import('../../projections/history/replay.ts'),
  ]);
  const log = openLogReader({ path });
  try {
    const { peers = [] } = (await replay(log, log.origin, undefined, 'peers')).state;
    const members = peers.filter(({ membership }) => membership === 'member');
    const self = members.find(({ id }) => id === log.origin);
    if (self === undefined) return undefined;
    const { name, address, reach, client_networks = [], site_id } = self;
    const { cluster } = site_id ? (await replay(log, log.origin, undefined, 'cluster')).state : {};
    const site = cluster?.sites?.find(({ id }) => id === site_id);
    return { name, address, others: members.length - 1, site, terms: { reach, client_networks } };
  } finally {
    log.close();
  }
}

async function serviceNamed(client: Client, name: string): Promise<Service | undefined> {
  return (await client.list('/v1/services', 'services')).find((row) => row['name'] === name);
}

/** Makes the service and its route, each unless it is there. */
export async function makeService(work: Work, client: Client, service: ServiceAnswer): Promise<Service> {
  const { context, did } = work;
  const { name, target, targetName, destSite } = service;
  let row = await serviceNamed(client, name);
  if (row === undefined) {
    row = await client.post('/v1/services', {
      body: {
        name,
        target_peer_id: target,
        on_failure: service.onFailure,
        transport_type: service.transport,
        keep_source: service.keepSource,
      },
    });
    did(`created service ${name} to ${targetName}`);
  }
  const { id } = row;
  const routed = destinationsOf(row);
  const networks = service.destination.split(',').filter((cidr) => !routed.includes(cidr));
  if (networks.length > 0) {
    const ends = destSite ? [{ dest_site: destSite }] : networks.map((dest_cidr) => ({ dest_cidr }));
    const body = { routes: ends.map((end) => ({ priority: 100, ...end })) };
    const { route_ids } = await client.post(`/v1/services/${id}/routes`, { body });
    did(`routed ${networks.join(', ')} into ${service.existed ? `the existing service ${name}` : 'it'}`);
    // The plan has already left out the site's networks that this host uses itself.
    for (const note of destSite ? [] : await routeNotes(client, id, route_ids)) context.terminal.note(note);
  }
  return row;
}

/** Waits until both ends have applied the service. */
export async function untilApplied(
  { context }: Work,
  client: Client,
  id: string,
  { name, target }: Pick<ServiceAnswer, 'name' | 'target'>,
): Promise<void> {
  context.terminal.status('waiting for the kernel ...');
  const state = async (forwarded?: string): Promise<string> => {
    const headers = forwarded === undefined ? {} : { 'x-arctic-peer': forwarded };
    const now = await client.get(`/v1/services/${id}`, { headers });
    // The tunnel carries everything but TCP; a connection does not wait for it.
    return overallStatus(readStatus(now['status']).filter(({ reconciler }) => reconciler !== 'iptun'));
  };
  await untilTrue(`service ${name} is not applied`, APPLY_LIMIT_MS, async () => {
    if ((await state()) !== 'applied') return false;
    return (await state(target).catch((error: unknown) => fatal(error))) === 'applied';
  });
  context.terminal.status('');
}

/** The other peer may not know the service yet: that is waited for. A limited host may not ask a limited exit. */
function fatal(error: unknown): string {
  if (error instanceof Refusal && error.status === 403) return 'applied';
  if (error instanceof Failure && 'status' in error && error.status === 404) return 'pending';
  throw error;
}
