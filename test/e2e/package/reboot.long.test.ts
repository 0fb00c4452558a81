/**
 * A branch's gateway reboots with Debian's firewall units and each network manager, while the provider captures its line. A client
 * and a program on the gateway send all the time. REBOOT_RELEASE=1.11.0 tries a release, and MANAGERS=dhcpcd chooses among them.
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { createLab } from '../../../ops/lab/lab.ts';
import type { Release } from '../../../ops/lab/release.ts';
import { packDeb } from '../../../ops/package/archives.ts';
import { assembleTree } from '../../../ops/package/tree.ts';
import { TRAFFIC } from '../leaks/site.ts';
import { eventually } from '../scenes/cluster.ts';
import { sourceSeen, startSourceEcho } from '../scenes/source-echo.ts';
import { createMachine } from './machine.ts';
import { cloneBinaries, packRelease } from './releases.ts';

const { REBOOT_RELEASE, MANAGERS = '' } = process.env;
const PACKAGES = ['ifupdown', 'network-manager', 'dhcpcd', 'iptables-persistent'];
const SERVER = '10.91.3.2';

/** By unit: the files that give the interfaces their addresses. */
const configurations = (interfaces: readonly { name: string; ipv4: string; router?: string }[]) => ({
  'systemd-networkd': interfaces.map(({ name, ipv4, router }) => [
    `/etc/systemd/network/${name}.network`,
    `[Match]\nName=${name}\n[Network]\nAddress=${ipv4}/24\n${router ? `Gateway=${router}` : ''}`,
  ]),
  networking: interfaces.map(({ name, ipv4, router }) => [
    `/etc/network/interfaces.d/${name}`,
    `auto ${name}\niface ${name} inet static\naddress ${ipv4}/24\n${router ? `gateway ${router}` : ''}`,
  ]),
  NetworkManager: [
    ['/etc/NetworkManager/conf.d/veth.conf', '[device]\nmatch-device=interface-name:?an0\nmanaged=1'],
    ...interfaces.map(({ name, ipv4, router }) => [
      `/etc/NetworkManager/system-connections/${name}.nmconnection`,
      `[connection]\nid=${name}\ntype=ethernet\ninterface-name=${name}\n[ipv6]\nmethod=ignore\n[ipv4]\nmethod=manual\naddress1=${ipv4}/24${router ? `,${router}` : ''}`,
    ]),
  ],
  dhcpcd: [
    [
      '/etc/dhcpcd.conf',
      `nodev\nnoarp\nnodelay\nipv4only\n${interfaces.map(({ name, ipv4, router }) => `interface ${name}\nstatic ip_address=${ipv4}/24\n${router ? `static routers=${router}` : ''}`).join('\n')}`,
    ],
  ],
});

/** Like a log forwarder, it starts before the network and is among the last to end. A slow boot guard loses every race that it can lose. */
const PREPARE = `cat >/etc/systemd/system/sender.service <<END
[Unit]
DefaultDependencies=no
[Service]
ExecStart=sh -c 'while :; do echo "<plaintext>" | socat -u - UDP:${SERVER}:514 2>/dev/null; sleep 0.02; done'
END
  mkdir /etc/systemd/system/arctic-guard.service.d
  printf '[Service]\\nExecStartPre=sleep 3\\n' >/etc/systemd/system/arctic-guard.service.d/slow.conf
  mkdir -p /etc/systemd/system/nftables.service.d
  printf '[Service]\\nExecStop=\\nExecStop=sh -c "echo flush ruleset >/var/lib/saved.nft; nft flush ruleset"\\n' >/etc/systemd/system/nftables.service.d/save.conf
  systemctl add-wants sysinit.target sender; systemctl enable --now nftables netfilter-persistent`;

t.setTimeout(1_800_000);
t.test('nothing is readable during a reboot', { timeout: 1_800_000 }, async (t) => {
  const lab = await createLab({ sites: true });
  const shared = join(lab.directory, 'shared');
  mkdirSync(shared);
  const router = /via (\S+)/.exec((await lab.exec('entry', ['ip', 'route', 'show', 'default'])).stdout)?.[1];
  const branch = await createMachine(lab, 'entry', 12, { '/mnt': shared }, PACKAGES, {
    managesNetwork: true,
  });
  const hq = await createMachine(lab, 'exit', 12, { '/mnt': shared });
  t.teardown(async () => {
    await Promise.all([branch, hq].map((machine) => machine.powerOff()));
    await lab.destroy();
  });
  if (REBOOT_RELEASE) await packRelease(REBOOT_RELEASE as Release, shared);
  else packDeb(assembleTree(join(lab.directory, 'tree'), cloneBinaries()), shared, 'fast');
  await startSourceEcho(lab, 'server');
  const all = configurations(
    lab.host('entry').interfaces.map((one) => ({ ...one, ...(one.name === 'wan0' && { router }) })),
  );
  const choose = (unit: string) =>
    branch.sh(`systemctl disable ${Object.keys(all).join(' ')} systemd-networkd.socket; umask 077
      rm -f ${Object.values(all)
        .flatMap((files) => files.map(([path]) => path))
        .join(' ')}
      ${all[unit].map(([path, text]) => `echo '${text}' >${path}`).join('\n')}
      chmod -Rf a+rX /etc/systemd/network; chmod -f a+r /etc/dhcpcd.conf || true; systemctl enable ${unit}`);
  const reboot = () => branch.powerOff().then(branch.boot);
  const carries = () =>
    eventually(
      'the offices are connected',
      async () => (await sourceSeen(lab, 'client', SERVER, 'udp')) === '10.91.1.2',
      120_000,
    );

  await Promise.all(
    [branch, hq].map((machine) => machine.boot().then(() => machine.sh('dpkg -i /mnt/*.deb'))),
  );
  await choose('systemd-networkd');
  await reboot();
  await hq.sh('arctic setup --unattended --name hq --connect-sites');
  const { token } = JSON.parse(await hq.sh('arctic peers invite --json'));
  await branch.sh(`arctic setup --unattended --name paris --join ${token}`);
  await branch.sh(PREPARE);
  await carries();
  await branch.sh('systemctl start sender; until [ -f /etc/arctic/guard.json ]; do sleep 0.2; done');

  const spawn = (host: string, ...argv: string[]) => lab.spawn(host, ['python3', '-S', TRAFFIC, ...argv]);
  const capture = spawn('core', 'capture', ...lab.host('core').interfaces.map(({ name }) => name));
  await eventually('the capture runs', async () => capture.output() === 'ready\n');
  let read = capture.output().length;
  function leaks(): string[] {
    const text = capture.output().slice(read);
    read += text.length;
    return [...new Set(text.match(/^\S+/gm))];
  }
  spawn('client', 'send', '10.91.1.2', SERVER);

  for (const unit of Object.keys(all).filter((name) => name.match(MANAGERS))) {
    await choose(unit);
    await reboot();
    await carries();
    t.strictSame(leaks(), [], `a reboot into ${unit}`);
    t.equal(await branch.sh('journalctl -b | grep -i "ordering cycle" || true'), '');
    await branch.powerOff();
    t.strictSame(leaks(), [], `a shutdown with ${unit}`);
    await branch.boot();
    await carries();
  }

  await branch.sh(
    'systemctl stop nftables; ! nft list table inet filter; systemctl start nftables; rm /var/lib/saved.nft',
  );
  await branch.powerOff();
  t.strictSame(leaks(), [], 'a shutdown after the firewall was stopped and started');
  await branch.boot();
  t.match(await branch.sh('cat /var/lib/saved.nft'), 'flush ruleset', "the operator's own command has run");
  await branch.sh('systemctl stop arctic');
  await reboot();
  t.strictSame(leaks(), [], 'a shutdown without the agent');

  await branch.sh('systemctl stop arctic; arctic agent --lift-guard');
  const seen = new Set<string>();
  await eventually('the capture sees both senders without the guard', async () => {
    for (const source of leaks()) seen.add(source);
    return seen.has('10.91.1.2') && seen.has(lab.host('entry').address.ipv4);
  });
});
