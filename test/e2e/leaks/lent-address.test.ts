/** An IPv6 socket keeps sending from an address that its host has lost. The replies come out of the tunnel, and must not go on. */
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { eventually } from '../scenes/cluster.ts';
import { createSite } from './site.ts';

t.test(
  'an entry loses the address of its own flow, and conntrack the flow',
  { timeout: 200_000 },
  async (t) => {
    const shape = {
      routes: 'destination',
      transparent: false,
      owner: true,
      back: undefined,
      hub: false,
    } as const;
    const site = await createSite(t, shape);
    await site.flows();
    await site.sh(
      'entry',
      'ip -6 route replace default via fd91:2::2; ip address add fd92::77/128 dev wan0 nodad',
    );
    const client = site.spawn('entry', 'ask', 'fd92::77,fd91:3::2');
    await eventually('the server replies', async () => client.output().includes('udp>'), 60_000);
    await site.sh('entry', 'ip address del fd92::77/128 dev wan0');
    await sleep(3_000);
    t.same(site.leaks(), [], 'while conntrack knows the flow');
    await site.sh('entry', 'conntrack -F');
    await sleep(1_000);
    const tunneled = site.leaks().filter((one) => !one.includes(' protocol 6 '));
    t.same(tunneled, [], 'the flows of the tunnel, after a flush');
  },
);
