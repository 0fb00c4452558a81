/**
 * Calls and HTTP/3 through the tunnel, beside direct connections, on lines that lose packets. Prints Markdown.
 *
 *   node --import=tsx ops/bench/datagrams.ts [--lines=lossy,bursty] [--works=call,http3] [--seconds=30] [--rounds=3]
 *                                            [--side-by-side=4] [--capacity=DOWN,UP] [--program=ANOTHER/dist/cli/main.js] [--list]
 *
 * Needs root. README.md has the method.
 */
import './lab-programs.ts';
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import type { LinkOptions } from '../lab/lab.ts';
import { programPath, requirePrograms } from '../lab/packages.ts';
import { parseCapacity } from './lines/capacity.ts';
import { playing } from './lines/kinds.ts';
import { choose, createSlots, measureRound, wholeNumber } from './lines/rounds.ts';
import { createSites, SERVER, type Sites } from './lines/sites.ts';
import { type Result, table } from './lines/tables.ts';
import type { Figures, Work } from './lines/works.ts';
import { describeMachine } from './machine.ts';
import { median } from './statistics.ts';

const LOSSY = { rateMbit: 20, delayMs: 50, lossPercent: 2, queueMs: 100 };
const LINES: Readonly<Record<string, LinkOptions>> = {
  clean: { ...LOSSY, lossPercent: 0 },
  lossy: LOSSY,
  bursty: { ...LOSSY, burst: 3 },
  near: { ...LOSSY, delayMs: 15, lossPercent: 0.5 },
  far: { ...LOSSY, delayMs: 150, lossPercent: 5 },
};
const FILE_BYTES = 3e6;
const PLAYOUT_MS = 60;
const LIMIT_SECONDS = 45;
const PORTS = { tcp: 8_000, cubic: 4_433, bbr: 4_434 } as const;
const words = (text: string): string[] => text.split(' ');

async function startServers({ lab, serve }: Sites): Promise<void> {
  const home = lab.directory;
  writeFileSync(join(home, 'file'), randomBytes(FILE_BYTES));
  const request = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=server';
  await lab.exec('server', words(`openssl ${request} -keyout ${home}/key -out ${home}/crt`));
  for (const cc of ['cubic', 'bbr'] as const)
    lab.spawn(
      'server',
      words(`gtlsserver -q --cc=${cc} -d ${home} ${SERVER} ${PORTS[cc]} ${home}/key ${home}/crt`),
    );
  await serve(
    PORTS.tcp,
    words(`env -C ${home} openssl s_server -quiet -WWW -accept ${PORTS.tcp} -key key -cert crt`),
  );
}

const download = (title: string, client: string): Work => ({
  title,
  async run(sites): Promise<Figures> {
    const output = mkdtempSync(join(sites.lab.directory, 'client-'));
    const [begun, before] = [performance.now(), sites.sent()];
    await sites.run(['env', '-C', output, ...words(client)], LIMIT_SECONDS);
    const seconds = (performance.now() - begun) / 1_000;
    const isWhole = statSync(join(output, 'file'), { throwIfNoEntry: false })?.size === FILE_BYTES;
    rmSync(output, { recursive: true });
    return { 'time, s': isWhole ? seconds : Infinity, 'kB on the line': (sites.sent() - before) / 1_000 };
  },
});

const http3 = (cc: 'cubic' | 'bbr'): Work =>
  download(
    `3 MB over HTTP/3 with ${cc}`,
    `gtlsclient -q --exit-on-all-streams-close --download=. ${SERVER} ${PORTS[cc]} https://server/file`,
  );

async function call(sites: Sites, seconds: number): Promise<Figures> {
  const [count, before] = [50 * seconds, sites.sent()];
  const { stdout } = await sites.run(
    words(`ping -n -i 0.02 -s 160 -c ${count} -W 2 ${SERVER}`),
    2 * seconds + 10,
  );
  const times = [...stdout.matchAll(/time=([\d.]+) ms$/gm)].map(([, time]) => Number(time));
  const usual = median(times);
  return {
    'lost or late, %': 100 * (1 - times.filter((ms) => ms <= usual + PLAYOUT_MS).length / count),
    'median, ms': usual,
    'kB on the line': (sites.sent() - before) / 1_000,
    errors: stdout.match(/DUP!/g)?.length ?? 0,
  };
}

const WORKS: Readonly<Record<string, Work>> = {
  call: { title: 'A call, there and back', run: call },
  tcp: download('3 MB over HTTPS with TCP', `curl -fskO https://${SERVER}:${PORTS.tcp}/file`),
  http3: http3('cubic'),
  'http3-bbr': http3('bbr'),
};

const { values: options } = parseArgs({
  options: {
    lines: { type: 'string' },
    works: { type: 'string' },
    ways: { type: 'string' },
    seconds: { type: 'string', default: '30' },
    rounds: { type: 'string', default: '3' },
    'side-by-side': { type: 'string', default: '4' },
    capacity: { type: 'string' },
    program: { type: 'string' },
    list: { type: 'boolean', default: false },
  },
});
const count = (name: 'seconds' | 'rounds' | 'side-by-side'): number => wholeNumber(name, options[name]);

function recorded(files: string): Readonly<Record<string, LinkOptions>> {
  const [down, up] = files.split(',').map((file) => parseCapacity(readFileSync(file, 'utf8'), file));
  if (!down || !up) throw new Error('--capacity takes two files: DOWN,UP');
  return { file: playing({ down, up }, { delayMs: 30, queueMs: 800, lossPercent: LOSSY.lossPercent }) };
}

const lines = choose('lines', options, options.capacity === undefined ? LINES : recorded(options.capacity));
const ways = choose('ways', options, { cubic: 'direct', auto: 'auto' });
const works = choose('works', options, WORKS);
if (options.list) process.exit();
process.env['ARCTIC_LAB_RUNTIME'] ??= 'dist';
// Each lab listens for the end of this process.
setMaxListeners(0, process);
const hadServer = programPath('gtlsserver') !== undefined;
requirePrograms({
  gtlsserver: 'ngtcp2-server',
  gtlsclient: 'ngtcp2-client',
  curl: 'curl',
  openssl: 'openssl',
});
// Debian starts and enables a daemon that it installs; the benchmark wants the program only.
if (!hadServer && existsSync('/run/systemd/system'))
  execFileSync('systemctl', ['disable', '--now', 'ngtcp2d']);

const results: Result[] = [];
const measure = createSlots(count('side-by-side'));
const labs = await Promise.all(
  lines.flatMap(([line, link]) =>
    ways.map(async ([kind, way]) => {
      const rows = works.map(([work, { run }]) => ({ run, result: { line, way, work, rounds: [] } }));
      results.push(...rows.map(({ result }) => result));
      const sites = await createSites(kind, link, options.program && resolve(options.program));
      await startServers(sites);
      return { rows, sites };
    }),
  ),
);
// The agents open their links meanwhile.
await sleep(5_000);
await Promise.all(
  labs.map(async ({ rows, sites }) => {
    for (let round = 0; round < count('rounds'); round += 1)
      for (const { run, result } of rows) {
        await sites.drain();
        await measure(() => {
          sites.lab.rewindLink();
          return measureRound(result, () => run(sites, count('seconds')));
        });
      }
  }),
);
await Promise.all(labs.map(({ sites }) => sites.lab.destroy()));

const direct = [{ name: 'direct', ways: ['direct'], of: Math.max }];
console.log(`${describeMachine()}\n${options.rounds} rounds`);
for (const [name, { title }] of works) {
  const rows = results.filter(({ work }) => work === name);
  console.log(`\n### ${title}\n\n${table(rows, { 'time, s': direct, 'lost or late, %': direct })}`);
}
