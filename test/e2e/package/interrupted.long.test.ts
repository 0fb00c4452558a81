/** The package's scripts after an interruption and under policy-rc.d, over those of the last release and over their own. */
import t from 'tap';
import { LAST_RELEASE } from '../../../ops/lab/release.ts';
import { hostBinaries } from '../../../ops/package/binaries.ts';
import { packRelease, variantOf } from './releases.ts';
import { agentPid, agentVersion, createSite } from './site.ts';

const FORBID = "printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d";

/** Kills dpkg and its scripts as soon as a file with this ending appears. */
const interrupt = (file: string, ending: string) => `systemd-run -q --collect --unit=upgrade dpkg -i ${file}
  until find /usr/lib/arctic -name '*.${ending}' 2>/dev/null | grep -q .; do :; done
  systemctl kill --signal=KILL upgrade || true`;

t.test('upgrades that do not run their course', { timeout: 1_800_000 }, async (t) => {
  const { entry, exit, shared, tree, deb, carries, setUp } = await createSite(t, {}, hostBinaries());
  await packRelease(LAST_RELEASE, shared);
  const current = deb(tree);
  for (const machine of [entry, exit]) await machine.sh(`dpkg -i /mnt/arctic_${LAST_RELEASE}_amd64.deb`);
  await exit.sh(
    `mkdir -p '/srv/a "b"/postgres'; arctic agent install --no-start --set 'DATA_DIR=/srv/a "b"'`,
  );
  t.ok(await setUp());
  for (const machine of [entry, exit]) await machine.sh('touch /etc/arctic/keep-old-defaults');
  const later = deb(variantOf(tree, '99.0.0', 'sound'));

  for (const [file, version, ending] of [
    [current, tree.version, 'dpkg-new'],
    [later, '99.0.0', 'dpkg-new'],
    [current, tree.version, 'hidden'],
  ] as const) {
    await entry.sh(interrupt(file, ending));
    await entry.powerOff().then(entry.boot);
    t.match(await entry.sh('dpkg -s arctic'), 'half-installed');
    await entry.sh(`dpkg -i ${file}`);
    t.equal(await agentVersion(entry), version, `repeated after *.${ending}`);
    t.equal(
      await entry.sh('dpkg --verify arctic; find /usr/lib/arctic -name "*.hidden" -o -name "*.dpkg-*"'),
      '',
    );
  }
  const next = deb(variantOf(tree, '100.0.0', 'sound'));
  await entry.sh(`dpkg --unpack ${next}; rm /usr/lib/arctic/runtime/node; ! systemctl restart arctic`);
  await entry.sh(`dpkg -i ${next}`);
  t.equal(await agentVersion(entry), '100.0.0', 'the repair starts an agent that the interruption broke');
  t.ok(await carries());

  const pid = await agentPid(exit);
  await exit.sh(FORBID);
  for (const file of [current, next]) {
    t.match(await exit.sh(`dpkg -i ${file}`), 'policy-rc.d forbids a restart');
    t.equal(await agentPid(exit), pid);
  }
  t.match(await exit.sh('rm /usr/sbin/policy-rc.d; dpkg --purge arctic'), 'Kept /srv/a "b"');
  t.equal(await exit.sh('ls -A /srv/*; find /etc -name "arctic*"'), 'postgres');
});
