/** The topologies of ops/docs/nat.md. */
import type { Test } from 'tap';
import type { Line } from '../../../ops/lab/nat.ts';
import type { ClusterOptions } from '../scenes/cluster.ts';
import { createSites, within } from './site.ts';

export interface Topology {
  /** The entry comes first, the exit second. A site called `hub` chains their services. */
  readonly lines: Readonly<Record<string, Line>>;
  readonly settings?: Readonly<Record<string, Readonly<Record<string, string>>>>;
  /** The exit's lines, one after the other. */
  readonly changes?: readonly Line[];
  /** Each site has two lines of its kind. Only the search for plaintext knows it. */
  readonly uplinks?: true;
}

export const TOPOLOGIES = {
  'entry behind NAT': { lines: { entry: 'cgnat', exit: 'public' } },
  'exit behind NAT': { lines: { entry: 'public', exit: 'cgnat' } },
  'both through a hub': { lines: { entry: 'cgnat', exit: 'cgnat', hub: 'public' } },
  // The entry cannot be called back, so only the announced ports lead to the exit.
  'two behind one address': {
    lines: {
      entry: 'cgnat',
      exit: { forwards: { 8080: 18_080, 61000: 62_000, 51840: 52_840 } },
      second: { forwards: { 8080: 8080, 61000: 61_000, 51840: 51_840 }, beside: 'exit' },
    },
    settings: {
      second: { ADVERTISE_ADDRESS: '203.0.113.11:8080' },
      exit: {
        ADVERTISE_ADDRESS: '203.0.113.11:18080',
        ADVERTISE_TPROXY_PORT: '62000',
        ADVERTISE_TUNNEL_PORT: '52840',
      },
    },
  },
  '1:1 NAT': { lines: { entry: 'one-to-one', exit: 'one-to-one' } },
  'a change of line': { lines: { entry: 'public', exit: 'public' }, changes: ['cgnat', 'public'] },
} as const satisfies Record<string, Topology>;

export type TopologyName = keyof typeof TOPOLOGIES;

export const clusterOn = ({ lines, settings }: Topology): ClusterOptions => ({
  agents: Object.keys(lines),
  lines,
  envOf: async ({ name }) => settings?.[name] ?? {},
});

export function testTopology(t: Test, name: TopologyName): void {
  const topology: Topology = TOPOLOGIES[name];
  t.test(name, { timeout: 600_000 }, async (t) => {
    const sites = await createSites(t, topology.lines, clusterOn(topology));
    const { names, call } = sites;
    const ways: (readonly [string, string])[] = [];
    const services: (readonly [string, string])[] = [];

    async function connect(from: string, to: string): Promise<void> {
      const hops = names.includes('hub') ? [from, 'hub', to] : [from, to];
      for (const [at, entry] of hops.slice(0, -1).entries())
        services.push([entry, await sites.addService(entry, hops[at + 1] ?? to, {}, [to])]);
      ways.push([from, to]);
    }
    async function carry(when: string, transports: readonly string[]): Promise<void> {
      for (const transport_type of transports) {
        for (const [entry, path] of services) await call(entry, 'PUT', path, { transport_type });
        for (const [entry, path] of services)
          await within(
            `${entry} uses ${transport_type}`,
            async () => (await call(entry, 'GET', path)).carried_by?.transport === transport_type,
          );
        for (const way of ways) await sites.carries(...way, 'tcp');
      }
      for (const way of ways) await sites.carries(...way, 'udp');
      t.pass(`${when}: TCP over ${transports.join(' and ')}, and UDP`);
    }
    async function replicate(label: string): Promise<void> {
      for (const site of names)
        await call(site, 'PUT', `/v1/peers/${sites.idOf(site)}`, { name: `${site}-${label}` });
      for (const site of names)
        await within(`all changes reach ${site}`, async () =>
          (await call(site, 'GET', '/v1/peers')).peers.every((peer: { name: string }) =>
            peer.name.endsWith(label),
          ),
        );
    }

    await connect('entry', 'exit');
    if (names.includes('second')) await connect('entry', 'second');
    await carry('one way', ['tcp', 'kcp']);
    await connect('exit', 'entry');
    await carry('both ways', ['kcp', 'tcp']);
    await replicate('first');
    for (const [at, exit] of (topology.changes ?? []).entries()) {
      await sites.nat.setLines({ exit });
      await carry(`on the line ${exit}`, ['tcp', 'kcp']);
      await replicate(`line-${at}`);
    }
    for (const site of names) t.same(await sites.complaints(site), [], `doctor on ${site}`);
  });
}
