/** A site with a pair of lines, and one way to use them. */
import { createCluster } from '../../../test/e2e/scenes/cluster.ts';
import { createUplinkCluster } from '../../../test/e2e/scenes/uplinks.ts';
import { createLab, type Lab, type LinkOptions } from '../../lab/lab.ts';
import { ipBatch } from '../../lab/namespaces.ts';
import { SECOND_CLIENT } from '../../lab/second-client.ts';
import { findLine } from '../../lab/uplinks.ts';
import { equipSites, SERVER, type Sites } from '../lines/sites.ts';
import { addService } from '../tcp-lab.ts';
import type { Pair } from './pairs.ts';

async function alone(line: LinkOptions): Promise<Sites> {
  const cluster = await createCluster({ uplinks: { entry: [line] } });
  await addService(cluster, 'auto', SERVER);
  return equipSites(cluster.lab, 'auto', line);
}

const slower = ([first, second]: Pair): LinkOptions => (first.delayMs >= second.delayMs ? first : second);

/** `program`: another `arctic` than that of this tree. */
export async function both(
  pair: Pair,
  transport: string,
  standbys: readonly string[] = [],
  program?: string,
): Promise<Sites> {
  const cluster = await createUplinkCluster({
    uplinks: { entry: pair },
    standbys,
    ...(program && { programOf: async () => [program] }),
  });
  await addService(cluster, transport, SERVER);
  return equipSites(cluster.lab, transport, slower(pair));
}

/** The client's second address is routed over the second line. */
async function addSubflow(lab: Lab): Promise<void> {
  const { own, provider } = findLine(lab, 'entry/wan1');
  const run = (host: string, ...commands: string[]) => ipBatch(commands, lab.host(host).namespace);
  await run(
    'entry',
    `route add default via ${provider.ipv4} table 2`,
    `rule add from ${SECOND_CLIENT} table 2`,
  );
  await run('core', `route add ${SECOND_CLIENT} via ${own.ipv4}`);
  await run('client', `mptcp endpoint add ${SECOND_CLIENT} dev eth0 subflow`);
}

/** `first` and `second` are `auto` on one line, without uplinks. `standby` is `auto` with the second line as a standby. */
export const WAYS: Readonly<Record<string, (pair: Pair) => Promise<Sites>>> = {
  first: ([line]) => alone(line),
  second: ([, line]) => alone(line),
  async mptcp(pair) {
    const sites = await equipSites(await createLab({ uplinks: { entry: pair } }), 'bbr-mptcp', slower(pair));
    await addSubflow(sites.lab);
    return sites;
  },
  tcp: (pair) => both(pair, 'tcp'),
  kcp: (pair) => both(pair, 'kcp'),
  auto: (pair) => both(pair, 'auto'),
  standby: (pair) => both(pair, 'auto', ['entry/wan1']),
};
