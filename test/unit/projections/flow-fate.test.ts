/** What `which` says about flows that only the far site decides. The real drops are in e2e/topologies/same-subnet. */
import t from 'tap';
import { hostCidr } from '../../../projections/desired/local-networks.ts';
import { fateOf, NO_FACTS, withOutages } from '../../../projections/flow/fate.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import { createOffices } from '../commands/offices.ts';
import { createStoredSites } from '../commands/stored-sites.ts';

const fate = ({ views }, entry, source, destination) =>
  atOnce(
    fateOf(
      views,
      entry,
      { source: source && hostCidr(source), destination: hostCidr(destination) },
      NO_FACTS,
    ),
  );

t.test('a mapped site drops the clients that have its subnet, until they have a second prefix', async (t) => {
  const host = createOffices(t);
  const paris = host.branch('paris', '192.168.1.0/24');
  const shop = host.branch('shop', '192.168.1.0/24=10.201.2.0/24');
  const rome = host.branch('rome', '10.2.0.0/24');
  for (const source of ['192.168.1.7', undefined])
    t.match(fate(host, paris, source, '10.201.2.9'), {
      outcome: 'denied',
      text: 'arctic sites update paris --add-networks 192.168.1.0/24=PREFIX',
    });
  t.equal(fate(host, rome, '10.2.0.7', '10.201.2.9').outcome, 'allowed');

  host.update('paris', { add_networks: ['192.168.1.0/24=10.201.5.0/24'] });
  t.equal(fate(host, paris, '192.168.1.7', '10.201.2.9').outcome, 'allowed');
  t.equal(fate(host, shop, '10.201.2.9', '10.201.5.7').outcome, 'allowed');
  t.equal(fate(host, rome, '10.2.0.7', '192.168.1.7').outcome, 'allowed');
  t.match(fate(host, rome, '10.2.0.7', '10.201.5.7'), { outcome: 'denied', text: 'Connect to 192.168.1.7' });
});

t.test('before the upgrade too, a flow is down with its far site', async (t) => {
  const host = createStoredSites(t);
  host.store('paris', 'hq');
  host.store('hq', 'rome');
  const { paris, rome } = host.peers;
  const during = withOutages(
    fate(host, paris, '10.1.0.7', '10.2.0.9'),
    (gateway) => gateway === rome,
    () => undefined,
  );
  t.match(during, { outcome: 'down', text: 'rome cannot be reached' });
});
