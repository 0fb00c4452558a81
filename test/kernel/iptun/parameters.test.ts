/** A host that an agent leaves believes, forwards and learns what it did before. */
import t from 'tap';
import { createKernel } from '../../../src/kernel/kernel.ts';
import { othersForward } from '../../../src/reconcilers/iptun/forwarding-users.ts';
import {
  neededParameters,
  restoreParameters,
  setParameters,
} from '../../../src/reconcilers/iptun/parameters.ts';
import { joinByVeth, makeSpaces, mayMakeNamespaces } from '../netns.ts';

if (!mayMakeNamespaces()) t.bailout('these tests need root, to make network namespaces');

const FORWARDING = 'net.ipv4.ip_forward';

t.test('what the kernel sets along with forwarding is put back too', async (t) => {
  const [host, other] = await makeSpaces(t, 'host', 'other');
  await joinByVeth(
    { netns: host, name: 'lan0.7', addresses: ['10.1.0.1/24'] },
    { netns: other, name: 'eth0', addresses: ['10.1.0.2/24'] },
  );
  const kernel = createKernel({ netnsPath: host.path });
  await kernel.start();
  t.teardown(() => kernel.stop());
  const kept = new Map<string, string>();
  const memory = {
    get: (key: string) => kept.get(key),
    set: (key: string, value: string) => kept.set(key, value),
  };
  const set = async (): Promise<void> => {
    const links = (await kernel.rt.links()).map(({ name }) => name);
    const needs = {
      ipv6: true,
      families: ['ipv4', 'ipv6'],
      devices: [],
      links,
      arrivals: ['lan0.7'],
    } as const;
    await setParameters(kernel, await neededParameters(kernel, needs), memory);
  };
  // Hardened, and one interface that forwards, as systemd-networkd sets it.
  const before: Readonly<Record<string, string>> = {
    [FORWARDING]: '0',
    'net.ipv4.conf.all.accept_redirects': '0',
    'net.ipv4.conf.lan0/7.forwarding': '1',
    'net.ipv4.conf.all.send_redirects': '1',
    'net.ipv4.conf.lan0/7.send_redirects': '1',
    'net.ipv4.conf.lo.forwarding': '0',
    'net.ipv6.conf.all.forwarding': '0',
    'net.ipv6.conf.lan0/7.forwarding': '1',
    'net.ipv6.conf.lan0/7.accept_ra': '1',
  };
  for (const [key, value] of Object.entries(before)) await kernel.sysctl.write(key, value);
  await set();
  t.equal(await kernel.sysctl.read(FORWARDING), '1');
  t.equal(await kernel.sysctl.read('net.ipv6.conf.lan0/7.accept_ra'), '2');
  for (const name of ['all', 'lan0/7'])
    t.equal(await kernel.sysctl.read(`net.ipv4.conf.${name}.send_redirects`), '0');
  // Somebody switches it off, and we on again.
  await kernel.sysctl.write(FORWARDING, '0');
  await set();
  await restoreParameters(kernel, memory);
  for (const [key, value] of Object.entries(before)) t.equal(await kernel.sysctl.read(key), value, key);

  await set();
  kept.set('iptun.boot', 'another');
  await set();
  await restoreParameters(kernel, memory);
  t.equal(await kernel.sysctl.read(FORWARDING), '1', 'a host that started as a router stays one');

  const boot = async () => {
    await kernel.sysctl.write(FORWARDING, '0');
    await kernel.sysctl.write('net.ipv4.tcp_min_rtt_wlen', '300');
    await set();
    kept.set('iptun.boot', 'another');
  };
  await boot();
  await restoreParameters(kernel, memory);
  t.equal(
    await kernel.sysctl.read(FORWARDING),
    '0',
    'a shell in a container sees another boot id than the unit',
  );
  await boot();
  await kernel.sysctl.write('net.ipv4.tcp_min_rtt_wlen', '300');
  await restoreParameters(kernel, memory);
  t.equal(
    await kernel.sysctl.read(FORWARDING),
    '1',
    'the agent has not run since the host started as a router',
  );
});

t.test('signs that another program relies on forwarding', async (t) => {
  const [host] = await makeSpaces(t, 'router');
  const kernel = createKernel({ netnsPath: host.path });
  await kernel.start();
  t.teardown(() => kernel.stop());
  const etc = t.testdir({
    'sysctl.conf': `#${FORWARDING}=1`,
    router: { 'sysctl.d': { '9.conf': `${FORWARDING} = 1` } },
  });
  t.equal(await othersForward(kernel, etc), false);
  t.equal(await othersForward(kernel, `${etc}/router`), true);
  await host.exec('ip', 'tuntap', 'add', 'vpn0', 'mode', 'tun');
  t.equal(await othersForward(kernel, etc), true);
});
