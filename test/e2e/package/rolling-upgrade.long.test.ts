/** The script of upgrading.md, as it stands, takes a cluster of a release over ssh to this version. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { ROOT } from '../../../ops/lab/lab.ts';
import { requirePrograms } from '../../../ops/lab/packages.ts';
import { releasesToTest } from '../../../ops/lab/release.ts';
import { eventually } from '../scenes/cluster.ts';
import { cloneBinaries, packRelease, variantOf } from './releases.ts';
import { agentPid, agentVersion, createSite } from './site.ts';

const PAGE = readFileSync(join(ROOT, 'ops/docs/upgrading.md'), 'utf8');

for (const release of releasesToTest())
  t.test(`a rolling upgrade from ${release}`, { timeout: 1_800_000 }, async (t) => {
    requirePrograms({ ssh: 'openssh-client' });
    const site = await createSite(t, {}, cloneBinaries(), ['openssh-server']);
    const { lab, entry, exit, shared, tree, deb, carries } = site;
    const machines = [entry, exit];
    const versions = () => Promise.all(machines.map(agentVersion));
    await packRelease(release, shared);
    for (const machine of machines) await machine.sh(`dpkg -i /mnt/arctic_${release}_amd64.deb`);
    // With a directory of its own, the exit has its own copy of the guard's unit.
    await exit.sh('arctic agent install --no-start --set CONFIG_DIR=/srv/settings');
    t.ok(await site.setUp());

    // The operator sits at the client, so the session with the exit's LAN address is itself carried.
    const operator = (script: string) =>
      lab.exec('client', ['unshare', '--mount', 'sh', '-ec', `cd ${shared}; ${script}`], {
        check: false,
        timeout: 600_000,
      });
    await operator("ssh-keygen -q -t ed25519 -N '' -f key");
    for (const machine of machines)
      await machine.sh('install -D -m 600 /mnt/key.pub /root/.ssh/authorized_keys');
    writeFileSync(
      join(shared, 'ssh_config'),
      `Host sydney\n HostName 10.91.1.1\nHost london\n HostName 10.91.3.1\nHost *\n IdentityFile ${shared}/key
 StrictHostKeyChecking no\n UserKnownHostsFile /dev/null\n LogLevel error\n`,
    );
    writeFileSync(join(shared, 'upgrade.sh'), /```sh\n(#!\/bin\/sh\n.*?)```/s.exec(PAGE)?.[1] ?? 'exit 99');
    const upgrade = async (version: string) => {
      const result = await operator(
        `mount --bind ssh_config /etc/ssh/ssh_config; sh upgrade.sh ${version} london sydney 2>&1`,
      );
      t.comment(result.stdout);
      return result;
    };

    deb(variantOf(tree, '100.0.0', 'failing'));
    const pid = await agentPid(entry);
    t.match(await upgrade('100.0.0'), { code: 1, stdout: 'Stopped at london' });
    const log = () => exit.sh('cat /root/upgrade.log');
    await eventually('the upgrade is undone', async () => (await log()).includes('the upgrade to'), 120_000);
    t.match(await log(), /did not become ready.*The previous agent is running/s);
    t.same(
      [await versions(), await agentPid(entry)],
      [[release, release], pid],
      'the second host is untouched',
    );
    t.ok(await carries());

    deb(tree);
    t.match(await upgrade(tree.version), { code: 0 });
    t.same(await versions(), [tree.version, tree.version]);
    t.ok(await carries());
    const listed = async () => !(await entry.sh('arctic peers list')).includes(`v${release}`);
    await eventually('both have announced their version', listed);
    t.match(await entry.sh('arctic status --all'), `Versions:\n  v${tree.version}: entry, exit`);

    for (const machine of machines) {
      t.equal(await machine.sh('systemctl show -p PrivateDevices --value arctic-guard'), 'no');
      t.notMatch((await machine.attempt('arctic doctor')).stdout, 'arctic-guard');
      await machine.attempt(`mkdir /etc/systemd/system/arctic-guard.service.d; cd /etc/systemd/system/arctic-guard.service.d
      printf '[Service]\\nWorkingDirectory=/nowhere\\n' >fault.conf; systemctl daemon-reload; systemctl restart arctic-guard`);
      t.match(
        (await machine.attempt('arctic doctor')).stdout,
        /\[guard-unit-failed\].*\(exit-code,\s+status\s+200\)/s,
      );
      const unprivileged = await machine.attempt(
        'setpriv --reuid=65534 --regid=65534 --clear-groups env HOME=/tmp arctic doctor',
      );
      t.comment(unprivileged.stdout);
      t.match(unprivileged, { code: 0, stdout: /trust roots +not checked\nagent +ok\nAPI +not checked/ });
    }
  });
