/** Counts the chains and rules that one packet meets on a gateway of connected offices, by the kernel's own trace. */
import { join } from 'node:path';
import t from 'tap';
import { TESTING } from '../../../src/rules/tunnel/openers.ts';
import { TUNNEL_TABLE } from '../../../src/rules/tunnel/table.ts';
import { joinByVeth, makeSpaces } from '../netns.ts';
import { GATEWAYS, makeGateway } from './gateways.ts';

/** Base chains, and the rules for a request and for its reply. Lower a number when you can; a higher one costs every packet. */
const BUDGET = {
  'unrouted TCP': [11, 14, 14],
  'unrouted TCP, IPv6': [11, 20, 20],
  'TCP to the gateway': [11, 16, 34],
  'unrouted UDP': [11, 15, 15],
  'unrouted UDP, IPv6': [11, 20, 20],
  'UDP to the gateway': [11, 20, 35],
  'carried at the entry': [11, 22, 32],
  'carried at the exit': [11, 31, 23],
  'tunneled at the entry': [11, 35, 35],
  'tunneled at the exit': [11, 35, 35],
  'a stream unrouted': [11, 53],
  'a stream at the entry': [11, 35],
  'a stream at the exit': [11, 35],
  "the relay's link": [11, 41, 27],
  "the tunnel's datagrams": [11, 44, 42],
};

const [lan, wan, far] = await makeSpaces(t, 'lan', 'wan', 'far');
const { gateway, kernel } = await makeGateway(t, GATEWAYS.offices, async (gateway) => {
  const join = (name, own, netns, addresses) =>
    joinByVeth({ netns: gateway, name, addresses: own }, { netns, name: 'eth0', addresses });
  await Promise.all([
    join('lan0', ['10.0.0.1/24', 'fd00::1/64'], lan, ['10.0.0.2/24', 'fd00::2/64']),
    join('wan0', ['203.0.113.1/24', '2001:db8::1/64'], wan, ['203.0.113.9/24', '2001:db8::9/64']),
    join('arctun0002', ['192.0.2.1/24'], far, ['192.0.2.2/24', '10.1.0.2/24']),
  ]);
  const via = (...routers) => routers.map((one) => `ip route add default via ${one}`).join(';');
  await Promise.all([
    lan.exec('sh', '-ec', via('10.0.0.1', 'fd00::1')),
    wan.exec('sh', '-ec', via('203.0.113.1', '2001:db8::1')),
    far.exec('sh', '-ec', via('192.0.2.1')),
    gateway.exec('sh', '-ec', `${via('203.0.113.9')}; sysctl -qw net.ipv6.conf.all.forwarding=1`),
  ]);
});
// A new table tests the openers of flows for its first seconds.
await kernel.nft
  .changeTable({ ...TUNNEL_TABLE, sets: [TESTING] }, [
    { kind: 'delete-elements', set: TESTING.name, elements: TESTING.elements },
  ])
  .catch(() => undefined);

const paths = [gateway, lan, wan, far].map(({ path }) => path);
const counts = JSON.parse(
  await gateway.exec('python3', '-S', join(import.meta.dirname, 'trace.py'), ...paths),
);
for (const [flow, [maxChains, ...maxRules]] of Object.entries(BUDGET))
  for (const [at, direction] of ['request', 'reply'].slice(0, maxRules.length).entries()) {
    const { chains, rules, path } = counts[`${flow}, ${direction}`];
    const isWithin = chains > 0 && chains <= maxChains && rules <= maxRules[at];
    t.ok(isWithin, `${flow}, ${direction}: ${chains} base chains, ${rules} rules`, { path });
  }
