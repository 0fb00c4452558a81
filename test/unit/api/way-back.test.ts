import t from 'tap';
import type { LocalNetwork } from '../../../projections/desired/local-networks.ts';
import { checkWayBack } from '../../../src/api/way-back.ts';

t.test("this site's own servers are no clients, although a hub may show them", async (t) => {
  const checks = await checkWayBack(
    { answers: async (_, source) => source === undefined, neighbours: async () => [] },
    {
      clients: ['10.1.0.12/32', '10.20.0.0/16', '10.3.0.0/24'],
      destinations: ['10.1.0.11/32'],
      served: ['10.1.0.11/32', '10.20.0.0/16'],
      suspect: undefined,
      local: [{ cidr: '10.1.0.0/24', address: '10.1.0.1' } as LocalNetwork],
    },
  );
  t.same(checks, [{ server: '10.1.0.11', network: '10.3.0.0/24', via: '10.1.0.1', returns: false }]);
});
