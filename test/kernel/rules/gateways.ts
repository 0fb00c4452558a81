/** Gateways in their usual configurations, made by the product's own decisions, and the tables that their reconcilers write. */

import { createProtectedNetworks } from '../../../src/agent/protected-networks.ts';
import { createDesired } from '../../../src/desired-state/desired.ts';
import { defaultRoutes, innerNetworks } from '../../../src/desired-state/inner-networks.ts';
import { observed } from '../../../src/desired-state/observed.ts';
import { createKernel } from '../../../src/kernel/kernel.ts';
import { createFirewallReconciler } from '../../../src/reconcilers/firewall.ts';
import { createIptunReconciler } from '../../../src/reconcilers/iptun.ts';
import { compileLines } from '../../../src/rules/lines.ts';
import { deviceName } from '../../../src/rules/shared/devices.ts';
import { MARK } from '../../../src/rules/state.ts';
import { exitsIpv6 } from '../../../src/rules/tunnel/desired.ts';
import { TESTING } from '../../../src/rules/tunnel/openers.ts';
import { TUNNEL_TABLE } from '../../../src/rules/tunnel/table.ts';
import { createOffices } from '../../unit/commands/offices.ts';
import { routingOf } from '../../unit/host/routing.ts';
import { makeSpaces } from '../netns.ts';

const [HERE, PARIS, ROME] = ['10.0.0.0/24', '10.1.0.0/24', '10.2.0.0/24'];
const STILL = { monotonic: () => 0, after: () => () => {} };
const PORTS = [
  { protocol: 'tcp', port: 8080 },
  { protocol: 'tcp', port: 61_000 },
  { protocol: 'udp', port: 61_000 },
  { protocol: 'udp', port: 51_840 },
];

const oneWay = (side: 'entry' | 'exit', on_failure: string) => (t) => {
  const host = createOffices(t, false);
  const [source_peer_id, target_peer_id] =
    side === 'entry' ? [host.hq, host.admit('paris')] : [host.admit('paris'), host.hq];
  host.change({
    kind: 'create_service',
    settings: { name: 'office', source_peer_id, target_peer_id, on_failure },
    routes: [{ priority: 1, dest_cidr: side === 'entry' ? PARIS : HERE }],
  });
  return host;
};

export const offices = (own: string[], branches: Record<string, string[]>) => (t) => {
  const host = createOffices(t);
  host.update('hq', { networks: own });
  for (const [name, networks] of Object.entries(branches)) host.branch(name, ...networks);
  return host;
};

/** It keeps the clients' addresses, and has a fallback exit. */
function firstExit(t) {
  const host = createOffices(t, false);
  const [source_peer_id, fallback] = ['paris', 'rome'].map((name) => host.admit(name));
  host.given({
    type: 'peer.client_networks_set',
    entity: source_peer_id,
    data: { client_networks: [PARIS] },
  });
  const ends = { source_peer_id, target_peer_id: host.hq, fallback_peer_ids: [fallback] };
  host.change({
    kind: 'create_service',
    settings: { name: 'office', on_failure: 'reject', keep_source: true, ...ends },
    routes: [{ priority: 1, dest_cidr: HERE }],
  });
  return host;
}

/** Adds access rules to the log of `configure`. Their sites go by name. */
export const withRules = (configure, rules) => (t) => {
  const host = configure(t);
  const idOf = (end) => host.views.sites().all.find(({ name }) => name === end)?.id ?? end;
  host.given(
    ...rules.map(({ action, from, to, protocol = null, ports = null, ...limits }, at) => ({
      type: 'access.extended_rule_added',
      entity: `rule_${String(at).padStart(26, '0')}`,
      data: {
        number: at + 1,
        action,
        from: from.map(idOf),
        to: to.map(idOf),
        protocol,
        ports,
        reason: null,
        ...limits,
      },
    })),
  );
  return host;
};

/** The network of the deleted site is blocked. */
function withFormerSite(t) {
  const host = offices([HERE], { paris: [PARIS], rome: [ROME] })(t);
  host.change({ kind: 'delete_site', id: 'rome' });
  return host;
}

function withoutForwardRules(t) {
  const host = offices([HERE], { paris: [PARIS] })(t);
  host.given({ type: 'peer.forward_rules_set', entity: host.hq, data: { forward_rules: 'skip' } });
  return host;
}

/** The hub has mapped one network, gives another a second prefix, and has a route for the internet. */
function withMappedNetworks(t) {
  const host = offices(
    [HERE, `${HERE}=10.201.9.0/24`, '192.168.1.0/24=10.201.1.0/24', 'fd00:1::/64=fdc9:1::/64'],
    { paris: [`${HERE}=${PARIS}`] },
  )(t);
  host.change({
    kind: 'create_service',
    settings: {
      name: 'web',
      source_peer_id: host.hq,
      target_peer_id: host.admit('vps'),
      on_failure: 'reject',
    },
    routes: [{ priority: 1, dest_cidr: '203.0.113.0/24' }],
  });
  return host;
}

/** Drawn packets use the tunnels 2 and 3, so the name of every peer must sort after `hq`. */
export const GATEWAYS = {
  entry: oneWay('entry', 'direct'),
  'entry-reject': oneWay('entry', 'reject'),
  'exit-reject': oneWay('exit', 'reject'),
  'first-exit': firstExit,
  offices: offices([HERE], { paris: [PARIS] }),
  'offices-former': withFormerSite,
  'offices-mapped': withMappedNetworks,
  'offices-skip': withoutForwardRules,
  'offices-hub': offices([HERE, 'fd00::/64'], { paris: [PARIS, 'fd00:1::/64'], rome: [ROME] }),
  'entry-access': withRules(oneWay('entry', 'direct'), [
    { action: 'deny', from: ['10.0.0.128/25'], to: ['all'] },
    { action: 'allow', from: ['10.0.0.128/25'], to: ['10.1.0.9/32'], protocol: 'tcp', ports: '443' },
  ]),
  'hub-access': withRules(offices(['10.0.0.0/24'], { paris: ['10.1.0.0/24'] }), [
    { action: 'block', from: ['10.0.0.7/32'], to: ['all', 'internet'] },
    { action: 'allow', from: ['hq'], to: ['internet'], protocol: 'tcp', ports: '443' },
    { action: 'deny', from: ['internet'], to: ['hq'], protocol: 'udp' },
    { action: 'deny', from: ['hq'], to: ['paris'], log_only: true },
  ]),
};

/** Marks follow from ids, which differ from run to run. This numbers services and peers in the order of their names. */
function renumbered(parts, views) {
  const byName = (a, b) => a.name.localeCompare(b.name);
  const numbers = new Map(
    [views.services.list(), views.peers.list()].flatMap((all) =>
      all.toSorted(byName).map(({ id }, at) => [id, at + 1]),
    ),
  );
  const { firewall, tproxy, iptun } = parts;
  const marks = new Map(
    [...firewall.services, ...tproxy.entries, ...tproxy.exits, ...iptun.peers].map((one) => [
      one.mark,
      ((one.mark & MARK.kindMask) | numbers.get(one.service_id ?? one.peer_id)) >>> 0,
    ]),
  );
  const each = (all) =>
    all
      ?.map((one) => ({
        ...one,
        mark: marks.get(one.mark),
        ...(one.tunnel && { tunnel: marks.get(one.tunnel) }),
        ...(one.exit_of && { exit_of: one.exit_of.map((mark) => marks.get(mark)) }),
      }))
      .sort((a, b) => a.mark - b.mark);
  return {
    firewall: {
      ...firewall,
      services: each(firewall.services),
      guarded_peers: each(firewall.guarded_peers),
      access: firewall.access && { ...firewall.access, peers: each(firewall.access.peers) },
    },
    tproxy: { ...tproxy, entries: each(tproxy.entries), exits: each(tproxy.exits) },
    iptun: { peers: each(iptun.peers) },
  };
}

const ROUTES = [
  { cidr: HERE, interface: 'lan0', kind: 'connected' },
  { cidr: '0.0.0.0/0', interface: 'wan0', kind: 'static' },
];

/** Writes the tables of a gateway with the LAN 10.0.0.0/24. Its uplink is wan0, unless it has other `routes`. */
export async function writeTables(kernel, { projections, views, routes = ROUTES }): Promise<void> {
  const links = await kernel.rt.links();
  const protection = createProtectedNetworks({
    projections,
    log: { read: () => [], subscribe: () => () => undefined },
  });
  protection.start(undefined);
  protection.stop();
  const state = createDesired({
    projections,
    detours: observed(new Map()),
    networks: observed([{ interface: 'lan0', address: '10.0.0.1', cidr: HERE, leads_to: [] }]),
    inner: observed(innerNetworks([], routingOf(routes), { uplinks: [], peers: [], networks: [HERE] })),
    guarded: {
      networks: protection.state,
      defaults: observed(defaultRoutes({ interfaces: [], routed: [] }, [], routes, { uplinks: [] })),
    },
  });
  const desired = renumbered(
    { firewall: state.part('firewall'), tproxy: state.part('tproxy'), iptun: state.part('iptun') },
    views,
  );
  const nameOf = (id) => (views.services.get(id) ?? views.peers.get(id)).name;
  const deps = { kernel, memory: new Map(), pause: async () => undefined, clock: STILL };
  const engine = {
    configure: async () => new Map(),
    noteOpener: () => {},
    configured: () => ({ peers: [] }),
    devices: () =>
      new Map(
        desired.iptun.peers.map(({ peer_id, mark }) => [
          peer_id,
          links.find(({ name }) => name === deviceName(mark)),
        ]),
      ),
  };
  for (const reconciler of [
    createFirewallReconciler(
      { listenPort: () => 61_001 },
      {
        ...deps,
        desired: () => desired.firewall,
        serviceName: nameOf,
        exitsIpv6: () => exitsIpv6(desired.tproxy),
      },
    ),
    createIptunReconciler({
      ...deps,
      trialQueue: 61_000,
      engine,
      desired: () => desired,
      nameOf,
      endpointOf: () => undefined,
    }),
  ]) {
    await reconciler.apply(await reconciler.plan(reconciler.desired(), await reconciler.observe()));
  }
  const peers = [{ address: 'cb007109', ports: PORTS }];
  await kernel.nft.replaceTable(compileLines({ ownPorts: PORTS, peers, devices: [] }));
}

/** A new table tests the openers of flows for its first seconds. */
export const endOpenerTest = (kernel) =>
  kernel.nft
    .changeTable({ ...TUNNEL_TABLE, sets: [TESTING] }, [
      { kind: 'delete-elements', set: TESTING.name, elements: TESTING.elements },
    ])
    .catch(() => undefined);

const alone = (gateway): Promise<unknown> =>
  gateway.exec('sh', '-ec', 'ip link add lan0 up type veth; ip address add 10.0.0.1/24 dev lan0');

/** `wire` may give the gateway its interfaces. One with the name of a tunnel's device stands in for that tunnel. */
export async function makeGateway(t, configure, wire = alone) {
  const [gateway] = await makeSpaces(t, 'gateway');
  await wire(gateway);
  const kernel = createKernel({ netnsPath: gateway.path });
  await kernel.start();
  t.teardown(() => kernel.stop());
  await writeTables(kernel, configure(t));
  return { gateway, kernel };
}
