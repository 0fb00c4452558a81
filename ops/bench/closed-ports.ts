/**
 * Only the exit's API port is open, beside `tcp` with all ports, in turns. Needs root and `npm run build`; takes three minutes.
 *
 *   node --import=tsx ops/bench/closed-ports.ts [--rounds=3] [--seconds=15] [--mbit=20] [--rtt=60]
 */
import './lab-programs.ts';
import { parseArgs } from 'node:util';
import { callerOf, createCluster, eventually } from '../../test/e2e/scenes/cluster.ts';
import { equipSites, SERVER, type Sites } from './lines/sites.ts';
import { type Figures, LOADS } from './lines/works.ts';
import { describeMachine } from './machine.ts';
import { median, spread } from './statistics.ts';
import { addService } from './tcp-lab.ts';

const option = (value: number) => ({ type: 'string', default: String(value) }) as const;
const { values } = parseArgs({
  options: { rounds: option(3), seconds: option(15), mbit: option(20), rtt: option(60) },
});
function numberOf(name: keyof typeof values): number {
  if (!(Number(values[name]) >= 1)) throw new Error(`--${name} takes a number from 1`);
  return Number(values[name]);
}
const [ROUNDS, SECONDS] = [numberOf('rounds'), numberOf('seconds')];
const LINK = { rateMbit: numberOf('mbit'), delayMs: numberOf('rtt') / 2, queueMs: 200 };
const ONLY_API = `table inet only_api { chain in { type filter hook prerouting priority -500;
  iifname != wan0 accept; tcp dport 8080 accept; meta l4proto { tcp, udp } drop; }; }`;
const COLUMNS = ['down, Mbit/s', 'call p50, ms', 'call p95, ms', 'call loss, %'];

async function createPair(isClosed: boolean): Promise<Sites> {
  const cluster = await createCluster({ link: LINK });
  if (isClosed) await cluster.lab.exec('exit', ['nft', ONLY_API]);
  await addService(cluster, 'tcp', SERVER);
  const path = `/v1/peers/${cluster.member(1).identity.peer_id}`;
  const fallbacks = async () => JSON.parse(await callerOf(cluster.member(0))('GET', path)).fallbacks ?? [];
  await eventually(
    'the ports are found',
    async () => (await fallbacks()).length === (isClosed ? 2 : 0),
    60_000,
  );
  return equipSites(cluster.lab, 'tcp', LINK);
}

console.log(`${describeMachine()}\n${LINK.rateMbit} Mbit/s, ${2 * LINK.delayMs} ms, ${ROUNDS} rounds\n`);
const pairs: { readonly sites: Sites; readonly rounds: Figures[] }[] = [];
try {
  for (const isClosed of [false, true]) pairs.push({ sites: await createPair(isClosed), rounds: [] });
  for (let round = 0; round < ROUNDS; round += 1)
    for (const { sites, rounds } of round % 2 === 0 ? pairs : pairs.toReversed()) {
      rounds.push((await LOADS['eight']?.run(sites, SECONDS)) ?? {});
      await sites.drain();
    }
  console.log(
    "| 8 downloads and a call | all ports | only the API's port | ratio | difference |\n|---|---|---|---|---|",
  );
  for (const column of COLUMNS) {
    const [open = [], closed = []] = pairs.map(({ rounds }) =>
      rounds.map((one) => one[column] ?? Number.NaN),
    );
    const ratio = median(open) > 0 ? (median(closed) / median(open)).toFixed(2) : '-';
    const difference = (median(closed) - median(open)).toFixed(1);
    console.log(`| ${column} | ${spread(open, 1)} | ${spread(closed, 1)} | ${ratio} | ${difference} |`);
  }
} finally {
  for (const { sites } of pairs) await sites.lab.destroy();
}
