/** The hub's own routes reach the welcome and the decision on a new branch, also on another full member. */
import t from 'tap';
import { askForWelcome } from '../../../src/identity/welcome.ts';
import { untilSame } from '../../cluster/fork.ts';
import { call, run } from '../../cluster/world.ts';
import { withSimulatedCluster } from './cluster.ts';
import { LAN } from './contract.ts';
import { SITES_PLAN } from './plans.ts';

const VLAN = '172.20.5.0/24';
const STATIC = 4;

await t.test('a VLAN behind an inner router of the hub', (t) =>
  withSimulatedCluster({ ...SITES_PLAN, behindNat: [], workloads: [] }, 1, async (cluster, world) => {
    const { acts, peers, request } = cluster;
    const { rt } = world.host('hq').kernel.other;
    const oif = (await rt.links()).find(({ name }) => name === LAN).index;
    const route = { family: 'ipv4', table: 254, type: 'unicast', protocol: STATIC, oif } as const;
    await rt.addRoute({ ...route, destination: VLAN, gateway: '10.91.1.2' });
    await call(cluster, 'hq', 'PUT', `/v1/peers/${peers.rome}`, { role: 'full' });
    await run(cluster, 'hq', 'sites', 'delete', 'paris', '--yes');
    await call(cluster, 'hq', 'DELETE', `/v1/peers/${peers.paris}`);
    await acts.destroy('paris');
    await untilSame(cluster, 'rome');

    const invite = async (member: string) =>
      (await call(cluster, member, 'POST', '/v1/invitations', {})).token;
    async function takenBy(member: string) {
      const [secret] = (await invite(member)).split('@');
      const asking = askForWelcome(secret, await call(cluster, member, 'GET', '/v1/welcome'), world.random);
      return asking.open((await call(cluster, member, 'POST', '/v1/welcome', asking.request)).sealed).sites
        .taken;
    }
    for (const member of ['hq', 'rome'])
      t.strictSame(
        (await takenBy(member)).filter(({ cidr }) => cidr === VLAN),
        [{ cidr: VLAN, owner: 'a route at hq', kind: 'route' }],
        `the welcome of ${member}`,
      );
    const mend = await acts.cut(['hq/wan0', 'hq/wan1']);
    await t.rejects(takenBy('rome'), /503 .*the hub hq does not respond/);
    await mend();

    // An older branch joins whatever its welcome says.
    await acts.replace('paris', await invite('hq'));
    const claim = (cidr: string) =>
      request('paris', 'POST', '/v1/sites/join', { body: { networks: [cidr] } });
    t.match(await claim('172.20.0.0/20'), { status: 400, text: /overlaps 172.20.5.0\/24 of a route at hq/ });
    await rt.addRoute({
      ...route,
      destination: '172.21.0.0/24',
      gateway: world.host('paris').wires[0].address,
    });
    t.match(await claim('172.21.0.0/24'), { status: 200 }, 'a route through the branch leads nowhere else');
  }),
);
