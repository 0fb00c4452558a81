import t from 'tap';
import { bareHosts } from '../scenes/bare-hosts.ts';
import { eventually } from '../scenes/cluster.ts';
import { sourceSeen, startSourceEcho } from '../scenes/source-echo.ts';
import { operate, placeAndTest, SUMMARY } from './usual-way.ts';

t.setTimeout(600_000);

t.test('one run on a limited branch connects both sites, with their own addresses', async (t) => {
  const { lab, entry, exit } = await bareHosts(t);
  await lab.exec('exit', ['ip', 'address', 'add', '203.0.113.7/32', 'dev', 'wan0']);
  await lab.exec('core', ['ip', 'route', 'add', '203.0.113.7', 'via', lab.host('exit').address.ipv4]);
  for (const host of ['client', 'server']) await startSourceEcho(lab, host);

  const first = operate(exit.setup('--name', 'hq', '--first', '--advertise-address', '203.0.113.7'));
  await first.choose(SUMMARY, /^Its LANs/);
  await first.answer(/\? Networks of the next host's site/, '10.91.1.0/24,fd91:1::/64');
  await first.sees(/Its LANs +10\.91\.1\.0\/24/);
  await first.accept(SUMMARY, /^Go ahead/);
  t.equal(await first.leaves(120_000), 0, first.screen());
  const [, token = ''] = /arctic setup --join[\s\\]+(sec_\S+:\d+)$/m.exec(first.screen()) ?? [];

  const second = operate(entry.setup('--join', token, '--name', 'shop', '--no-wait-for-client'));
  await second.choose(SUMMARY, /^Clients/);
  await second.choose(/\? Addresses of the clients\n/, /each client/);
  await second.sees(/Clients +servers see each client/);
  await second.accept(SUMMARY, /^Go ahead/);
  await second.accept(/\? Network behind hq\n/, /^10\.91\.3\.0\/24/);
  const screen = await placeAndTest(second, 'gateway');
  t.comment(screen);
  t.match(
    screen,
    /Servers see each client's own address\.\nWhile hq is unreachable, this traffic is rejected/,
  );
  t.match(second.raw(), /routed the other direction, to .* into service hq-shop/);
  t.match(screen, 'Service hq-shop carries');
  t.notMatch(screen, 'NOT encrypted. To carry it');
  t.equal(await second.leaves(), 0);

  await lab.exec('core', [
    'sh',
    '-ec',
    'ip route replace blackhole 10.91.1.0/24; ip route replace blackhole 10.91.3.0/24',
  ]);
  for (const protocol of ['tcp', 'udp'] as const)
    for (const [from, own, to] of [
      ['client', '10.91.1.2', '10.91.3.2'],
      ['server', '10.91.3.2', '10.91.1.2'],
    ] as const)
      await t.resolves(
        eventually(
          `${to} sees ${own} over ${protocol}`,
          async () => (await sourceSeen(lab, from, to, protocol)) === own,
          60_000,
        ),
      );
});
