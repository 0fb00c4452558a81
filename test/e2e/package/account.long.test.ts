/** The agent's own user: by package on the entry, by a tarball in /root on the exit. */
import t from 'tap';
import { eventually } from '../scenes/cluster.ts';
import type { Machine } from './machine.ts';
import { cloneBinaries, variantOf } from './releases.ts';
import { APT, agentPid, agentVersion, createSite } from './site.ts';

const CERTIFICATE = `mkdir -p -m 700 /root/tls; cd /root/tls; name=$(date +%s%N)
  openssl req -x509 -newkey ed25519 -nodes -keyout $name.key -out $name.crt -subj /CN=$name 2>/dev/null
  ln -sf $name.key key; ln -sf $name.crt crt; echo $name`;
const SERVED = 'openssl s_client -connect 127.0.0.1:8080 </dev/null 2>/dev/null | grep ^subject';
const LEFTOVERS = `find /etc/arctic /opt/tillered /srv /etc/systemd/system /run/arctic 2>/dev/null \\
  ! -user root -o -name 'API_TLS*' -o -name guard -o -name guard.json -type l || true`;
const SAVED =
  'until find -L /etc/arctic /srv -name guard.json -type f 2>/dev/null | grep -q .; do sleep 0.2; done';

const userOf = async (machine: Machine) => machine.sh(`stat -c %U /proc/${await agentPid(machine)}/task`);
const reboot = (machine: Machine) => machine.powerOff().then(machine.boot);

t.test("the agent's user", { timeout: 1_800_000 }, async (t) => {
  const { entry, exit, tree, deb, tarball, carries, setUp } = await createSite(t, {}, cloneBinaries());
  const onBoth = <T>(act: (machine: Machine) => Promise<T>) => Promise.all([entry, exit].map(act));
  const sh = (script: string) => onBoth((machine) => machine.sh(script));
  const state = () => onBoth(async (machine) => `${await agentVersion(machine)} ${await userOf(machine)}`);
  const current = Array(2).fill(`${tree.version} _arctic`);
  await entry.sh(`${APT} ${deb(tree)}`);
  await exit.sh(`tar -C /root -xzf ${tarball(tree)}
    /root/arctic-*-x64/bin/arctic agent install --no-start --set DATA_DIR=/srv/data --set 'CONFIG_DIR=/srv/a b'`);
  t.ok(await setUp());
  await entry.sh(`arctic services update entry-exit --on-failure reject; (${CERTIFICATE})
    arctic agent install --set API_TLS_CERT=/root/tls/crt --set API_TLS_KEY=/root/tls/key; systemctl restart arctic`);
  await sh(SAVED);
  t.ok(await carries());
  t.strictSame(await state(), current);

  await t.test('the unit confines it', async (t) => {
    for (const [machine, config] of [
      [entry, '/etc/arctic'],
      [exit, '/srv/a b'],
    ] as const) {
      const rating = await machine.sh('systemd-analyze security arctic | tail -n 1');
      t.ok(Number(/\d+\.\d/.exec(rating)) <= 2.6, rating);
      const pid = await agentPid(machine);
      t.match(await machine.sh(`cat /proc/${pid}/status`), 'CapEff:\t0000000000003400');
      const inside = `nsenter -m -t ${pid} setpriv --reuid=_arctic --regid=_arctic --clear-groups`;
      for (const command of [
        ...['arctic.env', 'setup.json', 'trust-roots/new.pub'].map((name) => `touch '${config}/${name}'`),
        'touch /etc/systemd/system/arctic.service',
        `touch "$(dirname "$(readlink /proc/${pid}/exe)")/node"`,
        'systemctl show -p Version',
      ])
        t.not((await machine.attempt(`${inside} ${command}`)).code, 0, command);
      await machine.sh(`${inside} cat /proc/net/ip_tables_names`);
      t.match(await machine.sh('ss -tlnp | grep 8080'), '(("arctic",');
      t.match(await machine.sh(`arctic peers list --recovery-token-file '${config}/recovery.token'`), 'exit');
      t.notMatch(
        (await machine.attempt('arctic doctor --full')).stdout,
        /unit-runs-as-root|host-no-privilege|denied|cannot (be )?read/,
      );
      t.notMatch(await machine.sh('journalctl -u arctic'), /EPERM|EACCES|EROFS|not permitted|denied/);
    }
  });

  await t.test('a key that only root can read is renewed without a restart', async (t) => {
    const name = await entry.sh(CERTIFICATE);
    await t.resolves(eventually('it is served', async () => (await entry.sh(SERVED)).includes(name), 40_000));
  });

  await t.test('root runs it by hand, restores it, and the unit goes on', async (t) => {
    t.match(await entry.attempt('timeout 60 arctic agent'), { code: 3, stdout: /another agent is running/ });
    await entry.sh(`arctic backup /root/backup.tgz; systemctl stop arctic; test ! -e /run/arctic
      arctic log verify --full; arctic replay --db /opt/tillered/arctic.db >/dev/null
      arctic agent >/root/log 2>&1 & until grep -q 'is running' /root/log; do kill -0 $!; sleep 0.2; done
      kill -KILL $!; wait $! || true; systemctl start arctic`);
    t.ok(await carries());
    await entry.sh(
      'arctic restore /root/backup.tgz --yes; arctic log verify --db /opt/tillered/before-*/arctic.db',
    );
    t.ok(await carries());
    t.equal(await entry.sh('find /opt/tillered /var/tmp/.restore* ! -user _arctic 2>/dev/null || true'), '');
    await entry.sh('systemctl kill --kill-who=main --signal=KILL arctic');
    await eventually('it is restarted', async () => (await agentVersion(entry)) === tree.version);
    t.strictSame(await state(), current);
  });

  await t.test('a tarball replaces the agent, or leaves it as it was', async (t) => {
    const upgradeTo = (version: string, kind: 'sound' | 'failing') =>
      exit.attempt(`arctic agent upgrade ${tarball(variantOf(tree, version, kind))}`);
    t.match(await upgradeTo('100.0.2', 'failing'), {
      code: 3,
      stdout: /The previous agent is running again/,
    });
    t.match(await upgradeTo('1.11.0', 'sound'), { code: 3, stdout: /does not support downgrades/ });
    t.match(await exit.attempt('arctic agent upgrade /etc/passwd'), {
      code: 2,
      stdout: /not a complete release/,
    });
    t.strictSame([await state(), await exit.sh('ls -A /opt')], [current, '']);
    t.match(await upgradeTo('100.0.0', 'sound'), { code: 0 });
    t.strictSame(
      [await agentVersion(exit), await exit.sh('arctic --version')],
      ['100.0.0', 'arctic v100.0.0'],
    );
  });

  await t.test('a unit without a user takes the files back', async (t) => {
    await exit.sh(`mkdir -m 700 /srv/closed; systemctl stop arctic; mv /srv/data /srv/closed
      arctic agent install --set DATA_DIR=/srv/closed/data`);
    t.equal(await userOf(exit), 'root');
    t.ok(await carries());
    await exit.sh('systemctl stop arctic; mv /srv/closed/data /srv; rmdir /srv/closed');
    await exit.sh('arctic agent install --set DATA_DIR=/srv/data');
    t.equal(await userOf(exit), '_arctic');
  });

  await entry.sh('systemctl disable --now arctic; systemctl add-wants multi-user.target arctic-guard');
  await reboot(entry);
  t.comment(await entry.sh('systemctl is-system-running --wait || journalctl -b -u arctic-guard'));
  t.same(
    [await agentPid(entry), await entry.sh('nft list tables')],
    ['0', 'table inet arctic_guard'],
    "the boot guard loads from the user's file",
  );

  await entry.sh(`systemctl stop arctic; rm /opt/tillered/arctic.db; systemctl start arctic
    arctic bootstrap --url http://localhost:8080 --license-file /etc/arctic/license.json`);
  await entry.sh('apt-get purge -y arctic');
  await exit.sh('arctic agent uninstall --purge --yes');
  t.strictSame(
    await sh(
      `${LEFTOVERS}; grep arctic /etc/passwd /etc/group || ls -d /etc/arctic /opt/tillered /srv/* 2>/dev/null || true`,
    ),
    ['', ''],
  );
});
