/** Connected offices on real agents: the hub `hq`, its standby `dr`, and limited branches that download from the head office. */
import type { Test } from 'tap';
import { applied } from '../scenes/barrier.ts';
import { createSites } from '../topologies/site.ts';

/** Sends as many Mbit/s as the request's path says, give or take a third. */
const PACED = `require('node:net').createServer((socket) => socket.on('error', () => {}).once('data', (request) => {
  const mbps = Number(/\\d+/.exec(request));
  const send = () => socket.writableNeedDrain || socket.write(Buffer.alloc(mbps * 12500 * (1 + Math.sin(Date.now() / 5000) / 3)));
  const timer = setInterval(send, 100);
  socket.on('close', () => clearInterval(timer));
})).listen(9000)`;

/** The first two branches have a direct link. */
export async function createConnectedOffices(t: Pick<Test, 'teardown'>, branches: readonly string[]) {
  const names = ['hq', 'dr', ...branches];
  const s = await createSites(t, Object.fromEntries(names.map((name) => [name, 'public'])), {
    env: { HEARTBEAT_SECONDS: '2' },
  });
  const { lab, call, idOf, lanOf } = s;
  await call('hq', 'PUT', '/v1/cluster/admission', { invitation_required: true });
  for (const name of branches) await call('hq', 'PUT', `/v1/peers/${idOf(name)}`, { role: 'limited' });
  for (const name of names)
    await call('hq', 'POST', '/v1/sites', {
      name,
      gateway_ids: [idOf(name)],
      networks: [lanOf(name).network],
    });
  await call('hq', 'POST', '/v1/sites/connect', { standby_hub: 'dr', links: [branches.slice(0, 2)] });
  await applied(s.members);
  return {
    ...s,
    serve: (site: string) => lab.spawn(lanOf(site).host, [process.execPath, '-e', PACED]),
    download: (from: string, to: string, mbps: number) =>
      lab.spawn(lanOf(from).host, [
        ...['sh', '-c'],
        `while sleep 0.3; do curl -s --http0.9 -o /dev/null ${lanOf(to).address}:9000/${mbps}; done`,
      ]),
    /** The provider drops all packets of these sites, and no others. */
    async cut(...sites: string[]): Promise<void> {
      const rules = sites.flatMap((site) => {
        const { ipv4, ipv6 } = lab.host(site).address;
        return ['saddr', 'daddr'].map((end) => `ip ${end} ${ipv4} drop; ip6 ${end} ${ipv6} drop;`);
      });
      await lab.exec('core', [
        'nft',
        `add table inet apart; delete table inet apart; table inet apart { chain lines { type filter hook forward priority 0; ${rules.join(' ')} }; }`,
      ]);
    },
  };
}
