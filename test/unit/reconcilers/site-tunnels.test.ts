import t from 'tap';
import { createProjections } from '../../../projections/runner.ts';
import { hostWord } from '../../../src/kernel/nft/expressions.ts';
import { createTunnelConfig } from '../../../src/reconcilers/iptun/config.ts';
import { planPeers } from '../../../src/reconcilers/iptun/peers.ts';
import { marksOfServices } from '../../../src/rules/tunnel/desired.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import { createOffices } from '../commands/offices.ts';
import { desiredIn } from './kernel-reconcilers.ts';

t.test("a route as long as a site's network is no drift of the tunnel", async (t) => {
  const { hq, log, clock, branch, change, service } = createOffices(t);
  branch('paris', '10.1.0.0/24');
  const routes = [{ priority: 100, dest_cidr: '10.77.0.0/24' }];
  change({ kind: 'add_routes', service: service('first-paris').id, routes });
  const projections = createProjections({ localPeer: hq }, { log, clock });
  projections.start();
  t.teardown(() => projections.stop());
  const desired = desiredIn(projections);
  const parts = Object.fromEntries(['firewall', 'iptun', 'tproxy'].map((name) => [name, desired.part(name)]));
  const values = new Map([...marksOfServices(parts)].map(([id, mark]) => [id, hostWord(mark)]));
  const [wanted, held] = [0, 1].map(() => atOnce(createTunnelConfig(() => undefined)(parts, values)));
  t.equal(wanted.peers[0].policy.entries.classes.length, 2);
  t.strictSame(planPeers(wanted, held).differences, []);
});
