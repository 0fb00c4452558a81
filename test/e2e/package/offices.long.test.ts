/** The quick start on booted machines with the Debian package. */
import { mkdirSync } from 'node:fs';
import { basename, join } from 'node:path';
import t from 'tap';
import { createLab } from '../../../ops/lab/lab.ts';
import { packDeb } from '../../../ops/package/archives.ts';
import { releaseBinaries } from '../../../ops/package/binaries.ts';
import { assembleTree } from '../../../ops/package/tree.ts';
import { connectOffices, OFFICES } from '../setup/offices.ts';
import { operate } from '../setup/usual-way.ts';
import { createMachine, type Machine } from './machine.ts';
import { APT } from './site.ts';

t.setTimeout(1_800_000);

t.test('Enter alone connects booted offices', { timeout: 1_800_000 }, async (t) => {
  const binaries = releaseBinaries('x64');
  const lab = await createLab({ sites: true, agents: OFFICES });
  const machines = new Map<string, Machine>();
  const at = (office: string) => machines.get(office) as Machine;
  t.teardown(async () => {
    await Promise.all([...machines.values()].map((machine) => machine.powerOff()));
    await lab.destroy();
  });
  const shared = join(lab.directory, 'shared');
  mkdirSync(shared);
  const deb = basename(packDeb(assembleTree(join(lab.directory, 'tree'), binaries), shared, 'fast'));

  /** A machine boots with IPv4 only. */
  async function start(office: string): Promise<void> {
    const { interfaces, address } = lab.host(office);
    await at(office).boot();
    for (const { name, ipv6 } of interfaces)
      await at(office).sh(`ip address add ${ipv6}/64 dev ${name} nodad`);
    await at(office).sh(`ip route add default via ${address.ipv6.replace(/1$/, '254')}`);
  }
  for (const office of OFFICES) {
    machines.set(office, await createMachine(lab, office, 12, { '/mnt': shared }));
    await start(office);
    await at(office).sh(`hostname ${office}; ${APT} /mnt/${deb}
      printf 'net.ipv4.ip_forward=1\\nnet.ipv6.conf.all.forwarding=1\\n' >/etc/sysctl.d/router.conf; systemctl restart systemd-sysctl`);
  }
  await connectOffices(t, lab, {
    type: (office, line) => operate(at(office).type(line)),
    sh: (office, script) => at(office).sh(script),
    enter: (office) => at(office).inNetwork(),
    stop: (office) => at(office).powerOff(),
    start,
  });
});
