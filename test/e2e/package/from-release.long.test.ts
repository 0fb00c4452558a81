/** A cluster of 1.4.0, installed from a clone, is upgraded under traffic: one host by .deb, the other by tarball. */
import { realpathSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { releaseCommand } from '../../../ops/lab/release.ts';
import { variantOf } from './releases.ts';
import { APT, agentPid, agentVersion, createSite } from './site.ts';

/** Prints the time of each connection that the exit carried. */
const TRAFFIC = `
import socket, time
while True:
    try:
        with socket.create_connection(('10.91.3.2', 7000), 2) as s:
            if s.recv(100) == b'10.91.3.1\\n': print(time.monotonic(), flush=True)
    except OSError: pass
    time.sleep(0.1)`;

t.test('host by host from the release', { timeout: 1_800_000 }, async (t) => {
  const [released = ''] = await releaseCommand('1.4.0');
  const { lab, entry, exit, tree, deb, tarball, carries, setUp } = await createSite(t, {
    '/opt/arctic': realpathSync(join(released, '../../..')),
    '/usr/bin/node': process.execPath,
  });
  for (const machine of [entry, exit])
    await machine.sh('ln -s /opt/arctic/dist/cli/main.js /usr/local/bin/arctic');
  t.ok(await setUp({ plain: true }));
  const failing = variantOf(tree, '100.0.2', 'failing');

  const refused = await entry.attempt(`${APT} ${deb(failing)}`);
  t.match(refused, { code: 100, stdout: /The previous agent is running again/ });
  const pid = await agentPid(entry);
  await entry.sh('apt-get purge -y arctic; test -e /opt/tillered/arctic.db');
  t.same(
    [await agentVersion(entry), await agentPid(entry)],
    ['1.4.0', pid],
    'the release outlives a failed package',
  );
  t.ok(await carries());

  const traffic = lab.spawn('client', ['python3', '-c', TRAFFIC]);
  t.comment(await entry.sh(`${APT} ${deb(tree)}`));
  t.equal(await agentVersion(entry), tree.version);
  t.equal(
    await entry.sh(
      'find /usr/local /etc/systemd -name "arctic*" ! -name arctic.service.d -exec readlink -f {} +',
    ),
    '/usr/lib/systemd/system/arctic.service',
    'only the link that enables the packaged unit is left, beside the drop-in for the way back',
  );
  t.ok(await carries(), 'a mixed cluster');

  t.comment(
    await exit.sh(`tar -C /opt -xzf ${tarball(tree)}; /opt/arctic-*-linux-x64/bin/arctic agent upgrade`),
  );
  t.equal(await agentVersion(exit), tree.version);
  t.equal(await exit.sh('arctic --version'), `arctic v${tree.version}`, 'the command follows');
  t.ok(await carries(), 'an upgraded cluster');
  await traffic.stop();
  const times = traffic.output().trim().split('\n').map(Number);
  const gap = Math.max(...times.map((time, at) => time - (times[at - 1] ?? time)));
  t.ok(
    times.length > 10,
    `${times.length} connections were carried, the longest gap was ${gap.toFixed(1)} s`,
  );

  const undone = await exit.attempt(`arctic agent upgrade ${tarball(failing)}`);
  t.comment(undone.stdout);
  t.match(undone, { code: 3, stdout: /The previous agent is running again/ });
  t.equal(await agentVersion(exit), tree.version);
  t.notMatch(await exit.sh('ls -A /opt'), /100\.0\.2|part/);
  t.match(await exit.attempt('arctic agent upgrade /etc/passwd'), {
    code: 2,
    stdout: /not a complete release/,
  });
  await exit.sh(`arctic agent upgrade ${tarball(variantOf(tree, '100.0.0', 'sound'))}`);
  t.same([await agentVersion(exit), await exit.sh('arctic --version')], ['100.0.0', 'arctic v100.0.0']);

  await entry.sh('/opt/arctic/dist/cli/main.js agent upgrade');
  t.equal(await agentVersion(entry), '1.4.0');
  t.ok(await carries(), 'after a downgrade to the release');
});
