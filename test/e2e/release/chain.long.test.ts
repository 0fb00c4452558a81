/** A hub is upgraded between two released spokes. Wide routes lead in both directions between it and west. */
import t from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { releaseCommand, releasesToTest } from '../../../ops/lab/release.ts';
import { createSites, within } from '../topologies/site.ts';

for (const release of releasesToTest())
  t.test(`a hub between spokes of ${release}`, { timeout: 600_000 }, async (t) => {
    const program = await releaseCommand(release);
    const lines = { east: 'public', west: 'public', hub: 'public' } as const;
    const s = await createSites(t, lines, { programOf: async () => program });
    const { lab } = s;
    const addRoute = (site: string, path: string, dest_cidr: string) =>
      s.call(site, 'POST', `${path}/routes`, { routes: [{ priority: 100, dest_cidr }] });
    const leavesAt = async (from: string, to: string, address: string) => {
      for (const protocol of ['tcp', 'udp'] as const)
        await within(
          `${protocol} from ${from} to ${to} leaves at ${address}`,
          async () => (await s.send(from, to, protocol)) === address,
        );
    };
    await s.addService('east', 'hub', {}, ['hub', 'west']);
    // The wide routes cover the LANs, 10.91.1.0/24 to 10.91.5.0/24. A narrow one for east only makes the service.
    const [toWest, toHub] = [
      await s.addService('hub', 'west', {}, ['east']),
      await s.addService('west', 'hub', {}, ['east']),
    ];
    await addRoute('hub', toWest, '10.91.0.0/21');
    await addRoute('west', toHub, '10.91.0.0/21');
    const delivered = async () => {
      await leavesAt('east', 'hub', s.lanOf('hub').gateway);
      await leavesAt('west', 'hub', s.lanOf('hub').gateway);
      await leavesAt('hub', 'west', s.lanOf('west').gateway);
      await leavesAt('east', 'west', lab.host('hub').address.ipv4);
    };
    await t.resolves(delivered(), 'before the upgrade');

    await s.memberOf('hub').agent.stop();
    await lab.startAgent('hub', { program: arcticCommand(), env: { ADVERTISE_ADDRESS: '' } });
    await t.resolves(delivered(), 'the same traffic arrives the same way afterwards');
    await addRoute('hub', toWest, s.lanOf('west').network);
    await t.resolves(leavesAt('east', 'west', s.lanOf('west').gateway), 'a narrow route chains them');
  });
