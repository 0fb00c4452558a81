/** client -- entry -- line -- exit -- server, and perhaps a hub on the line. The test chooses the sender of each packet (calls.py). */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Test } from 'tap';
import { ROOT } from '../../../ops/lab/lab.ts';
import type { UsageRow } from '../../../src/engines/contract.ts';
import { createKernel } from '../../../src/kernel/kernel.ts';
import { createFirewallReconciler } from '../../../src/reconcilers/firewall.ts';
import { MARK } from '../../../src/rules/state.ts';
import type { DesiredTunnels } from '../../../src/rules/tunnel/desired.ts';
import type { PeerId, ServiceId } from '../../../src/vocabulary/brand.ts';
import { routesOf } from '../../unit/projections/route-tables.ts';
import { joinByVeth, makeSpaces, type Netns } from '../netns.ts';
import { type EngineHost, startHost } from './lab.ts';

export type Gateway = 'entry' | 'hub' | 'exit';
export type End = 'client' | 'server';

export interface Shape {
  /** The host that masquerades the client's direct traffic. */
  readonly nat?: 'entry' | 'line' | undefined;
  readonly hub: boolean;
  /** The far site has a service to the client's site. */
  readonly twoWay: boolean;
}

/** The number of each gateway's network on the line. */
const NETWORKS = { entry: 2, exit: 4, hub: 5 } as const;
const peerOf = (host: Gateway) => `peer_${host}` as PeerId;

export interface EntryState {
  readonly bypassed?: boolean;
  readonly reject?: boolean;
}

function desiredOf(host: Gateway, { hub, twoWay }: Shape, state: EntryState): DesiredTunnels {
  const service = (from: Gateway, to: Gateway, site: number) => {
    const service_id = `svc_${from}` as ServiceId;
    const routes = routesOf(service_id, [`10.71.${site}.0/24`, `fd71:${site}::/64`]);
    return { service_id, from, to, routes, mark: MARK.service | NETWORKS[from] };
  };
  const all = [
    ...(hub ? [service('entry', 'hub', 3), service('hub', 'exit', 3)] : [service('entry', 'exit', 3)]),
    ...(twoWay ? [service('exit', 'entry', 1)] : []),
  ];
  const entering = all.filter(({ from }) => from === host);
  const leaving = all.filter(({ to }) => to === host);
  const { bypassed = false, reject = false } = host === 'entry' ? state : {};
  return {
    iptun: {
      peers: [...new Set([...entering.map(({ to }) => to), ...leaving.map(({ from }) => from)])].map(
        (peer) => ({
          peer_id: peerOf(peer),
          mark: MARK.tunnel | NETWORKS[peer],
          services: [...entering, ...leaving]
            .filter(({ from, to }) => from === peer || to === peer)
            .map(({ service_id }) => ({ service_id, bandwidth_limit_mbps: 0 })),
          ...(bypassed && { rests: true as const }),
        }),
      ),
    },
    firewall: {
      services: entering.map(({ service_id, mark }) => ({
        service_id,
        mark,
        interface_name: null,
        on_failure: reject ? 'reject' : 'direct',
      })),
      classes: entering[0]?.routes ?? [],
      transparent_exit: false,
    },
    tproxy: {
      entries: [],
      routes: new Map(leaving.map(({ from, routes }) => [peerOf(from), routes])),
      exits: leaving.map(({ service_id, mark, from }) => ({
        service_id,
        name: service_id,
        mark,
        peer_id: peerOf(from),
        transport_type: 'tcp',
        fully_transparent: false,
        bandwidth_limit_mbps: 0,
      })),
    },
  };
}

/** `near` is host 1 of the network, and `far` host 2. */
const wire = (network: number, near: Netns, nearName: string, far: Netns, farName: string) => {
  const addresses = (host: number) => [`10.71.${network}.${host}/24`, `fd71:${network}::${host}/64`];
  return joinByVeth(
    { netns: near, name: nearName, addresses: addresses(1) },
    { netns: far, name: farName, addresses: addresses(2) },
  );
};

export type CallsLab = Awaited<ReturnType<typeof makeCallsLab>>;

export async function makeCallsLab(t: Test, shape: Shape) {
  const [client, entry, line, hub, exit, server] = await makeSpaces(
    t,
    'client',
    'entry',
    'line',
    'hub',
    'exit',
    'server',
  );
  const spaces = { entry, hub, exit, line };
  const route = (netns: Netns, to: number | undefined, network: number, host: number) =>
    netns.exec(
      'sh',
      '-ec',
      `ip route add ${to ? `10.71.${to}.0/24` : 'default'} via 10.71.${network}.${host}
       ip -6 route add ${to ? `fd71:${to}::/64` : 'default'} via fd71:${network}::${host}
       cd /proc/sys/net; echo 1 >ipv4/ip_forward; echo 1 >ipv6/conf/all/forwarding`,
    );
  await wire(1, entry, 'lan0', client, 'uplink');
  await wire(3, exit, 'lan0', server, 'uplink');
  for (const host of ['entry', 'hub', 'exit'] as const) {
    await wire(NETWORKS[host], line, host, spaces[host], 'wan0');
    await route(spaces[host], undefined, NETWORKS[host], 1);
    // As on any host with a firewall, conntrack goes on without the agent.
    await spaces[host].exec(
      'nft',
      'table inet own { chain c { type filter hook forward priority 0; ct state new accept; }; }',
    );
  }
  await route(client, undefined, 1, 1);
  await route(server, undefined, 3, 1);
  await route(line, 1, NETWORKS.entry, 2);
  await route(line, 3, NETWORKS.exit, 2);
  if (shape.nat !== undefined)
    await spaces[shape.nat].exec(
      'nft',
      `table inet nat { chain c { type nat hook postrouting priority srcnat;
         ip saddr 10.71.1.2 masquerade; ip6 saddr fd71:1::2 masquerade; }; }`,
    );

  const gateways: readonly Gateway[] = shape.hub ? ['entry', 'hub', 'exit'] : ['entry', 'exit'];
  const endpoint = Object.fromEntries(gateways.map((host) => [peerOf(host), `10.71.${NETWORKS[host]}.2`]));
  const hosts = new Map<Gateway, EngineHost>();
  t.teardown(() => Promise.all(Array.from(hosts.values(), (host) => host.kill())));
  let state: EntryState = {};
  const reconcile = (host: Gateway) =>
    hosts
      .get(host)
      ?.call({ verb: 'reconcile', desired: desiredOf(host, shape, state), endpoint, firewallOwner: true });

  const kernel = createKernel({ netnsPath: entry.path });
  await kernel.start();
  t.teardown(() => kernel.stop());
  const guard = createFirewallReconciler(
    { listenPort: () => 1 },
    {
      kernel,
      desired: () => ({ ...desiredOf('entry', shape, state).firewall, guard_only: true }),
      serviceName: (id) => id,
      memory: new Map<string, string>(),
    },
  );

  const paths = [client, server, exit, line].map(({ path }) => path);
  const ends = spawn('python3', ['-S', join(ROOT, 'test/kernel/iptun/calls.py'), ...paths], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  t.teardown(() => ends.kill());
  const answers = createInterface(ends.stdout)[Symbol.asyncIterator]();
  async function tell(command: string): Promise<Record<'arrived' | 'readable', readonly string[]>> {
    ends.stdin.write(`${command}\n`);
    return JSON.parse((await answers.next()).value);
  }

  return {
    gateways,
    send: (end: End, kind: 'call' | 'poll' | 'tcp' = 'call', name = '') =>
      tell(`send ${end} ${kind} ${name}`),
    connect: (end: End) => tell(`connect ${end}`),
    answerPolls: () => tell('answer'),
    look: () => tell('look'),
    payload: async (host: Gateway) =>
      (await hosts.get(host)?.call({ verb: 'payload' })) as readonly UsageRow[],
    openers: (host: Gateway) => hosts.get(host)?.call({ verb: 'openers' }),
    ip: (host: Gateway, ...argv: string[]) => spaces[host].exec('ip', ...argv),
    conntrack: (host: Gateway, ...argv: string[]) => spaces[host].exec('conntrack', ...argv),
    setTimeouts: (host: Gateway, seconds: number) =>
      spaces[host].exec(
        'sh',
        '-ec',
        `cd /proc/sys/net/netfilter
         for one in udp_timeout udp_timeout_stream generic_timeout; do echo ${seconds} >nf_conntrack_$one; done`,
      ),

    async set(next: EntryState): Promise<void> {
      state = next;
      await guard.apply(await guard.plan(guard.desired(), await guard.observe()));
      await reconcile('entry');
    },

    async kill(host: Gateway): Promise<void> {
      await hosts.get(host)?.kill();
      hosts.delete(host);
    },

    async start(...names: readonly Gateway[]): Promise<void> {
      await Promise.all(names.map(async (host) => hosts.set(host, await startHost(spaces[host]))));
      await Promise.all(names.map(reconcile));
      for (const [at, near] of gateways.entries()) {
        const far = gateways[at + 1];
        if (far === undefined || !(names.includes(near) || names.includes(far))) continue;
        const secret = randomBytes(32).toString('hex');
        await hosts.get(near)?.call({ verb: 'session', peerId: peerOf(far), secret, side: 'initiator' });
        await hosts.get(far)?.call({ verb: 'session', peerId: peerOf(near), secret, side: 'responder' });
      }
    },
  };
}
