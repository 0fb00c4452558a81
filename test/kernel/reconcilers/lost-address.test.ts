/** An exit loses the address of a dial, and a host behind its uplink gets it. That host counts the packets that reach it. */
import { once } from 'node:events';
import { createServer, Socket } from 'node:net';
import t from 'tap';
import { loadAddon } from '../../../src/native/addon.ts';
import { openDialer, openListener } from '../../../src/native/transparent.ts';
import { MARK } from '../../../src/rules/state.ts';
import { mayMakeNamespaces } from '../netns.ts';
import { desiredOf, firewallOf, makeLab } from './lab.ts';

if (!mayMakeNamespaces()) t.bailout('these tests need root, to make network namespaces');

const FAMILIES = [
  { lost: '10.9.0.1', inLan: '10.1.0.2', far: '10.2.0.2', flags: [] },
  { lost: 'fd09::1', inLan: 'fd01::2', far: 'fd02::2', flags: ['nodad'] },
];

for (const [ctLabels, isFlushed] of [
  [true, false],
  [true, true],
  [false, false],
  [false, true],
] as const)
  t.test(
    `${ctLabels ? 'with' : 'without'} conntrack labels${isFlushed ? ', after a flush' : ''}`,
    async (t) => {
      const lab = await makeLab(t);
      const { client: lan, router: exit, server: outside } = lab;
      const features = async () => ({ ...(await lab.kernel.features()), ctLabels });
      await firewallOf({ ...lab, kernel: { ...lab.kernel, features } }).pass({
        ...desiredOf([]),
        guarded_exit: true,
      });
      await outside.exec(
        'nft',
        'table inet host { chain seen { type filter hook prerouting priority 0; tcp sport 7001 counter; }; }',
      );
      // Otherwise the dial's socket takes the replies until its cached route ends.
      await lab.kernel.sysctl.write('net.ipv4.ip_early_demux', '0');
      await lab.serve(lan, 'in the LAN');
      for (const { lost, inLan, far, flags } of FAMILIES) {
        await exit.exec('ip', 'address', 'add', lost, 'dev', 'lan0', ...flags);
        const server = createServer().listen({
          fd: openListener(loadAddon(), { address: inLan, port: 7001, netnsPath: lan.path }),
        });
        const fd = openDialer(loadAddon(), { sourceAddress: lost, mark: MARK.dial, netnsPath: exit.path });
        const dial = new Socket({ fd, ...{ manualStart: true } }).connect(7001, inLan);
        const [accepted] = await once(server, 'connection');
        t.teardown(() => {
          for (const socket of [dial, accepted]) socket.destroy();
          server.close();
        });
        if (isFlushed) {
          await exit.exec('conntrack', '-F');
          accepted.write('conntrack takes the server for the opener');
          await once(dial, 'data');
          dial.write('an answer');
          await once(accepted, 'data');
        }
        await exit.exec('ip', 'address', 'flush', 'dev', 'lan0', 'to', lost);
        await outside.exec('ip', 'address', 'add', lost, 'dev', 'uplink', ...flags);
        accepted.on('error', () => {}).write('secret');

        // The kernel forwards the reply before it answers this.
        t.equal(await lab.ask(lan, inLan, far), 'direct');
        t.match(
          await outside.exec('nft', 'list chain inet host seen'),
          'packets 0 ',
          `no reply to ${lost} leaves`,
        );
        if (!ctLabels) continue;
        t.equal(await lab.ask(lan, inLan, lost), 'direct', 'the LAN reaches the new owner');
        t.equal(await lab.ask(outside, lost, inLan), 'in the LAN', 'the new owner reaches the LAN');
      }
    },
  );

t.test('an exit has rules for IPv6 from its first such route until its last record ends', async (t) => {
  const lab = await makeLab(t);
  const { pass, state, reconciler } = firewallOf(lab);
  const hasRules = async () =>
    (await lab.router.exec('nft', 'list table inet arctic_guard')).includes('own_addresses_ipv6');
  const script = `import socket; s = socket.socket(socket.AF_INET6, 2); s.setsockopt(1, 36, ${MARK.dial}); s.sendto(b'x', ('fd01::2', 9))`;
  const dial = () => lab.router.exec('python3', '-Sc', script);

  state.exitsIpv6 = false;
  await pass({ ...desiredOf([]), guarded_exit: true });
  t.equal(await hasRules(), false);
  await t.rejects(dial(), /not permitted/, 'a dial that the guard could not note is dropped');

  state.exitsIpv6 = true;
  t.equal(reconciler.change(state.desired), undefined, 'the first route needs a whole pass');
  await pass();
  await dial();

  state.exitsIpv6 = false;
  t.strictSame(await pass(), [], 'the record keeps the rules');
  await lab.router.exec('nft', 'flush set inet arctic_guard own_addresses_ipv6');
  await pass();
  t.equal(await hasRules(), false);
});
