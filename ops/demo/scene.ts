/** What the steps of the demo share: hosts, traffic, and what the agents and the system's own tools say of them. */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { shellWord } from '../../cli/output/shell-word.ts';
import { operatorEnvironment } from '../lab/agent.ts';
import type { Lab, LinkOptions } from '../lab/lab.ts';
import { providerDevice } from '../lab/topology.ts';

export const FILE_BYTES = 20 * 1024 * 1024;
/** What is fetched without Arctic: 20 MiB would take most of a minute over the link below. */
export const SAMPLE_BYTES = 1024 * 1024;
export const PORT = 8000;
/** The port that the demo denies. */
export const TELNET = 23;
/** The client is in paris, and the server at the head office. */
export const OFFICES = ['paris', 'hq', 'rome', 'oslo'] as const;
export const LINES = ['wan0', 'wan1'] as const;
export type Line = (typeof LINES)[number];

/** Such as between two continents: 100 ms there and back, one packet in a hundred lost. */
export const LONG_LINK: LinkOptions = { rateMbit: 100, delayMs: 50, lossPercent: 1, queueMs: 50 };

export interface DemoState {
  readonly lab: Lab;
  /** Megabits a second without Arctic. */
  directRate: number;
  sha256: string;
}

export interface Step {
  readonly title: string;
  /** What is done, and what it proves when it succeeds. */
  readonly does: string;
  readonly proves: string;
  /** Returns what was seen, a line each. */
  run(state: DemoState): Promise<readonly string[]>;
}

export function expect(condition: boolean, otherwise: string): void {
  if (!condition) throw new Error(otherwise);
}

/** Milliseconds until the probe gives true; an error that says `what` after `limit`. */
export async function until(what: string, probe: () => Promise<boolean>, limit = 20_000): Promise<number> {
  const begun = performance.now();
  let reason = '';
  for (;;) {
    try {
      if (await probe()) return Math.round(performance.now() - begun);
    } catch (error) {
      reason = error instanceof Error ? `: ${error.message}` : '';
    }
    if (performance.now() - begun > limit) throw new Error(`${what}: not within ${limit / 1000} s${reason}`);
    await sleep(25);
  }
}

/** Keeps a gateway's files in the lab's directory. */
export function directoriesOf(lab: Lab, host: string): { DATA_DIR: string; CONFIG_DIR: string } {
  const { directory } = lab.host(host);
  return { DATA_DIR: join(directory, 'data'), CONFIG_DIR: join(directory, 'config') };
}

export async function arctic(lab: Lab, host: string, ...argv: readonly string[]): Promise<string> {
  const env = { ...operatorEnvironment(lab.host(host)), ...directoriesOf(lab, host) };
  return (await lab.cli(host, argv, { env, timeout: 120_000 })).stdout;
}

/** Runs a command, and returns it with its output as a terminal shows them. */
export async function typed(lab: Lab, host: string, ...argv: readonly string[]): Promise<string[]> {
  const output = await arctic(lab, host, ...argv);
  return [`${host}# arctic ${argv.map(shellWord).join(' ')}`, ...output.trimEnd().split('\n')];
}

/** Drops every packet on these uplinks of paris, until the returned function is called. */
export async function cutLines(lab: Lab, lines: readonly Line[]): Promise<() => Promise<unknown>> {
  const devices = lines.map((line) => providerDevice(0, LINES.indexOf(line))).join();
  const rules = `iifname { ${devices} } drop; oifname { ${devices} } drop;`;
  await lab.exec('core', [
    'nft',
    `table inet cut { chain lines { type filter hook forward priority 0; ${rules} }; }`,
  ]);
  return () => lab.exec('core', ['nft', 'delete table inet cut']);
}

export async function arcticJson<T>(lab: Lab, host: string, ...argv: readonly string[]): Promise<T> {
  return JSON.parse(await arctic(lab, host, ...argv, '--json')) as T;
}

interface Fetched {
  readonly sha256: string;
  readonly bytes: number;
  readonly seconds: number;
  /** The address the server saw. */
  readonly seenFrom: string;
}

/** Fetches a file in the client by a plain curl; the server says in a header of its answer who asked. */
export async function fetchFile(
  lab: Lab,
  name: 'file.bin' | 'sample.bin' | 'paced.bin' = 'file.bin',
): Promise<Fetched> {
  const { directory } = lab.host('client');
  const file = join(directory, 'fetched.bin');
  const headers = join(directory, 'headers.txt');
  const url = `http://${lab.host('server').address.ipv4}:${PORT}/${name}`;
  const format = '%{size_download} %{time_total}';
  const argv = ['curl', '-sS', '--fail', '--max-time', '60', '-D', headers, '-o', file, '-w', format, url];
  const { stdout } = await lab.exec('client', argv, { timeout: 90_000 });
  const [bytes = 0, seconds = 0] = stdout.split(' ').map(Number);
  const seen = /^x-seen-from: (\S+)/im.exec(readFileSync(headers, 'utf8'))?.[1] ?? 'nobody';
  const sha256 = createHash('sha256').update(readFileSync(file)).digest('hex');
  return { sha256, bytes, seconds, seenFrom: seen.replace('::ffff:', '') };
}

/** Both sides of the comparison download for this long. A small file would measure little more than TCP's slow start. */
const COMPARED_SECONDS = 5;
const CURL_TIMED_OUT = 28;

/** Megabits a second of one new connection, over `COMPARED_SECONDS`. */
export async function measureRate(lab: Lab): Promise<number> {
  const url = `http://${lab.host('server').address.ipv4}:${PORT}/endless`;
  const argv = [
    'curl',
    '-sS',
    '--max-time',
    String(COMPARED_SECONDS),
    '-o',
    '/dev/null',
    '-w',
    '%{speed_download}',
    url,
  ];
  const { code, stdout, stderr } = await lab.exec('client', argv, { check: false });
  expect(code === CURL_TIMED_OUT && Number(stdout) > 0, `the download failed: ${stderr}`);
  return (Number(stdout) * 8) / 1e6;
}

export const rateText = (rate: number): string =>
  `a download of ${COMPARED_SECONDS} s: ${rate.toFixed(1)} Mbit/s`;

const rateOf = (fetched: Fetched): number => (fetched.bytes * 8) / fetched.seconds / 1e6;

export function describe(fetched: Fetched): string {
  const size = (fetched.bytes / 1024 / 1024).toFixed(0);
  return `${size} MiB in ${fetched.seconds.toFixed(2)} s (${rateOf(fetched).toFixed(1)} Mbit/s), the server saw ${fetched.seenFrom}`;
}

/** Bytes that an agent's TCP engine says it has carried, from its Prometheus counters. */
export async function engineBytes(lab: Lab, host: string): Promise<number> {
  const { stdout } = await lab.exec(host, [
    'curl',
    '-sS',
    '--fail',
    '--max-time',
    '5',
    '--cacert',
    join(directoriesOf(lab, host).CONFIG_DIR, 'api.crt'),
    'https://localhost:8080/metrics',
  ]);
  const samples = stdout
    .split('\n')
    .filter((line) => /^arctic_tproxy_(received|sent)_bytes_total\{/.test(line));
  expect(samples.length > 0, `the agent on ${host} exports no byte counter of its TCP engine`);
  return samples.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0);
}
