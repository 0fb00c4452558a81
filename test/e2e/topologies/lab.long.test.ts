/** The other tests of this folder prove nothing if the lab's NAT lets more through than a real one. */
import t from 'tap';
import { createLab } from '../../../ops/lab/lab.ts';
import { createNat } from '../../../ops/lab/nat.ts';
import { sourceSeen, startSourceEcho } from '../scenes/source-echo.ts';

t.test('each kind of line', async (t) => {
  const agents = ['hub', 'mobile', 'cloud', 'first', 'second'];
  const lab = await createLab({ agents, sites: true, link: { rateMbit: 1_000, delayMs: 2 } });
  t.teardown(() => lab.destroy());
  const nat = createNat(lab, agents);
  await nat.setLines({
    mobile: 'cgnat',
    cloud: 'one-to-one',
    first: { forwards: { 7000: 7000 } },
    second: { forwards: {}, beside: 'first' },
  });
  await Promise.all(agents.map((site) => startSourceEcho(lab, site)));
  const inside = (site: string) => lab.host(site).address.ipv4;
  const seen = (from: string, address: string) => sourceSeen(lab, from, address, 'udp');

  for (const site of agents.slice(1)) {
    t.equal(await sourceSeen(lab, site, inside('hub'), 'tcp'), nat.addressOf(site), `${site} dials out`);
    t.equal(await seen('hub', inside(site)), undefined, `the private address of ${site} is not routed`);
  }
  t.equal(await seen('hub', nat.addressOf('mobile')), undefined);
  t.equal(await seen('mobile', nat.addressOf('cloud')), nat.addressOf('mobile'));
  t.equal(await seen('cloud', nat.addressOf('first')), nat.addressOf('cloud'));
  t.equal(await seen('cloud', inside('first')), undefined);
  t.equal(await seen('second', inside('first')), inside('second'), 'neighbours use private addresses');
  t.equal(await seen('second', nat.addressOf('first')), undefined, 'there is no hairpin');
  await nat.setLines({ mobile: 'public' });
  t.equal(await seen('hub', inside('mobile')), inside('hub'));
});
