/** Measures a hub whose branches are all connected: at rest, with a little traffic from each, and through a restart. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { CLIENT_NETWORK } from '../../lab/lab.ts';
import { lanHostOf } from '../../lab/topology.ts';
import { record } from '../figures/record.ts';
import { LIMIT_MS } from './arctic.ts';
import { cpuSeconds, openHub, residentMB } from './hub.ts';
import type { Client } from './stand-ins/contract.ts';
import { addStandIns } from './stand-ins/crowd.ts';
import type { Order, Tally } from './stand-ins/traffic-process.ts';

export interface ConnectedOptions {
  readonly branches: number;
  readonly kind: 'stand-ins' | 'agents';
  /** The length of each measurement. */
  readonly seconds: number;
  readonly profile: string | undefined;
}

/** From 10 ms on, `auto` chooses KCP, as on real lines. */
const HUB_LINE = { rateMbit: 1_000, delayMs: 10 };
/** Gossip and the engines rest a minute after the last change and the last traffic. The relay then needs 65 s to shrink its pools. */
const SETTLE_MS = 80_000;
const WARM_UP_MS = 15_000;

async function startTraffic(server: Client, clients: readonly Client[]) {
  const program = fileURLToPath(new URL('./stand-ins/traffic-process.ts', import.meta.url));
  const execArgv = ['--import=tsx', '--no-warnings'];
  const child = fork(program, [JSON.stringify([server, ...clients])], { execArgv });
  await once(child, 'message');
  const ask = async (order: Order): Promise<Tally> => {
    child.send(order);
    return (await once(child, 'message'))[0];
  };
  return Object.assign(ask, { [Symbol.dispose]: () => void child.kill() });
}

export async function measureConnected({
  branches,
  kind,
  seconds,
  profile,
}: ConnectedOptions): Promise<void> {
  const names = Array.from({ length: kind === 'agents' ? branches : 1 }, (_, at) => `branch${at}`);
  const hub = await openHub(names, { standby: false, profile, line: HUB_LINE });
  const { lab } = hub;
  function report(figures: Readonly<Record<string, number>>): void {
    record('connected', `${branches} ${kind}`, figures);
    const texts = Object.entries(figures).map(([name, value]) => `${name} ${Number(value.toFixed(2))}`);
    console.log(`${branches} ${kind}: ${texts.join('; ')}`);
  }
  function lanOf(agent: string): Client {
    const { namespace, address } = lab.host(lanHostOf(['hq', ...names], agent));
    return { namespace, address: address.ipv4 };
  }

  async function addBranches(): Promise<readonly Client[]> {
    if (kind === 'agents') {
      for (const name of names) await hub.join(name);
      return names.map(lanOf);
    }
    const shops = await hub.whileStopped((log) => addStandIns(lab, log, branches, CLIENT_NETWORK.ipv4));
    return shops.map(({ namespace, address }) => ({ namespace, address }));
  }

  async function measureLoad(name: string): Promise<void> {
    await hub.saveProfile();
    const before = [cpuSeconds(hub.agent()), cpuSeconds(hub.agent(), 'main')] as const;
    await sleep(seconds * 1_000);
    report({
      [`${name}, % of a core`]: (100 * (cpuSeconds(hub.agent()) - before[0])) / seconds,
      [`${name}, main thread`]: (100 * (cpuSeconds(hub.agent(), 'main') - before[1])) / seconds,
      [`${name}, MB`]: residentMB(hub.agent()),
    });
    await hub.saveProfile(`${name}-${branches}`);
  }

  try {
    using traffic = await startTraffic(lanOf('hq'), await addBranches());
    /** Waits until so many branches have had answers of both protocols. */
    async function answered(count: number): Promise<void> {
      for (const deadline = Date.now() + LIMIT_MS; Date.now() < deadline; await sleep(50))
        if (Object.values(await traffic('tally')).every(({ clients }) => clients >= count)) return;
      throw new Error(`branches lack answers: ${JSON.stringify(await traffic('tally'))}`);
    }
    await hub.settle(WARM_UP_MS);
    await traffic('begin');
    await answered(branches);
    await hub.saveProfile(`first-${branches}`);
    await traffic('pause');
    await hub.settle(SETTLE_MS);
    await measureLoad('idle');
    const [cpu, begun] = [cpuSeconds(hub.agent()), performance.now()];
    await hub.ask('status');
    report({
      'status, s': (performance.now() - begun) / 1_000,
      "status, s of the hub's CPU": cpuSeconds(hub.agent()) - cpu,
    });
    await hub.saveProfile(`status-${branches}`);

    await traffic('begin');
    await sleep(WARM_UP_MS);
    await traffic('begin');
    await measureLoad('busy');
    await traffic('pause');
    await sleep(2_000);
    const { datagrams, requests } = await traffic('tally');
    report({
      'answered datagrams, %': (100 * datagrams.answered) / datagrams.sent,
      'answered requests, %': (100 * requests.answered) / requests.sent,
    });

    await hub.agent().stop();
    await traffic('begin');
    const startedAt = performance.now();
    await hub.start();
    for (const [name, count] of Object.entries({ first: 1, all: branches })) {
      await answered(count);
      report({
        [`start to ${name}, s`]: (performance.now() - startedAt) / 1_000,
        [`start to ${name}, s of CPU`]: cpuSeconds(hub.agent()),
      });
    }
    await hub.saveProfile(`start-${branches}`);
  } finally {
    await lab.destroy();
  }
}
