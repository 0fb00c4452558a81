import t from 'tap';
import { createKernel } from '../../src/kernel/kernel.ts';
import { makeSpaces } from './netns.ts';

t.test('the kernel filters the listing, and changes flows in any zone', async (t) => {
  const [host] = await makeSpaces(t, 'host');
  const kernel = createKernel({ netnsPath: host.path });
  await kernel.start();
  t.teardown(() => kernel.stop());
  await host.exec(
    'bash',
    '-ec',
    `ip link set lo up; nft 'table ip t {
      chain zones { type filter hook output priority raw; udp dport 1 ct original zone set 7; udp dport 2 ct zone set 8; }
      chain marks { type filter hook output priority 0; udp dport 1-3 ct mark set 0x41600001; }
      chain post { type nat hook postrouting priority 0; udp dport 4 snat to 127.0.0.9; }; }'
    for port in {1..50}; do echo > /dev/udp/127.0.0.1/$port; done`,
  );
  for (const flow of await kernel.flows.find(({ port }) => port <= 4, 'udp'))
    await kernel.flows.setTimeout(flow, 500);
  const extended = await kernel.flows.find(({ timeout }) => timeout > 400, 'udp');
  t.same(extended.map(({ port }) => port).sort(), [1, 2, 3, 4]);
  const marked = { mark: 0x4160_0000, mask: 0xfff0_0000 };
  t.equal(await kernel.flows.forget(() => true, marked), 3);
  t.equal(await kernel.flows.forget(({ source, answeredTo }) => source !== answeredTo, 'source-nat'), 1);
  t.equal(await kernel.flows.forget(() => true), 46);
});
