import { chmodSync, copyFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import type { Random } from '../../events/clock.ts';
import { EXIT } from '../../events/errors.ts';
import { createIds } from '../../events/ids.ts';
import { createLicenseRoot, formatRootKey, issueLicense, parseRootKey } from '../../src/identity/license.ts';
import { writePrivateFile } from '../../src/identity/private-file.ts';
import { formatPublicRoot } from '../../src/identity/trust-roots.ts';
import { parseMember } from '../address.ts';
import type { Answer, Peer, Service } from '../answers.ts';
import type { Client } from '../client.ts';
import { bootstrapAgent, readLicenseFile } from '../commands/bootstrap.ts';
import { proveWritable } from '../config-file.ts';
import type { Context } from '../context.ts';
import { Failure, toFailure } from '../failure.ts';
import { isRow, show, textOf } from '../fields.ts';
import { rememberPeers } from '../known-peers.ts';
import { routeNotes } from '../local-networks.ts';
import { saveOrPrint } from '../new-secret.ts';
import { overallStatus, readStatus } from '../service-status.ts';
import {
  type Answers,
  issuedLicense,
  type LicenseAnswer,
  type ServiceAnswer,
  type Standing,
  settingsOf,
  unrouted,
} from './answers.ts';
import { startInBackground, untilTrue } from './background.ts';
import { selfSign, tlsFiles } from './certificate.ts';
import { installAgent, installFiles, RESTART_NOTE, systemctl, unitIsActive } from './install.ts';
import { UNIT_NAME } from './unit.ts';

const YEAR_MS = 365 * 86_400_000;
const START_LIMIT_MS = 30_000;
const JOIN_LIMIT_MS = 30_000;
const APPLY_LIMIT_MS = 30_000;

export interface Work {
  readonly context: Context;
  readonly random: Random;
  readonly url: string;
  readonly configDir: string;
  readonly dataDir: string;
  /** What the agent is to be started with. */
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Settings to write into arctic.env. */
  readonly settings: Readonly<Record<string, string>>;
  readonly unit: boolean;
  /** Tells what was done, for the summary and for whoever watches. */
  readonly did: (text: string) => void;
}

/** Every step looks first whether it was done already, so that a second run only does what is left. */
export async function installHost(work: Work, answers: Answers): Promise<void> {
  const { context, settings, did } = work;
  if (answers.tls === 'self-signed') {
    const files = tlsFiles(answers.tls, work.configDir);
    if (selfSign(files, parseMember(work.env['ADVERTISE_ADDRESS'] ?? '')?.host))
      did(
        `made the certificate ${files.cert}; a CLI on another host trusts a copy of it with NODE_EXTRA_CA_CERTS=FILE`,
      );
  }
  const options = { root: '', settings: { ...settings, ...settingsOf(answers, work.configDir) } };
  const steps = work.unit
    ? installAgent({ ...options, manPage: await context.manPage() })
    : installFiles(options);
  const changed = steps.filter(({ done }) => done !== 'unchanged');
  if (changed.length > 0) did(`wrote ${changed.map(({ what }) => what).join(', ')}`);
  if (steps.some(({ done }) => done === 'updated') && (await unitIsActive()))
    context.terminal.note(RESTART_NOTE);
  const { license } = answers;
  if (license?.kind === 'issue') issue(work, license);
  else if (license?.rootFile !== undefined) trustRoot(work, license.rootFile);
}

function trustRoot(work: Work, from: string): void {
  const directory = join(work.configDir, 'trust-roots');
  const to = join(directory, basename(from));
  if (existsSync(to) && readFileSync(to, 'utf8') === readFileSync(from, 'utf8')) return;
  mkdirSync(directory, { recursive: true, mode: 0o755 });
  const free = existsSync(to) ? join(directory, `root-${Date.now()}.pub`) : to;
  copyFileSync(from, free);
  chmodSync(free, 0o644);
  work.did(`trusts licenses signed by ${from} (${free})`);
}

function issue(work: Work, { customer, directory }: Extract<LicenseAnswer, { kind: 'issue' }>): void {
  const { context, did } = work;
  const keyPath = join(directory, 'root.key');
  const publicPath = join(directory, 'root.pub');
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  if (!existsSync(keyPath)) {
    writePrivateFile(keyPath, formatRootKey(createLicenseRoot(work.random)), { replace: false });
    did(`made the license root ${keyPath}; keep it secret, and a copy of it offline`);
  }
  const root = parseRootKey(readFileSync(keyPath, 'utf8'), keyPath);
  if (!existsSync(publicPath)) writeFileSync(publicPath, formatPublicRoot(root.publicKey), { mode: 0o644 });
  trustRoot(work, publicPath);
  const path = issuedLicense(work.configDir);
  if (existsSync(path) && customerOf(path) === customer) return;
  const license = issueLicense(
    root,
    {
      customerId: customer,
      maxNodes: 10,
      maxServices: 100,
      features: [],
      expiresAt: context.clock.now() + YEAR_MS,
    },
    { clock: context.clock, ids: createIds({ clock: context.clock, random: work.random }) },
  );
  writePrivateFile(path, `${JSON.stringify(license, null, 2)}\n`, { replace: true });
  did(`issued license ${license.license_id} for ${customer} (${path})`);
}

function customerOf(path: string): string | undefined {
  try {
    const found: unknown = JSON.parse(readFileSync(path, 'utf8'));
    return isRow(found) ? textOf(found, 'customer_id') : undefined;
  } catch {
    return undefined;
  }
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
    did('enabled and started the unit arctic.service');
  } else {
    const started = startInBackground(work.dataDir, work.env);
    await untilTrue('the agent does not start', START_LIMIT_MS, () => answers(client), started.ended);
    did(`started the agent in the background (process ${started.pid}, log ${started.log})`);
  }
  context.terminal.status('');
}

/** Bootstraps, or makes credentials anew where a bootstrap was cut short before they were saved. */
export async function makeMember(work: Work, name: string, licensePath: string | undefined): Promise<Client> {
  const { context, url, did } = work;
  let client = await context.clientFor(url);
  const { status, body } = await client.call('GET', '/v1/cluster/identity', { open: true, accept: [412] });
  if (status === 412) {
    if (licensePath === undefined) throw new TypeError('setup has no license');
    const license = await readLicenseFile(context, licensePath);
    const { cluster } = await bootstrapAgent(context, { url, license, name, description: undefined });
    did(`bootstrapped this host as ${name}, first in cluster ${cluster.cluster_id}`);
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
  did('made new client credentials with the recovery token');
  return client;
}

async function recoverCredentials(
  work: Work,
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

/** Joins through a member, unless this host knows it already. */
export async function joinCluster(
  work: Work,
  client: Client,
  address: string,
  invitation: string | undefined,
): Promise<void> {
  const { context, did } = work;
  const known = (await peersOf(client)).find((row) => row['address'] === address);
  if (known === undefined) {
    const added = await client
      .post('/v1/peers', { body: { address, invitation_secret: invitation } })
      .catch((error: unknown) => {
        const { exit, message, details } = toFailure(error);
        const again = "'arctic setup' tries again, and --join takes another address or an invitation";
        throw new Failure(exit, `${message}; ${again}.`, details);
      });
    const row = added;
    did(`joined the cluster of ${show(row, 'name')} (${address})`);
  }
  context.terminal.status('waiting for the cluster ...');
  await untilTrue('the joined peer did not become active', JOIN_LIMIT_MS, async () =>
    (await peersOf(client)).some((row) => row['address'] === address && row['state'] === 'active'),
  );
  context.terminal.status('');
  await nameApart(work, client);
  await rememberPeers(context, client, await client.list('/v1/peers', 'peers'));
}

export async function closeCluster({ did }: Work, client: Client): Promise<void> {
  if ((await client.get('/v1/cluster/admission')).invitation_required) return;
  await client.put('/v1/cluster/admission', { body: { invitation_required: true } });
  did('closed the cluster: new hosts need an invitation');
}

/** Hosts made from one image have one name, and people and files tell peers apart by theirs. */
async function nameApart(work: Work, client: Client): Promise<void> {
  const peers = await peersOf(client);
  const self = peers.find((row) => row['is_local'] === true);
  if (self === undefined) return;
  const name = show(self, 'name');
  const free = freeName(
    name,
    // Another one at its own address is what this host was before it was set up anew.
    peers.filter((row) => row['address'] !== self['address']).map((row) => show(row, 'name')),
  );
  if (free === name) return;
  await client.put(`/v1/peers/${show(self, 'id')}`, { body: { name: free } });
  work.did(`called this peer ${free}, because the cluster has another ${name}`);
}

/** The name, or the first that goes on from it and is not taken. */
export function freeName(name: string, taken: readonly string[]): string {
  let free = name;
  for (let number = 2; taken.includes(free); number += 1) free = `${name.slice(0, 58)}-${number}`;
  return free;
}

/** What a running agent says of its own place; undefined before its bootstrap. */
export async function standingOf(client: Client): Promise<Standing | undefined> {
  const { status } = await client.call('GET', '/v1/cluster/identity', { open: true, accept: [412] });
  if (status === 412) return undefined;
  const peers = await peersOf(client).catch(() => undefined);
  const self = peers?.find((row) => row['is_local'] === true);
  return { name: self && show(self, 'name'), others: peers && peers.length - 1 };
}

/** The same of an agent that does not run, by its log. */
export async function standingInLog(dataDir: string): Promise<Standing | undefined> {
  const path = join(dataDir, 'arctic.db');
  if (!existsSync(path)) return undefined;
  const [{ openLogReader }, { replay }] = await Promise.all([
    import('../../events/log/log.ts'),
    import('../../projections/replay.ts'),
  ]);
  const log = openLogReader({ path });
  try {
    const { peers = [] } = (await replay(log, log.origin, undefined, 'peers')).state;
    const members = peers.filter(({ membership }) => membership === 'member');
    const self = members.find(({ id }) => id === log.origin);
    return self && { name: self.name, others: members.length - 1 };
  } finally {
    log.close();
  }
}

async function serviceNamed(client: Client, name: string): Promise<Service | undefined> {
  return (await client.list('/v1/services', 'services')).find((row) => row['name'] === name);
}

/** Makes the service and its route, each unless it is there, and waits until the host has applied them. */
export async function makeService(work: Work, client: Client, service: ServiceAnswer): Promise<Service> {
  const { context, did } = work;
  const { name, target, targetName } = service;
  let row = await serviceNamed(client, name);
  if (row === undefined) {
    row = await client.post('/v1/services', {
      body: { name, target_peer_id: target, on_failure: service.onFailure },
    });
    did(`made service ${name} to ${targetName}`);
  }
  const id = show(row, 'id');
  const networks = unrouted(service, row['routes']);
  if (networks.length > 0) {
    const body = { routes: networks.map((dest_cidr) => ({ priority: 100, dest_cidr })) };
    const { route_ids } = await client.post(`/v1/services/${id}/routes`, { body });
    did(`routed ${networks.join(', ')} into ${service.existed ? `the existing service ${name}` : 'it'}`);
    for (const note of await routeNotes(client, id, route_ids)) context.terminal.note(note);
  }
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
  return await client.get(`/v1/services/${id}`);
}

/** The other peer may not know the service yet: that is waited for. */
function fatal(error: unknown): string {
  if (error instanceof Failure && 'status' in error && error.status === 404) return 'pending';
  throw error;
}
