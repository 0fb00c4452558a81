import t from 'tap';
import { hasNoDirectWay } from '../../../cli/setup/propose-reject.ts';

const OUT = { device: 'wan0', gateway: '198.51.100.1' };

for (const [name, expected, exit, ways] of [
  ['private servers behind a public exit', true, '203.0.113.2', { '10.2.0.0/16': OUT, 'fd02::/64': {} }],
  ['public servers', false, '203.0.113.2', { '10.2.0.0/16': OUT, '192.0.2.0/24': OUT }],
  ['a private line to the exit', false, '10.9.0.2', { '10.2.0.0/16': OUT }],
  ['a line of their own', false, '203.0.113.2', { '10.2.0.0/16': { device: 'mpls0', gateway: '10.0.0.1' } }],
  ['a router of their own', false, '203.0.113.2', { '10.2.0.0/16': { ...OUT, gateway: '198.51.100.9' } }],
])
  t.test(name, async (t) => {
    const site = {
      ways: Object.entries({ ...ways, [exit]: OUT }).map(([network, way]) => ({ network, ...way })),
    };
    t.equal(hasNoDirectWay(site, Object.keys(ways), exit), expected);
  });
