/** The head office names an uplink that a branch cannot use, and takes it back. */
import type { Answer } from '../../../cli/answers.ts';
import type { Site } from '../../cluster/contract.ts';
import { untilSame } from '../../cluster/fork.ts';
import { restart } from '../../cluster/upsets.ts';
import { call, retried } from '../../cluster/world.ts';
import { type RealWorld, sh } from './cluster.ts';

const DEAD_LINE = `ip link add wan9 up arp off type veth peer name nowhere; ip link set nowhere up
ip address add 192.0.2.2/24 dev wan9; ip route add default via 192.0.2.1 metric 900`;

/** The uplink looks usable, and leads nowhere. The branch is switched off and on meanwhile, so that no older connection brings the correction. */
export const nameWrongUplink = (world: RealWorld, site: Site) =>
  world.during([`misled ${site}`, `redeclared ${site}`], async () => {
    const path = `/v1/peers/${world.peers[site]}`;
    const { uplinks, standby_uplinks } = await retried(world, `hq shows ${site}`, () =>
      call<Answer<'GET /v1/peers/:id'>>(world, 'hq', 'GET', path),
    );
    const set = (body: object) =>
      retried(world, `hq sets the uplinks of ${site}`, () => call(world, 'hq', 'PUT', path, body));
    await sh(world, site, DEAD_LINE);
    await set({ uplinks: ['wan9'], standby_uplinks: [] });
    await world.sleep(3_000);
    await restart(world, site);
    await world.lasts();
    await set({ uplinks, standby_uplinks });
    await untilSame(world, site);
    await sh(world, site, 'ip link delete wan9');
  });
