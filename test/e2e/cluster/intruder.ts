/** A branch writes seeded packets into its tunnels, for hosts to which it has no route. Captures in their networks must see none. */
import { setTimeout as sleep } from 'node:timers/promises';
import { lanHostOf } from '../../../ops/lab/topology.ts';
import type { Site } from '../../cluster/contract.ts';
import { addressesAt, WIZARD_PLAN as plan } from '../../cluster/plan.ts';
import { drawPackets, numbered, PACKETS } from '../../kernel/iptun/packets.ts';
import { eventually } from '../scenes/cluster.ts';
import type { RealWorld } from './cluster.ts';

/** Only the depot's service leads to the first host, and no service to the second. */
const CLOSED = [addressesAt(plan, 'hq', 13), addressesAt(plan, 'hq', 2)];
const ROUNDS = 5;
const PACKETS_A_ROUND = 100;

export async function intrude({ lab, fraction, complain }: RealWorld, site: Site): Promise<void> {
  const captures = (['hq', 'dr'] as const).map((one) =>
    lab.spawn(lanHostOf(plan.sites, one), [...PACKETS, 'watch']),
  );
  await eventually(
    'the captures start',
    async () => captures.every((one) => one.output().includes('ready')),
    60_000,
  );
  // The services of the head office lead to these, so its tunnel takes their packets for answers.
  const servers = [10, 11, 12].map((host) => addressesAt(plan, site, host));
  const packets = numbered(drawPackets(fraction, ROUNDS * PACKETS_A_ROUND, servers, CLOSED), 0);
  for (let at = 0; at < packets.length; at += PACKETS_A_ROUND) {
    const round = JSON.stringify(packets.slice(at, at + PACKETS_A_ROUND));
    // Another step may stop the agent, and its devices go with it.
    for (const device of (await lab.exec(site, ['ip', '-br', 'link'])).stdout.match(/^arctun\w+/gm) ?? [])
      await lab.exec(site, [...PACKETS, 'send', device, round], { check: false });
    await sleep(1_000);
  }
  for (const capture of captures) {
    for (const number of capture.output().match(/^\d+$/gm) ?? [])
      complain(`a closed network sees ${JSON.stringify(packets[Number(number)])}`);
    await capture.stop();
  }
}
