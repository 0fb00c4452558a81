/** Names and addresses on a host whose first line is dead. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { programArguments } from '../../../ops/lab/program.ts';
import { findLine } from '../../../ops/lab/uplinks.ts';
import { eventually } from '../scenes/cluster.ts';
import { TWO_WIRES } from '../scenes/uplinks.ts';
import { serve } from '../scenes/watched-line.ts';
import { createSite, PATIENCE } from './site.ts';

t.setTimeout(1_200_000);
const LIMIT = { timeout: 600_000 };
const OPTIONS = { uplinks: { entry: TWO_WIRES }, env: { HEARTBEAT_SECONDS: '1' } };

t.test(
  "a name is resolved by the other line's router, and its address outlives a restart",
  LIMIT,
  async (t) => {
    const site = await createSite(t, OPTIONS);
    const { lab, member } = site;
    const [dead, alive] = ['entry/wan0', 'entry/wan1'].map((line) => findLine(lab, line).provider.ipv4);
    const exit = lab.host('exit').address.ipv4;
    const server = lab.spawn('core', [
      process.execPath,
      ...programArguments(join(import.meta.dirname, 'name-server-process.ts')),
      `${alive}`,
      'exit.example',
      exit,
    ]);
    await eventually('the name server starts', async () => server.output().includes('ready'));
    const resolvConf = join(lab.directory, 'resolv.conf');
    writeFileSync(resolvConf, `nameserver ${dead}\n`);
    const script = 'mount --bind "$0" /etc/resolv.conf && exec "$@"';
    const program = ['unshare', '-m', 'sh', '-c', script, resolvConf, ...arcticCommand()];

    // Only the entry can dial, and only by the name.
    await lab.exec('exit', [
      'nft',
      'table ip f { chain o { type filter hook output priority 0; oifname wan0 tcp dport 8080 reject; }; }',
    ]);
    await site.cut('entry/wan0');
    await member(0).agent.stop();
    await lab.startAgent('entry', { program, env: OPTIONS.env });
    const named = { address: 'exit.example:8080', endpoints: ['http://exit.example:8080'] };
    await site.call(0, 'PUT', `/v1/peers/${member(1).identity.peer_id}`, named);
    await (await site.carry('auto'))('by the name');

    await server.stop();
    await lab.restartAgent('entry');
    const { gives } = await serve(lab);
    for (const protocol of ['tcp', 'udp'] as const)
      t.ok(await gives('10.91.3.1', protocol), `${protocol} is carried without any name server`);
  },
);

t.test('an address that an uplink has lost is not taken for that of a NAT', LIMIT, async (t) => {
  const site = await createSite(t, { ...OPTIONS, env: { ...OPTIONS.env, ADVERTISE_ADDRESS: '' } });
  await site.cut('entry/wan0');
  await site.gossips();
  // The exit tries the recorded address until that times out, and then the second uplink's.
  await sleep(15_000);
  const renumber =
    'ip -4 address flush dev wan1; ip address add 10.91.40.9/24 dev wan1; ip route add default via 10.91.40.254 metric 9';
  await site.lab.exec('entry', ['sh', '-ec', renumber]);
  const announced = async () =>
    JSON.stringify(await site.recorded('peer.uplinks_announced')).includes('10.91.40.9');
  await eventually('the new address is announced', announced, PATIENCE);
  await site.gossips();
  t.same(await site.recorded('peer.address_adopted'), []);
});
