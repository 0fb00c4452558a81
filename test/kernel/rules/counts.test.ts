/** Counts the chains and rules that one packet meets on a gateway of connected offices, by the kernel's own trace. */
import { join } from 'node:path';
import t from 'tap';
import { joinByVeth, makeSpaces } from '../netns.ts';
import { endOpenerTest, GATEWAYS, makeGateway, withRules } from './gateways.ts';

/** Base chains, and the rules for a request and for its reply. Lower a number when you can; a higher one costs every packet. */
const BUDGET = {
  'unrouted TCP': [13, 16, 16],
  'unrouted TCP, IPv6': [13, 22, 22],
  'TCP to the gateway': [13, 18, 34],
  'unrouted UDP': [13, 17, 17],
  'unrouted UDP, IPv6': [13, 22, 22],
  'UDP to the gateway': [13, 22, 35],
  'carried at the entry': [13, 24, 32],
  'carried at the exit': [13, 30, 25],
  'tunneled at the entry': [13, 37, 37],
  'tunneled at the exit': [13, 37, 37],
  'a stream unrouted': [13, 55],
  'a stream at the entry': [13, 37],
  'a stream at the exit': [13, 37],
  "the relay's link": [13, 41, 29],
  "the tunnel's datagrams": [13, 44, 44],
};

const RULES = [
  { action: 'deny', from: ['all'], to: ['all'] },
  { action: 'allow', from: ['hq', 'paris'], to: ['hq', 'paris'] },
  ...Array.from({ length: 998 }, (_, at) => ({
    action: 'allow',
    from: [`10.8.${at % 250}.0/24`],
    to: [`10.9.0.${at >> 2}/32`],
    ports: String(1_000 + at),
  })),
];

/** `extra`: the forward rules add a base chain to the budget. It costs an unrouted packet one rule, and others up to two. */
async function count(t, configure, extra = 1) {
  const [lan, wan, far] = await makeSpaces(t, 'lan', 'wan', 'far');
  const { gateway, kernel } = await makeGateway(t, configure, async (gateway) => {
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
  await endOpenerTest(kernel);
  // With forward rules, only the relay could give a SYN to the listener of trace.py.
  await gateway.exec('nft', 'insert rule inet arctic claimed goto apply');

  const paths = [gateway, lan, wan, far].map(({ path }) => path);
  const counts = JSON.parse(
    await gateway.exec('python3', '-S', join(import.meta.dirname, 'trace.py'), ...paths),
  );
  for (const [flow, [maxChains, ...maxRules]] of Object.entries(BUDGET))
    for (const [at, direction] of ['request', 'reply'].slice(0, maxRules.length).entries()) {
      const { chains, rules, path } = counts[`${flow}, ${direction}`];
      const isWithin =
        chains > 0 &&
        chains <= maxChains + extra &&
        rules <= maxRules[at] + extra * (flow.includes('unrouted') ? 1 : 2);
      t.ok(isWithin, `${flow}, ${direction}: ${chains} base chains, ${rules} rules`, { path });
    }
}

await t.test('connected offices', (t) => count(t, GATEWAYS.offices));
await t.test('with 1,000 access rules', (t) => count(t, withRules(GATEWAYS.offices, RULES)));
await t.test('with skipped forward rules', (t) => count(t, GATEWAYS['offices-skip'], 0));
await t.test('with a blocked network', (t) => count(t, GATEWAYS['offices-former']));
