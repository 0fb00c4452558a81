import t from 'tap';
import { networksOf } from '../../../src/console/site-networks.ts';

const [HQ, PARIS, ROME] = ['10.0.0.0/24', '10.1.0.0/24', '10.2.0.0/24'];
const service = (source_peer_id, target_peer_id, ...pairs) => ({
  source_peer_id,
  target_peer_id,
  route_count: pairs.length,
  routes: pairs.map(([source_cidr, dest_cidr]) => ({ source_cidr, dest_cidr })),
});
const cards = (sites, ...services) => sites.map((site) => networksOf(site, { sites, services }, 3));

t.test('a network belongs to the end of its chain', async (t) => {
  const sites = [{ id: 'hq' }, { id: 'paris' }, { id: 'rome' }];
  t.strictSame(
    cards(sites, service('paris', 'hq', [PARIS, HQ], [PARIS, ROME]), service('hq', 'rome', [PARIS, ROME])),
    [[HQ], [PARIS], [ROME]],
  );
});

t.test('or to the peer that declares it', async (t) => {
  const sites = [{ id: 'hq' }, { id: 'paris' }, { id: 'rome', client_networks: [ROME] }];
  t.strictSame(cards(sites, service('paris', 'hq', [null, HQ], [null, '10.2.0.9/32'])), [
    [HQ],
    ['any client'],
    [ROME],
  ]);
});
