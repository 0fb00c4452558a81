/** Two sites with a `reject` service between them, steady traffic, and a capture of the line. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import { arcticCommand, operatorEnvironment } from '../../../ops/lab/agent.ts';
import { CLIENT_NETWORK, type LabProcess, ROOT, SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import { type ClusterOptions, callerOf, createCluster, eventually, type Member } from '../scenes/cluster.ts';
import { createUplinkCluster, TWO_WIRES } from '../scenes/uplinks.ts';
import { clusterOn, type Topology } from '../topologies/table.ts';
import { ROUTING } from './routing.ts';

export const TRAFFIC = join(ROOT, 'test/e2e/leaks/traffic.py');
const FAMILIES = ['ipv4', 'ipv6'] as const;
export const ROUTES = {
  destination: FAMILIES.map((family) => ({ dest_cidr: SERVER_NETWORK[family] })),
  pair: FAMILIES.map((family) => ({
    source_cidr: CLIENT_NETWORK[family],
    dest_cidr: SERVER_NETWORK[family],
  })),
  default: [{ dest_cidr: '0.0.0.0/0' }, { dest_cidr: '::/0' }],
  source: FAMILIES.map((family) => ({ source_cidr: CLIENT_NETWORK[family] })),
};
const ADDRESSES = {
  client: ['10.91.1.2', 'fd91:1::2'],
  entry: ['10.91.1.1', 'fd91:1::1'],
  exit: ['10.91.3.1', 'fd91:3::1'],
  server: ['10.91.3.2', 'fd91:3::2'],
};
export type Host = keyof typeof ADDRESSES;
export type Gateway = 'entry' | 'exit';
export const SENDERS = ['client', 'entry'] as const;
export const SERVERS = ['server', 'exit'] as const;
/** The address or prefix that other sites use if its network is mapped. */
export const seenAs = (real: string): string => real.replace('10.91.', '10.201.').replace('fd91:', 'fdc9:');

export interface Shape {
  readonly routes: keyof typeof ROUTES;
  readonly transparent: boolean;
  readonly keepsSource?: boolean;
  readonly owner: boolean;
  /** The form of the exit's default route, in a pair. */
  readonly routing?: keyof typeof ROUTING;
  /** `on_failure` of a service in the other direction. */
  readonly back: 'direct' | 'reject' | undefined;
  /** A third agent has a `reject` service for the same routes. */
  readonly hub: boolean;
  /** The entry and the exit are sites with mapped networks. */
  readonly isMapped?: boolean;
}

/** With NAT of its own, a gateway keeps translating after its agent has died. */
const GATEWAY =
  'table inet gateway { chain out { type nat hook postrouting priority 100; oifname ppp0 masquerade; }; }';

const withUplinks =
  ({ lines }: Topology) =>
  (options: ClusterOptions) =>
    createUplinkCluster({
      ...options,
      uplinks: { entry: TWO_WIRES, exit: TWO_WIRES },
      lines: {
        ...lines,
        ...Object.fromEntries(Object.entries(lines).map(([site, line]) => [`${site}/wan1`, line])),
      },
    });

export type Site = Awaited<ReturnType<typeof createSite>>;

/** @param connect takes the place of the shape's services */
export async function createSite(
  t: Test,
  shape: Shape,
  release?: readonly string[],
  topology?: Topology,
  connect?: (members: readonly Member[]) => Promise<undefined>,
) {
  const program = release ?? arcticCommand();
  const env = { FIREWALL_OWNER: shape.owner ? '1' : '0', ...(topology && { ADVERTISE_ADDRESS: '' }) };
  const { lab, nat, issuer, member, members } = await (topology?.uplinks
    ? withUplinks(topology)
    : createCluster)({
    agents: ['entry', 'exit', ...(shape.hub ? ['hub'] : [])],
    ...(topology && clusterOn(topology)),
    env,
    programOf: async () => program,
  });
  t.teardown(() => lab.destroy());
  const agents = Object.fromEntries(members.map(({ agent }) => [agent.host.name, agent]));
  const sh = (host: string, script: string) => lab.exec(host, ['sh', '-ec', script]);
  const arctic = (host: Gateway, ...argv: string[]) =>
    lab.exec(host, [...program, ...argv], {
      env: {
        ...operatorEnvironment(lab.host(host)),
        DATA_DIR: agents[host].dataDir,
        CONFIG_DIR: agents[host].configDir,
      },
      check: false,
    });
  const backupOf = (host: Gateway) => join(lab.directory, `${host}.tgz`);
  // The pair's exit has no default route, which users' gateways have.
  const isPair = members.length === 2 && topology === undefined;
  const routing = ROUTING[shape.routing ?? 'plain'](['10.91.2.1', 'fd91:2::1'], ['10.91.3.2', 'fd91:3::2']);
  if (isPair) await sh('exit', routing.join(';'));
  for (const host of ['entry', 'exit'] as const) {
    await lab.exec(host, ['nft', GATEWAY]);
    const { code, stderr } = await arctic(host, 'backup', backupOf(host));
    if (code !== 0) throw new Error(stderr);
  }

  /** A host that has just started refuses changes for a moment. */
  const call = (host: number, ...request: Parameters<ReturnType<typeof callerOf>>) =>
    eventually(request.join(' '), () => callerOf(member(host))(...request), 60_000);
  async function addService(
    from: number,
    to: number,
    routes: readonly object[],
    settings = {},
    priority = 1,
  ) {
    const service = { target_peer_id: member(to).identity.peer_id, on_failure: 'reject', ...settings };
    const path = `/v1/services/${JSON.parse(await call(from, 'POST', '/v1/services', service)).id}`;
    await call(from, 'POST', `${path}/routes`, { routes: routes.map((one) => ({ priority, ...one })) });
    for (const host of [from, to]) await call(host, 'POST', '/v1/cluster/sync', {});
    return path;
  }
  async function addServices() {
    const isChained = topology?.lines['hub'] !== undefined;
    if (isChained) await addService(2, 1, ROUTES[shape.routes]);
    const service = await addService(0, isChained ? 2 : 1, ROUTES[shape.routes], {
      fully_transparent: shape.transparent,
      requires_interface: shape.transparent,
      ...(shape.keepsSource && { keep_source: true }),
    });
    if (shape.back) {
      // A service with `direct` may expose its own traffic, so it gets only the pairs of addresses that the first one protects.
      const isWide = shape.back === 'reject';
      const routes = FAMILIES.map((family) => ({
        dest_cidr: family === 'ipv4' ? '10.0.0.0/8' : 'fd00::/8',
        ...(isWide ? { include_local: true } : { source_cidr: SERVER_NETWORK[family] }),
      }));
      await addService(1, 0, routes, { on_failure: shape.back });
    }
    return { service, serviceOfHub: shape.hub ? await addService(2, 1, ROUTES[shape.routes]) : undefined };
  }
  const services = await (connect?.(members) ?? addServices());

  if (isPair && release === undefined)
    await eventually(
      'the exit has seen its default routes',
      () => sh('exit', 'nft list set inet arctic_guard inner_ipv6_64'),
      60_000,
    );

  const spawn = (host: string, ...argv: string[]) => lab.spawn(host, ['python3', '-S', TRAFFIC, ...argv]);
  const capture =
    members.length > 2 || topology
      ? spawn('core', 'capture', ...lab.host('core').interfaces.map(({ name }) => name))
      : spawn('entry', 'capture', 'wan0');
  let read = await eventually(
    'the capture runs',
    async () => capture.output() === 'ready\n' && 'ready\n'.length,
  );

  const shown = (host: Host) => (shape.isMapped ? ADDRESSES[host].map(seenAs) : ADDRESSES[host]);
  const destinations = SERVERS.flatMap(shown);
  const traffic = {} as Record<Host, LabProcess>;
  function startTraffic(host: Host): void {
    const isBound = host === 'client' || shape.routes === 'pair' || shape.routes === 'source';
    const sources = isBound ? ADDRESSES[host] : ['0.0.0.0', '::'];
    // After a flush, the server's answers to a masqueraded client reach the exit's own socket. A stream back would be the exit's
    // own traffic, which a wide route back rightly has the entry deliver, across the line.
    const others = host === 'exit' ? ADDRESSES.server.map((one) => `!${one}`) : [];
    traffic[host] =
      host === 'server' || host === 'exit'
        ? spawn(host, 'serve', ...(host === 'exit' ? shown(host) : ADDRESSES[host]), ...others)
        : spawn(host, 'ask', ...destinations.map((one, at) => `${sources[at % 2]},${one}`));
  }
  for (const host of [...SERVERS, ...SENDERS]) startTraffic(host);

  return {
    lab,
    nat,
    issuer,
    members,
    agents,
    ...services,
    traffic,
    shape,
    acrossTheLine: isPair ? 'exit' : 'core',
    sh,
    spawn,
    arctic,
    call,
    addService,
    backupOf,
    startTraffic,
    async startAgent(host: Gateway) {
      if (!agents[host].process.running)
        agents[host] = await lab.startAgent(host, {
          env: { ...env, ...topology?.settings?.[host] },
          program,
        });
    },
    /** The first readable flows on the line since the last call. */
    leaks(): string[] {
      if (!capture.running) throw new Error(`the capture ended: ${capture.output()}`);
      const text = capture.output().slice(read);
      read += text.length;
      return [...new Set(text.split('\n').filter(Boolean))].slice(0, 6);
    },
    /** Waits until both senders get answers from both servers, in TCP, UDP and ICMP of both families. */
    async flows(): Promise<void> {
      const from = SENDERS.map((host) => traffic[host].output().length);
      const wanted = destinations.flatMap((one) => ['tcp', 'udp', 'ping'].map((name) => `${name}>${one} `));
      const probe = async () => {
        await sleep(200);
        const silent = SENDERS.flatMap((host, at) => {
          const answered = traffic[host].output().slice(from[at]);
          return wanted.filter((one) => !answered.includes(one)).map((one) => `${host} ${one}`);
        });
        if (silent.length > 0) throw new Error(silent.join());
        return true;
      };
      await eventually('traffic flows', probe, 60_000);
    },
  };
}
