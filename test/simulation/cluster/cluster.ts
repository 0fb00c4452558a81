/** Sets the simulated hosts up with the wizard's requests, and gives them to the steps and rules of test/cluster. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parse } from 'yaml';
import { createLicenseRoot, issueLicense } from '../../../src/identity/license.ts';
import { formatPublicRoot } from '../../../src/identity/trust-roots.ts';
import { systemRandom } from '../../../src/vocabulary/clock.ts';
import { createIds } from '../../../src/vocabulary/ids.ts';
import type { Cluster, Plan, Site } from '../../cluster/contract.ts';
import { networksOf, realAt, routesOf } from '../../cluster/plan.ts';
import { withPlannedNames } from '../../cluster/renames.ts';
import { call as callOnce } from '../../cluster/world.ts';
import { actsOf } from './acts.ts';
import type { Host } from './host.ts';
import { arctic, connectOperators, send, urlOf } from './operator.ts';
import { inVirtualTime, replace } from './time.ts';
import { skipHandshakes } from './tls.ts';
import { World } from './world.ts';

const PATIENCE_MS = 240_000;

type Role = 'limited' | 'full';

function joinBody(invitation: string) {
  const [invitation_secret, address] = invitation.split('@');
  return { address, invitation_secret };
}

async function found(world: World, plan: Plan, directory: string, role: Role): Promise<Cluster> {
  const { random, time } = world;
  const clock = time.clock();
  const root = createLicenseRoot(random);
  const terms = { customerId: 'cust_lab', maxNodes: 100, maxServices: 1_000, features: [] };
  const license = issueLicense(
    root,
    { ...terms, expiresAt: clock.now() + 365 * 86_400_000 },
    { clock, ids: createIds({ clock, random }) },
  );
  const licenseFile = join(directory, 'license.json');
  writeFileSync(licenseFile, JSON.stringify(license));
  const [peers, ids, tokens]: Record<string, string>[] = [{}, {}, {}];
  const siteOfPeer = new Map<string, Site>();

  async function signIn(host: Host): Promise<void> {
    const config = parse(readFileSync(join(host.directory, 'arctic/config.yaml'), 'utf8'));
    const { client_id, client_secret } = config.clusters[config.current_cluster];
    const form = new URLSearchParams({ grant_type: 'client_credentials', client_id, client_secret });
    tokens[host.site] = JSON.parse((await send(host, 'POST', '/v1/oauth/token', {}, form)).text).access_token;
  }

  const request: Cluster['request'] = async (site, method, path, { body, to = site } = {}) => {
    const host = world.host(site);
    if (body instanceof URLSearchParams) return send(host, method, path, {}, body);
    const forwarded = to === site ? {} : { 'x-arctic-peer': peers[to] };
    const ask = () =>
      send(host, method, path, { authorization: `Bearer ${tokens[site]}`, ...forwarded }, body);
    const answer = await ask();
    // Tokens expire within a life of days.
    return answer.status === 401 ? signIn(host).then(ask) : answer;
  };

  /** A new member takes no change before it has compared its log with the others'. */
  async function call(site: Site, method: string, path: string, body?: object) {
    for (const deadline = time.now + PATIENCE_MS; ; await world.sleep(250)) {
      const { status, text } = await request(site, method, path, { body }).catch((error) => ({
        status: 503,
        text: String(error),
      }));
      if (status < 300) return JSON.parse(text);
      if (status !== 503 || time.now > deadline)
        throw new Error(`${method} ${path} on ${site}: ${status} ${text}`);
    }
  }

  async function bootstrap(site: Site): Promise<void> {
    const host = world.host(site);
    const roots = join(host.env['CONFIG_DIR'], 'trust-roots');
    rmSync(join(host.directory, 'arctic'), { recursive: true, force: true });
    mkdirSync(roots, { recursive: true, mode: 0o700 });
    writeFileSync(join(roots, 'root.pub'), formatPublicRoot(root.publicKey), { mode: 0o644 });
    await host.start();
    const argv = ['bootstrap', '--url', urlOf(host), '--license-file', licenseFile, '--name', site, '--json'];
    const { code, stdout, stderr } = await arctic(host, argv);
    if (code !== 0) throw new Error(`the bootstrap of ${site} failed: ${stderr}`);
    host.peerId = peers[site] = JSON.parse(stdout).peer_id;
    siteOfPeer.set(host.peerId, site);
    await signIn(host);
  }

  async function setUp(site: Site, invitation?: string): Promise<void> {
    await bootstrap(site);
    if (invitation === undefined)
      await call(site, 'PUT', '/v1/cluster/admission', { invitation_required: true });
    else await call(site, 'POST', '/v1/peers', joinBody(invitation));
    await declareUplinks(site);
  }

  /** Like setup, it skips a handshake that has succeeded before, and waits for the log. Any failed request ends it. */
  async function joinOnce(site: Site, invitation: string, ended?: AbortSignal): Promise<void> {
    const status = () => callOnce({ request }, site, 'GET', '/v1/cluster/status');
    if ((await status()).peers.length === 1)
      await callOnce({ request }, site, 'POST', '/v1/peers', joinBody(invitation));
    const deadline = time.now + PATIENCE_MS;
    for (ended?.throwIfAborted(); (await status()).joining_through; await world.sleep(500))
      if (time.now > deadline) throw new Error(`the log does not arrive at ${site}`);
    await declareUplinks(site);
  }

  async function declareUplinks(site: Site): Promise<void> {
    const host = world.host(site);
    if (host.wires.length === 1) return;
    const devices = (isStandby: boolean) =>
      host.wires.filter(({ line }) => plan.standby.includes(line) === isStandby).map(({ device }) => device);
    await call(site, 'PUT', `/v1/peers/${host.peerId}`, {
      uplinks: devices(false),
      standby_uplinks: devices(true),
    });
  }

  const branches = plan.sites.filter((one) => one !== 'hq');

  async function connectSites(): Promise<void> {
    await call('hq', 'POST', '/v1/sites', { networks: networksOf(plan, 'hq') });
    await call('hq', 'POST', '/v1/sites/connect', {});
    for (const site of branches) {
      const isSpare = plan.spares?.includes(site);
      await setUp(site, (await call('hq', 'POST', '/v1/invitations', isSpare ? { role: 'full' } : {})).token);
      if (isSpare) continue;
      const networks = networksOf(plan, site).map((seen) =>
        [...new Set([realAt(plan, site, seen), seen])].join('='),
      );
      const { services } = await call(site, 'POST', '/v1/sites/join', { networks });
      for (const { id, name } of services) ids[name] = id;
    }
    if (plan.layout === undefined) return;
    const { standby, link } = plan.layout;
    await call('hq', 'PUT', `/v1/peers/${peers[standby]}`, { role: 'full' });
    await call('hq', 'POST', '/v1/sites/connect', { standby_hub: standby });
    await call('hq', 'POST', '/v1/sites/link', { sites: link });
    for (const { id, name } of (await call('hq', 'GET', '/v1/services')).services) ids[name] = id;
  }

  async function createServices(): Promise<void> {
    const reach = Object.values(plan.lan).flatMap((lan) => [`10.91.${lan}.0/24`, `fd91:${lan}::/64`]);
    const invitation = role === 'limited' ? { role, reach } : { role };
    for (const site of branches)
      await setUp(site, (await call('hq', 'POST', '/v1/invitations', invitation)).token);
    for (const workload of plan.workloads)
      for (const { name, entry, exits, policy } of workload.services) {
        const [target_peer_id, ...fallback_peer_ids] = exits.map((exit) => peers[exit]);
        const ends = { source_peer_id: peers[entry], target_peer_id, fallback_peer_ids };
        ids[name] = (
          await call('hq', 'POST', '/v1/services', {
            name,
            ...ends,
            on_failure: policy,
            transport_type: 'auto',
          })
        ).id;
        await call('hq', 'POST', `/v1/services/${ids[name]}/routes`, { routes: routesOf(workload) });
      }
  }

  for (const host of world.hosts) await host.boot();
  await setUp('hq');
  await (plan.vlans ? connectSites() : createServices());
  world.traffic.start(plan.workloads);

  return {
    plan,
    ids,
    formerIds: {},
    peers,
    siteOfPeer,
    laptop: await call('hq', 'POST', '/v1/credentials', { name: 'laptop' }),
    acts: { ...actsOf(world, setUp), bootstrap, join: joinOnce },
    now: world.now,
    sleep: world.sleep,
    async request(site, method, path, options) {
      const answer = await request(site, method, path, options);
      return options?.isVerbatim ? answer : { ...answer, text: withPlannedNames(answer.text) };
    },
    async arctic(site, ...argv) {
      const result = await arctic(world.host(site), argv);
      return { ...result, stdout: withPlannedNames(result.stdout) };
    },
    witnessed: world.traffic.witnessed,
  };
}

/** Everything in the job follows from the plan and the seed. `role`: of every site but the head office. */
export async function withSimulatedCluster<T>(
  plan: Plan,
  seed: number,
  job: (cluster: Cluster, world: World) => Promise<T>,
  role: Role = 'limited',
): Promise<T> {
  const directory = mkdtempSync(join(tmpdir(), 'arctic-cluster-'));
  const world = new World(plan, seed, directory);
  // The command line takes the system's.
  const ends = [
    connectOperators(world),
    skipHandshakes(),
    replace([systemRandom, 'bytes', world.random.bytes]),
  ];
  try {
    return await inVirtualTime(world.time, () =>
      found(world, plan, directory, role)
        .then((cluster) => job(cluster, world))
        .finally(() => Promise.allSettled(world.hosts.map((host) => host.kill()))),
    );
  } finally {
    for (const end of ends) end();
    rmSync(directory, { recursive: true, force: true });
  }
}
