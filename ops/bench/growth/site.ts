/** Two running agents of one size, with their meters. */
import { copyFileSync, existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { eventually, obtainToken } from '../../../test/e2e/scenes/cluster.ts';
import { arcticCommand, operatorEnvironment } from '../../lab/agent.ts';
import { createLab, type LabAgent } from '../../lab/lab.ts';
import { quantile } from '../statistics.ts';
import { installData, LIMIT_MS } from './data.ts';

export interface Reading {
  readonly spanMs: number;
  readonly cpuMs: number;
  readonly turnMs: number;
  readonly peakMB: number;
  readonly livezP99Ms: number;
}

const PROBE_MS = 20;
const QUIET_MS = 200;
const meterOf = (directory: string): string => join(directory, 'meter');

async function readMeter({ host, process }: LabAgent): Promise<Omit<Reading, 'livezP99Ms'>> {
  const path = meterOf(host.directory);
  rmSync(path, { force: true });
  process.kill('SIGCONT');
  await eventually('the meter', async () => existsSync(path) || !process.running, LIMIT_MS);
  if (!process.running) throw new Error(`the ${host.name} ended:\n${process.output().slice(-2_000)}`);
  return JSON.parse(readFileSync(path, 'utf8'));
}

/** A slow answer also counts for each probe that it kept from being sent. */
async function probeLivez(agent: LabAgent, done: AbortSignal): Promise<number> {
  const waits: number[] = [];
  while (!done.aborted) {
    const began = performance.now();
    await agent.request('GET', '/livez', { timeout: LIMIT_MS });
    for (let ms = performance.now() - began; ms > 0; ms -= PROBE_MS) waits.push(ms);
    await sleep(PROBE_MS);
  }
  return quantile(waits, 0.99);
}

/** Waits until the main threads are nearly idle: reconciling and gossip belong to the operation that caused them. */
async function quiet(agents: readonly LabAgent[]): Promise<void> {
  const isIdle = async ({ process }: LabAgent) => {
    const usedMs = () => Number.parseInt(readFileSync(`/proc/${process.pid}/schedstat`, 'utf8'), 10) / 1e6;
    const before = usedMs();
    await sleep(QUIET_MS);
    return usedMs() - before < QUIET_MS / 7;
  };
  await eventually(
    'idle agents',
    async () => (await Promise.all(agents.map(isIdle))).every(Boolean),
    LIMIT_MS,
  );
}

export async function openSite(
  scale: number,
  options: { readonly events?: string; readonly data?: string; readonly profile?: string },
) {
  const lab = await createLab();
  const size = { services: 5 * scale, events: Number(options.events ?? 10_000 * scale) };
  const data = await installData(
    lab,
    size,
    join(options.data ?? lab.directory, `${scale}x${options.events ?? ''}`),
  );
  const start = (host: string) =>
    lab.startAgent(host, {
      wait: false,
      env: {
        NODE_OPTIONS: `--import=${new URL('./turn-meter.mjs', import.meta.url)}`,
        TURN_METER: meterOf(lab.host(host).directory),
        TURN_PROFILE: options.profile,
      },
    });
  const [entry, exit] = [await start('entry'), await start('exit')];
  const agents = [entry, exit];
  for (const agent of agents) await eventually('the start', () => agent.request('GET', '/livez'), LIMIT_MS);
  const token = await obtainToken(entry, data.entry.client_id, data.entry.client_secret);

  async function call(method: string, path: string, body?: unknown): Promise<string> {
    const { status, text } = await entry.request(method, path, { token, body, timeout: LIMIT_MS });
    if (status >= 300) throw new Error(`${method} ${path}: ${status} ${text}`);
    return text;
  }

  /** Runs a command on the entry; its output goes to a file of the lab. */
  async function arctic(line: string, accepted: readonly number[] = [0]): Promise<void> {
    const { code, stderr } = await lab.exec(
      'entry',
      ['sh', '-c', 'exec "$@" > output', 'sh', ...arcticCommand(), ...line.split(' ')],
      {
        cwd: lab.directory,
        env: {
          ...operatorEnvironment(entry.host),
          ARCTIC_URL: entry.url,
          ARCTIC_TOKEN: token,
          DATA_DIR: entry.dataDir,
          CONFIG_DIR: entry.configDir,
        },
        timeout: LIMIT_MS,
        check: false,
      },
    );
    if (code === null || !accepted.includes(code))
      throw new Error(`arctic ${line}: exit code ${code}\n${stderr.slice(-2_000)}`);
  }

  async function measure(name: string, work: () => Promise<unknown>) {
    await Promise.all(agents.map(readMeter));
    const done = new AbortController();
    const readings = Promise.all(
      agents.map(async (agent): Promise<Reading> => {
        const livezP99Ms = await probeLivez(agent, done.signal);
        const reading = await readMeter(agent);
        if (options.profile !== undefined)
          copyFileSync(
            `${meterOf(agent.host.directory)}.cpuprofile`,
            join(options.profile, `${name}-${scale}x-${agent.host.name}.cpuprofile`),
          );
        return { ...reading, livezP99Ms };
      }),
    );
    try {
      await work();
      await quiet(agents);
    } finally {
      done.abort();
      await readings;
    }
    return readings;
  }

  return {
    lab,
    entry,
    exit,
    token,
    data,
    scale,
    size,
    call,
    arctic,
    measure,
    quiet: () => quiet(agents),
  };
}

export type Site = Awaited<ReturnType<typeof openSite>>;
