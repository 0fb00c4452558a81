/** shops.md on booted machines behind ufw: clones of one image join with no shell on them, and the head office admits, replaces and closes. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { createLab } from '../../../ops/lab/lab.ts';
import { packDeb } from '../../../ops/package/archives.ts';
import { assembleTree } from '../../../ops/package/tree.ts';
import { eventually } from '../scenes/cluster.ts';
import { sourceSeen, startSourceEcho } from '../scenes/source-echo.ts';
import { createMachine } from './machine.ts';
import { cloneBinaries } from './releases.ts';

const SERVER = '10.91.3.2';
const KEYS = 'opt/tillered/peer.key etc/arctic/api.key';

t.setTimeout(1_800_000);
t.test('one image serves every shop', { timeout: 1_800_000 }, async (t) => {
  const names = ['box', 'hq', 'spare'];
  const lab = await createLab({ sites: true, agents: names });
  const shared = join(lab.directory, 'shared');
  mkdirSync(shared);
  const machines = [];
  for (const name of names) machines.push(await createMachine(lab, name, 12, { '/mnt': shared }, ['ufw']));
  const [box, hq, spare] = machines;
  t.teardown(async () => {
    if (!t.passing())
      for (const one of [box, spare])
        await one.sh('journalctl -u arctic-join -o cat -n 60').then(console.error, () => {});
    await Promise.all(machines.map((machine) => machine.powerOff()));
    await lab.destroy();
  });
  packDeb(assembleTree(join(lab.directory, 'tree'), cloneBinaries()), shared, 'fast');
  await startSourceEcho(lab, 'server');
  await Promise.all(
    machines.map((one) => one.boot().then(() => one.sh('dpkg -i /mnt/*.deb; ufw --force enable'))),
  );
  const asked = async (line: string) => JSON.parse(await hq.sh(`arctic ${line} --json`));
  const waiting = (count: number) =>
    eventually(
      `${count} hosts wait`,
      async () => {
        const hosts = await asked('peers waiting');
        return hosts.length === count && hosts;
      },
      200_000,
    );
  const isCarried = (client: string, address: string) =>
    eventually(
      `${client} is carried`,
      async () => (await sourceSeen(lab, client, SERVER, 'tcp')) === address,
      120_000,
    );
  const isDone = (machine) =>
    eventually(
      'the token is gone',
      () => machine.sh('test ! -e /etc/arctic/join.token && echo gone'),
      120_000,
    );

  await hq.sh(`arctic setup --unattended --name hq --connect-sites --open-firewall
    arctic sites create shop17 --networks 10.91.1.0/24=10.201.17.0/24`);
  const { token } = await asked('peers invite --uses 2 --expires 90d');
  // The agent has run in the image, and left its keys there.
  await box.sh(
    `arctic agent install; systemctl stop arctic; tar -C / -cf /mnt/image.tar opt/tillered etc/arctic`,
  );
  await spare.sh(
    'arctic agent install; systemctl stop arctic; tar -C / -xf /mnt/image.tar; systemctl start arctic',
  );
  const keysOf = async (machine) => (await machine.sh(`cd /; sha256sum ${KEYS}`)).split('\n');
  const cloned = await keysOf(box);

  await lab.exec('core', ['ip', 'link', 'set', 'wan0', 'down']);
  for (const one of [box, spare])
    await one.sh(`echo '${token}' | install -D -m 600 /dev/stdin /etc/arctic/join.token`);
  await box.powerOff().then(box.boot);
  await waiting(1);
  await lab.exec('core', ['ip', 'link', 'set', 'wan0', 'up']);
  const hosts = await waiting(2);
  const [ofSpare, ofBox] = hosts;
  t.match(ofBox, { address: '10.91.20.1', macs: [/^02:00:0a:5b:14/, /^02:00/], lans: ['10.91.1.0/24'] });
  t.match(await hq.sh('arctic status'), ofBox.id);
  t.match(await asked('peers list'), { length: 1 });
  t.match(await box.attempt('ls /etc/arctic/license.json /etc/arctic/admitted.token'), { code: 2 });

  await hq.sh(`arctic peers admit ${ofBox.macs[0]} --site shop17`);
  await isCarried('client', '10.201.17.2');
  await isDone(box);
  t.match(await hq.sh('arctic history'), /host \S+ \(10\.91\.20\.1.*admitted/s);

  await box.powerOff();
  await eventually(
    'the shop is down',
    async () => (await asked('sites list'))[1].gateways[0].is_reachable === false,
    120_000,
  );
  await hq.sh(
    `arctic sites update shop17 --networks 10.91.5.0/24=10.201.17.0/24; arctic peers admit ${ofSpare.id} --site shop17 --yes`,
  );
  await isCarried('spare-lan', '10.201.17.2');
  await isDone(spare);
  t.match((await asked('sites list'))[1], { state: 'connected', gateways: [{ name: 'shop17' }] });
  t.equal(new Set([...cloned, ...(await keysOf(spare))]).size, 4, 'a clone has keys of its own');
  t.notMatch(await spare.sh('journalctl -u arctic-join'), 'sec_');

  t.match(await asked('sites close shop17 --yes'), { removed_peers: { length: 1 } });
  t.match(await asked('sites list'), { length: 1 });
  await spare.sh('dpkg -r arctic');
  await hq.sh('arctic agent uninstall --yes');
  for (const one of [spare, hq])
    t.notMatch(await one.sh('ufw status'), /ALLOW/, 'uninstalling closes the firewall');
});
