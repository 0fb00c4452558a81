/** The boot guard from installation to removal: by package on the entry, by tarball with directories of its own on the exit. */
import t from 'tap';
import { hostBinaries } from '../../../ops/package/binaries.ts';
import type { Machine } from './machine.ts';
import { agentPid, createSite } from './site.ts';

const TRACES = `find /etc /srv /usr/lib/systemd -name 'arctic-guard*' -o -name 'guard.json*'
  systemctl list-units --all --no-legend 'arctic-guard*'`;
const SAVED = 'until find -L /etc/arctic /srv -name guard.json -type f | grep -q .; do sleep 0.2; done';
const CYCLES = 'journalctl -b | grep -i "ordering cycle" || true';

/** A network manager that notes the tables it finds. Like cloud-init, it starts before sysinit.target. */
const NETWORK = `cat >/etc/systemd/system/witness.service <<END
[Unit]
DefaultDependencies=no
After=network-pre.target
Before=network.target network-online.target sysinit.target
[Service]
Type=oneshot
ExecStart=sh -c 'nft list tables >/run/tables'
END
  systemctl add-wants multi-user.target witness; systemctl enable nftables`;

/** The volume of the exit's log does not mount. */
const LOSE_VOLUME = "echo 'none /srv/data nonesuch nofail' >/etc/fstab";
const LATE_FIREWALL = `sed 's/^Before=.*/After=network-online.target/; s/sysinit/multi-user/' \\
  /lib/systemd/system/nftables.service >/etc/systemd/system/nftables.service; systemctl reenable nftables`;

const reboot = (machine: Machine) => machine.powerOff().then(machine.boot);

t.test('the boot guard', { timeout: 1_800_000 }, async (t) => {
  const { lab, entry, exit, tree, deb, tarball, carries, setUp } = await createSite(t, {}, hostBinaries());
  const onBoth = <T>(act: (machine: Machine) => Promise<T>) => Promise.all([entry, exit].map(act));
  const sh = (script: string) => onBoth((machine) => machine.sh(script));
  const connects = async () => {
    const dial = "import socket; socket.create_connection(('10.91.3.2', 7000), 5)";
    return (await lab.exec('client', ['python3', '-c', dial], { check: false })).code === 0;
  };
  await entry.sh(`dpkg -i ${deb(tree)}`);
  await exit.sh(`tar -C /opt -xzf ${tarball(tree)}
    /opt/arctic-*/bin/arctic agent install --no-start --set DATA_DIR=/srv/data --set 'CONFIG_DIR=/srv/a b'`);
  await setUp();
  const [{ id }] = JSON.parse(await entry.sh('arctic services list --json'));
  await entry.sh(`arctic services update ${id} --on-failure reject`);
  await sh(NETWORK);
  await sh(SAVED);
  t.notMatch((await exit.attempt('arctic doctor')).stdout, 'arctic-guard');
  await entry.sh('echo API_PORT=none >>/etc/arctic/arctic.env');
  await exit.sh(LOSE_VOLUME);
  await onBoth(reboot);
  await sh('echo 1 >/proc/sys/net/ipv4/ip_forward');
  t.strictSame(await onBoth(agentPid), ['0', '0'], 'neither agent starts');
  for (const tables of await sh('cat /run/tables'))
    t.match(tables, /inet filter.*inet arctic_guard/s, 'before the network');
  t.strictSame(await sh(CYCLES), ['', '']);
  for (const verb of ['reload', 'restart'])
    for (const tables of await sh(`systemctl ${verb} nftables
      while systemctl list-jobs | grep -q arctic-guard; do sleep 0.2; done; nft list tables`))
      t.match(tables, 'arctic_guard', `after a ${verb} of nftables`);
  t.notOk(await connects(), 'the guard refuses the client');
  await sh('arctic agent --lift-guard');
  t.ok(await connects(), 'nothing else did');

  await entry.sh(`${LATE_FIREWALL}; arctic agent install --no-start --set API_PORT=8080`);
  await exit.sh(': >/etc/fstab');
  await onBoth(reboot);
  t.equal(await entry.sh(CYCLES), '', 'a firewall that starts after the network makes no cycle');
  t.ok(await carries());

  for (const machine of [entry, exit]) {
    t.equal(await machine.sh('systemctl show -p PrivateDevices --value arctic-guard'), 'no');
    await machine.attempt(`mkdir /etc/systemd/system/arctic-guard.service.d; cd /etc/systemd/system/arctic-guard.service.d
      printf '[Service]\\nWorkingDirectory=/nowhere\\n' >fault.conf; systemctl daemon-reload; systemctl restart arctic-guard`);
    t.match(
      (await machine.attempt('arctic doctor')).stdout,
      /\[guard-unit-failed\].*\(exit-code,\s+status\s+200\)/s,
    );
    t.match(
      await machine.attempt('setpriv --reuid=65534 --regid=65534 --clear-groups env HOME=/tmp arctic doctor'),
      {
        code: 0,
        stdout: /trust roots +not checked\nagent +ok\nAPI +not checked/,
      },
    );
    await machine.sh('rm -r /etc/systemd/system/arctic-guard.service.d; systemctl daemon-reload');
  }

  await entry.sh('dpkg --remove arctic');
  await exit.sh('arctic agent uninstall --yes');
  t.strictSame(
    await sh(`${TRACES}; nft list tables | grep arctic || true`),
    ['', ''],
    'a removal leaves no boot guard',
  );
});
