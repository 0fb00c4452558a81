import t from 'tap';
import { offersOf, otherFamily } from '../../../cli/setup/far-networks.ts';

/** `wan0=A,B lan0=C`; wan0 leads to the other host. */
const networks = (text: string) =>
  text.split(' ').flatMap((part) => {
    const [name = '', cidrs = ''] = part.split('=');
    const leads_to = name === 'wan0' ? ['self'] : [];
    return cidrs.split(',').map((cidr) => ({ interface: name, address: '', cidr, leads_to }));
  });
const DUAL = 'wan0=198.51.100.0/24 lan0=10.1.0.0/24,2001:db8:1::/64';
const sites = (theirs: string, own = DUAL, routed: string[] = []) => ({
  self: 'self',
  own: networks(own),
  theirs: networks(theirs),
  routed,
});

t.test("the default is the servers' network, in both families", async (t) => {
  for (const [theirs, expected, own] of [
    ['wan0=10.20.0.0/24 lan0=2001:db8:2::/64,10.2.0.0/24', '10.2.0.0/24,2001:db8:2::/64'],
    ['wan0=203.0.113.0/24 wan1=192.0.2.0/24 docker0=172.17.0.0/16 lan0=10.2.0.0/24', '10.2.0.0/24'],
    ['wan0=10.20.0.0/30 dmz0=192.0.2.0/24', '192.0.2.0/24'],
    ['wan0=10.2.0.0/24 docker0=172.17.0.0/16', '10.2.0.0/24'],
    ['wan0=10.2.0.0/24,fd02::/64', '10.2.0.0/24', 'wan0=10.1.0.0/24'],
    ['wan0=203.0.113.0/24,2001:db8:f::/64', undefined],
    ['wan0=10.20.0.0/30', undefined],
    ['wan0=10.1.0.0/24,fd02::/64', undefined],
  ] as const)
    t.equal(
      offersOf(sites(theirs, own))
        .find(({ isLikely }) => isLikely)
        ?.cidrs.join(),
      expected,
      theirs,
    );
});

t.test('the family that no route takes is named, and offered next', async (t) => {
  const theirs = 'wan0=10.20.0.0/24,fd20::/64 lan0=10.2.0.0/24,fd02::/64';
  const half = sites(theirs, DUAL, ['10.2.0.8/32']);
  t.strictSame(otherFamily(half, half.routed), ['fd02::/64']);
  t.strictSame(otherFamily(sites(theirs, DUAL, ['10.2.0.0/16', 'fd02::/48']), ['10.2.0.0/16']), []);
  t.strictSame(offersOf(sites(theirs, DUAL, ['10.2.0.0/16']))[0]?.cidrs, ['fd02::/64']);
});
