import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { releaseCommand } from '../../../ops/lab/release.ts';
import { applied } from '../scenes/barrier.ts';
import { createSites, within } from '../topologies/site.ts';

/** Gossip gives up a silent peer after 26 s. */
const DETECTION_MS = 35_000;

t.test(
  'a branch of 1.10 reports no outage among branches that keep few sessions',
  { timeout: 600_000 },
  async (t) => {
    const s = await createSites(
      t,
      { hq: 'public', old: 'public', a: 'public', b: 'public' },
      { programOf: async ({ name }) => (name === 'old' ? releaseCommand('1.10.0') : arcticCommand()) },
    );
    const branches = s.names.slice(1);
    await s.call('hq', 'PUT', '/v1/cluster/admission', { invitation_required: true });
    for (const name of branches) await s.call('hq', 'PUT', `/v1/peers/${s.idOf(name)}`, { role: 'limited' });
    for (const name of s.names)
      await s.call('hq', 'POST', '/v1/sites', {
        name,
        gateway_ids: [s.idOf(name)],
        networks: [s.lanOf(name).network],
      });
    await s.call('hq', 'POST', '/v1/sites/connect');
    await applied(s.members);
    const peerAt = (site: string, peer: string) => s.call(site, 'GET', `/v1/peers/${s.idOf(peer)}`);
    await within('a hears of b from the hub', async () => (await peerAt('a', 'b')).reached_by === 'member');

    for (const [from, to] of [
      ['old', 'a'],
      ['b', 'old'],
      ['a', 'b'],
    ] as const)
      for (const protocol of ['tcp', 'udp'] as const)
        await within(
          `${protocol} from ${from} to ${to}`,
          async () => (await s.send(from, to, protocol)) === s.lanOf(from).address,
        );
    await sleep(DETECTION_MS);
    for (const site of s.names) {
      const { stdout } = await s.arctic(site, 'events', 'list', '--type', 'peer.unreachable', '--json');
      t.strictSame(JSON.parse(stdout), [], `${site} has lost nobody`);
    }
    for (const peer of ['hq', 'a', 'b']) t.has(await peerAt('old', peer), { state: 'active' });
    t.strictSame(await s.complaints('old'), []);
  },
);
