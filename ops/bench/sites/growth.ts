/** Grows a hub: first by real branches, then by branches that are switched off. */
import { setTimeout as sleep } from 'node:timers/promises';
import { networkOfBranch } from '../../../test/closed-branches.ts';
import type { LabAgent } from '../../lab/lab.ts';
import { watchLine } from '../../lab/line-counters.ts';
import { record } from '../figures/record.ts';
import { median } from '../statistics.ts';
import { cpuSeconds, type HubOptions, openHub, residentMB } from './hub.ts';

export interface GrowthOptions extends HubOptions {
  readonly real: number;
  readonly sizes: readonly number[];
  /** The length of each measurement at rest; 0 leaves them out. */
  readonly idleSeconds: number;
}

/** Gossip rests a minute after the last change or lost peer. A hub takes minutes to give up on hundreds of closed branches. */
const SETTLE_MS = 70_000;
const CHANGES = 5;

function report(branches: number, figures: Readonly<Record<string, number>>): void {
  record('growth', String(branches), figures);
  const texts = Object.entries(figures).map(([name, value]) => `${name} ${Number(value.toFixed(2))}`);
  console.log(`${branches} branches: ${texts.join('; ')}`);
}

export async function measureGrowth({ real, sizes, idleSeconds, ...options }: GrowthOptions): Promise<void> {
  const names = Array.from({ length: real + sizes.length }, (_, at) => `branch${at}`);
  const hub = await openHub(names, options);
  const lines: Awaited<ReturnType<typeof watchLine>>[] = [];

  /** Gives the hub's share of a core. */
  async function measureIdle(branches: number): Promise<number> {
    if (idleSeconds === 0) return 0;
    await hub.settle(SETTLE_MS);
    await hub.saveProfile();
    const readLines = () => lines.map((read) => read()).map(({ sent, received }) => sent + received);
    const [bytes, cpu] = [readLines(), cpuSeconds(hub.agent())];
    await sleep(idleSeconds * 1_000);
    const daily = readLines().map((now, at) => (((now - (bytes[at] ?? 0)) / idleSeconds) * 86_400) / 1e6);
    const share = (cpuSeconds(hub.agent()) - cpu) / idleSeconds;
    await hub.saveProfile(`idle-${branches}`);
    report(branches, {
      'line, MB a day': median(daily),
      'idle CPU, %': 100 * share,
      'memory, MB': residentMB(hub.agent()),
    });
    return share;
  }

  /** The hub's CPU time, and the time that the operator waits for the new branch. */
  async function measureJoin(branches: number, name: string, idle = 0) {
    let [agent, seconds]: [LabAgent | undefined, number] = [undefined, 0];
    async function join(): Promise<void> {
      const begun = performance.now();
      agent = await hub.join(name);
      seconds = (performance.now() - begun) / 1_000;
    }
    const cpu = await hub.cpuOf(`join-${branches}`, join, idle);
    report(branches, { 'join, s': cpu, 'setup, s': seconds });
    return agent as LabAgent | undefined;
  }

  /** The questions about the present. The hub's CPU time does not depend on the other load of the machine. */
  async function measureQuestions(branches: number): Promise<void> {
    for (const line of ['status', 'doctor']) {
      const [cpu, begun] = [cpuSeconds(hub.agent()), performance.now()];
      const stdout = await hub.ask(line);
      report(branches, {
        [`${line}, s`]: (performance.now() - begun) / 1_000,
        [`${line}, s of the hub's CPU`]: cpuSeconds(hub.agent()) - cpu,
        [`${line}, lines`]: stdout.split('\n').length - 1,
      });
    }
    const cpu = cpuSeconds(hub.agent());
    const { text } = await hub.agent().request('GET', '/metrics');
    report(branches, {
      'metrics, MB': text.length / 1e6,
      "metrics, s of the hub's CPU": cpuSeconds(hub.agent()) - cpu,
    });
  }

  try {
    for (const name of names.slice(0, real)) {
      await (lines.length === 1 ? measureJoin(2, name) : hub.join(name));
      lines.push(await watchLine(hub.lab, name));
      if (lines.length === 2 || lines.length === real) await measureIdle(lines.length);
    }
    let branches = real;
    for (const [round, size] of sizes.entries()) {
      const start = await hub.grow(size - branches, `start-${size}`);
      report(size, { 'start, s': start, ...(await hub.countRules()) });
      const setNetworks = (at: number) => () =>
        hub.run(
          `sites update shop0 --networks ${networkOfBranch(0)},10.99.${round * 16 + at}.0/24 --timeout 200`,
        );
      // The first change waits until the hub has tried its peers.
      await hub.cpuOf('first-change', setNetworks(0));
      const idle = await measureIdle(size);
      await measureQuestions(size);
      const networks: number[] = [];
      for (let at = 1; at <= CHANGES; at += 1)
        networks.push(await hub.cpuOf(`network-${size}`, setNetworks(at), idle));
      report(size, { 'network, s': median(networks) });
      await (await measureJoin(size, names[real + round] ?? '', idle))?.stop();
      branches = size + 1;
    }
  } finally {
    await hub.lab.destroy();
  }
}
