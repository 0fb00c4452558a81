/** An IPv6 socket keeps sending from an address that its host has lost. Neither its packets nor the replies may leave unencrypted. */
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { eventually } from '../scenes/cluster.ts';
import { createSite } from './site.ts';

const SHAPE = {
  routes: 'destination',
  transparent: false,
  owner: true,
  back: undefined,
  hub: false,
} as const;

t.test('an entry loses the address of its own flows', { timeout: 200_000 }, async (t) => {
  const site = await createSite(t, SHAPE);
  await site.flows();
  await site.sh('entry', 'ip -6 route replace default via fd91:2::2');
  const ask = async (host: string, address: string) => {
    const client = site.spawn(host, 'ask', `${address},fd91:3::2`);
    const isAnswered = async () => ['tcp>', 'udp>'].every((one) => client.output().includes(one));
    await eventually(`the server replies to ${address}`, isAnswered, 60_000);
    return client;
  };
  for (const [address, steps] of [
    ['fd92::77', ['ip address del fd92::77/128 dev wan0', 'conntrack -F']],
    ['fd92::78', ['conntrack -F', 'ip address del fd92::78/128 dev wan0']],
  ] as const) {
    await site.sh('entry', `ip address add ${address}/128 dev wan0 nodad`);
    const client = await ask('entry', address);
    for (const step of steps) {
      await site.sh('entry', step);
      await sleep(2_000);
      t.same(site.leaks(), [], step);
    }
    await client.stop();
  }

  await site.sh('client', 'ip address add fd92::77/128 dev eth0 nodad');
  await site.sh('entry', 'ip route add fd92::77 via fd91:1::2');
  await t.resolves(ask('client', 'fd92::77'), 'the next owner of the address is served');
});

/** The flow is masqueraded before its destination is the exit's. That also happens just before a new address gets its local route. */
t.test(
  'a server on the exit streams to an address that the exit has lost',
  { timeout: 200_000 },
  async (t) => {
    const site = await createSite(t, { ...SHAPE, back: 'direct' });
    await site.flows();
    site.spawn('client', 'send', 'fd91:1::2', 'fd91:3::7');
    const flow = async () =>
      (await site.sh('exit', 'conntrack -L -f ipv6 -p udp -d fd91:3::7 --src-nat')).stdout;
    await eventually('the flow is masqueraded', async () => (await flow()) !== '');
    await site.sh(
      'exit',
      'ip address add fd91:3::7/128 dev lan0 nodad; ip route add fd91:3::2 dev lan0 metric 2',
    );
    site.spawn('exit', 'serve', 'fd91:3::7');
    await eventually('the server replies', async () => /ASSURED/.test(await flow()));
    await site.sh('exit', 'ip address flush dev lan0 scope global');
    await sleep(3_000);
    t.same(site.leaks(), []);
  },
);
