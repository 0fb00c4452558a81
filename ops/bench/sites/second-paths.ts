/** Two branches that are 10 ms apart and 80 ms from both hubs: the time of a small request, and the pause of a call when its path dies. */
import { setTimeout as sleep } from 'node:timers/promises';
import { compileTool } from '../../lab/build-tools.ts';
import { createLab } from '../../lab/lab.ts';
import { watchPauses } from '../../lab/pauses.ts';
import { record } from '../figures/record.ts';
import { spread } from '../statistics.ts';
import { operatorOf } from './arctic.ts';

const ROUNDS = 3;
/** A path that has failed twice is trusted again after 20 s. */
const RETURN_MS = 30_000;
const OUTAGE_MS = 10_000;
const lineOf = (delayMs: number) => [{ rateMbit: 100, delayMs }];

export async function measureSecondPaths(): Promise<void> {
  const uplinks = { a: lineOf(2.5), b: lineOf(2.5), hq: lineOf(37.5), dr: lineOf(37.5) };
  const lab = await createLab({ agents: Object.keys(uplinks), uplinks });
  const { arctic, found, join, addStandby } = operatorOf(lab);
  const loadtool = await compileTool('loadtool');

  function report(row: string, figure: string, values: readonly number[]): void {
    for (const value of values) record(row, 'arctic', { [figure]: value });
    console.log(`${row}: ${spread(values, 2)} ${figure}`);
  }
  /** Each request has a new connection. */
  async function timeRequests(row: string): Promise<void> {
    const argv = [loadtool, 'crr', lab.host('server').address.ipv4, ...'7000 1 3 200 1000'.split(' ')];
    const times: number[] = [];
    while (times.length < ROUNDS)
      times.push(JSON.parse((await lab.exec('client', argv)).stdout).p50_us / 1e3);
    report(row, 'ms', times);
  }
  /** The provider drops the packets between these pairs of gateways. */
  function cut(...pairs: readonly (readonly string[])[]) {
    const rules = pairs.flatMap((pair) =>
      (['ipv4', 'ipv6'] as const).map((family) => {
        const [ip, ends] = [
          family === 'ipv4' ? 'ip' : 'ip6',
          pair.map((one) => lab.host(one).address[family]),
        ];
        return `${ip} saddr { ${ends} } ${ip} daddr { ${ends} } drop;`;
      }),
    );
    const chain = `chain lines { type filter hook forward priority 0; ${rules.join(' ')} };`;
    return lab.exec('core', [
      'nft',
      `add table inet apart; delete table inet apart; table inet apart { ${chain} }`,
    ]);
  }
  async function timePauses(row: string, ...pairs: readonly (readonly string[])[]): Promise<void> {
    const lengths: number[] = [];
    while (lengths.length < ROUNDS) {
      const pauses = await watchPauses(lab, 100_000);
      await sleep(3_000);
      pauses.forget();
      await cut(...pairs);
      await sleep(OUTAGE_MS);
      lengths.push(pauses.read().call.pause);
      await Promise.all([cut(), pauses.stop()]);
      await sleep(RETURN_MS);
    }
    report(row, 's', lengths);
  }

  try {
    lab.spawn('server', [loadtool, 'serve', '7000']);
    const hub = await lab.startAgent('hq');
    await timeRequests('a request, routed');
    await found(hub);
    await arctic(hub, 'sites connect --direct-paths off');
    for (const name of ['a', 'b']) await join(hub, await lab.startAgent(name));
    await addStandby(hub, await lab.startAgent('dr'));
    await sleep(OUTAGE_MS);
    await timeRequests('a request, through the hub');
    await timePauses('the hub dies', ['hq', 'a'], ['hq', 'b'], ['hq', 'dr']);
    await arctic(hub, 'sites link a b');
    await sleep(OUTAGE_MS);
    await timeRequests('a request, linked');
    await timePauses('the link dies', ['a', 'b']);
  } finally {
    await lab.destroy();
  }
}
