/** "Connect two sites behind NAT" of one-way.md, word for word. The address that the server sees shows which way a connection took. */
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { createLab, SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import { createNat } from '../../../ops/lab/nat.ts';
import { eventually } from '../scenes/cluster.ts';
import { blocksOf, bootMachines } from './machines.ts';

t.setTimeout(600_000);

const SERVER = `require('node:http').createServer(({ socket }, answer) => answer.end(socket.remoteAddress)).listen(80, '0.0.0.0')`;

t.test('two sites behind NAT connect through a hub', { timeout: 500_000 }, async (t) => {
  // The host `client` is behind the first agent, and `server` is behind the second.
  const agents = ['east', 'west', 'hub'];
  const lab = await createLab({ sites: true, agents });
  t.teardown(() => lab.destroy());
  await createNat(lab, agents).setLines({ east: 'cgnat', west: 'cgnat' });
  const { run } = await bootMachines(lab, {});
  lab.spawn('server', [process.execPath, '-e', SERVER]);
  const seenAs = async () => (await run('client', 'curl -sm 3 http://10.91.3.2/', { check: false })).stdout;
  const page = blocksOf('one-way.md', 'Connect two sites behind NAT');

  await run('hub', 'arctic setup --unattended');
  for (const site of ['east', 'west'])
    await run(
      site,
      'ssh hub arctic peers invite --role limited | arctic setup --unattended --join-file - --no-service',
    );
  t.equal(await seenAs(), '', 'the sites cannot reach each other');

  const places = { '10.3.0.0/24': SERVER_NETWORK.ipv4, '10.3.0.9': '10.91.3.2' };
  const { stdout } = await run('hub', page.take('services create', places));
  await eventually(
    'the server sees west',
    async () => (await seenAs().finally(() => sleep(500))) === '10.91.3.1',
    90_000,
  );
  t.match(stdout, /east-hub.*hub-west/s);
  t.strictSame(page.commands(), []);
});
