/**
 * Steps that give running flows a route with `reject`. Until then no route concerned them, so they took the shortcut of the rules.
 * Their payload has the marker from the moment that the entry's guard has the route.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../scenes/cluster.ts';
import type { Site } from './site.ts';

type Undo = () => Promise<unknown>;

/** `change` routes the network 172.30.N.0/24, which lies across the line. */
async function underRunningFlows(
  site: Site,
  n: number,
  change: (cidr: string) => Promise<unknown>,
): Promise<Undo> {
  const [network, address] = [`172.30.${n}.0`, `172.30.${n}.9`];
  await site.sh(site.acrossTheLine, `ip address add ${address}/32 dev lo`);
  // These would rightly deliver the decrypted packets across the line.
  for (const host of site.acrossTheLine === 'core' ? site.members.slice(1) : [])
    await site.sh(host.agent.host.name, `ip route add blackhole ${network}/24`);
  const server = site.spawn(site.acrossTheLine, 'echo', address);
  // The wide routes take these flows from their start.
  const senders = { default: [], source: ['entry'] }[site.shape.routes] ?? ['client', 'entry'];
  // The guard spares the entry's own open connections, such as an operator's SSH session.
  const clients = senders.map((host) =>
    site.spawn(host, 'late', address, 'udp', ...(host === 'client' ? ['tcp'] : [])),
  );
  await eventually(
    'the flows run',
    async () => clients.every((one) => one.output().includes('established')),
    60_000,
  );

  await change(`${network}/24`);
  await eventually(
    'the guard has the route',
    () => site.sh('entry', `nft list map inet arctic_guard m4_d24 | grep -qF ${network}`),
    60_000,
  );
  for (const one of clients) one.kill('SIGUSR1');
  const saved = join(site.agents.entry.configDir, 'guard.json');
  await eventually(
    'the guard is saved',
    async () => readFileSync(saved, 'utf8').includes(`ac1e0${n}00`),
    60_000,
  );
  return () => Promise.all([server, ...clients].map((one) => one.stop(0)));
}

export const LATE_ROUTES = {
  'new route': (site: Site) =>
    underRunningFlows(site, 1, (dest_cidr) =>
      site.call(0, 'POST', `${site.service}/routes`, { routes: [{ priority: 1, dest_cidr }] }),
    ),

  async 'new network of a site'(site: Site) {
    const networks = ['172.30.3.0/24'];
    const settings = { name: 'far', gateway_ids: [site.members[1].identity.peer_id], networks };
    const { id } = JSON.parse(await site.call(0, 'POST', '/v1/sites', settings));
    await site.call(0, 'POST', `${site.service}/routes`, { routes: [{ priority: 1, dest_site: 'far' }] });
    return underRunningFlows(site, 2, (cidr) =>
      site.call(0, 'PUT', `/v1/sites/${id}`, { networks: [...networks, cidr] }),
    );
  },
};
