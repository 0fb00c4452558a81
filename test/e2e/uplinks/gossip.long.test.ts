/** Gossip alone, without a service whose engines could notice a death. */
import t from 'tap';
import { eventually } from '../scenes/cluster.ts';
import { TWO_WIRES } from '../scenes/uplinks.ts';
import { createSite, PATIENCE } from './site.ts';

t.jobs = 3;
t.setTimeout(1_800_000);
const LIMIT = { timeout: 600_000 };

for (const [name, lines] of Object.entries({
  public: undefined,
  'the entry behind two NATs': { entry: 'cgnat', 'entry/wan1': 'cgnat' } as const,
}))
  t.test(`both ends have uplinks, ${name}`, LIMIT, async (t) => {
    const site = await createSite(t, {
      uplinks: { entry: TWO_WIRES, exit: TWO_WIRES },
      ...(lines && { lines }),
    });
    for (const dead of [
      ['entry/wan0'],
      ['exit/wan0'],
      ['entry/wan1', 'exit/wan1'],
      ['entry/wan0', 'exit/wan0'],
    ]) {
      await site.cut(...dead);
      await site.gossips();
      await site.forwards();
      t.same(await site.recorded('peer.unreachable'), [], `without ${dead}`);
    }
    for (const host of ['entry', 'exit']) await site.lab.restartAgent(host);
    await site.gossips();
    t.pass('and after a start with dead default routes');
  });

for (const [owner, lines] of [
  ['entry', undefined],
  ['entry', { entry: 'cgnat', 'entry/wan1': 'cgnat' }],
  ['exit', { entry: 'cgnat' }],
] as const)
  t.test(`a standby of the ${owner}${lines ? ', with the entry behind NAT' : ''}`, LIMIT, async (t) => {
    const standby = `${owner}/wan1`;
    const site = await createSite(t, {
      uplinks: { [owner]: TWO_WIRES },
      standbys: [standby],
      ...(lines && { lines }),
    });
    const address = site.lab.host(owner).interfaces[1]?.ipv4 ?? '';
    const sockets = async () =>
      (await site.lab.exec(owner, ['ss', '-Htn', 'state', 'established', 'src', address])).stdout;
    await site.gossips();
    await site.forwards();
    t.equal(await sockets(), '', 'it is not needed');
    await site.cut(`${owner}/wan0`);
    await site.gossips();
    await site.forwards();
    t.not(await sockets(), '', 'it has taken over');
    await site.cut();
    await eventually('it is left', async () => (await sockets()) === '', PATIENCE);
    await site.gossips();
    t.equal(await sockets(), '', 'it stays unused');
    t.same(await site.recorded('peer.unreachable'), []);
  });
