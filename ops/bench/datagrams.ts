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
import { LINES as KINDS, playing } from './lines/kinds.ts';
import { choose, createSlots, measureRound, wholeNumber } from './lines/rounds.ts';
import { createSites, SERVER, type Sites } from './lines/sites.ts';
import { type Result, table } from './lines/tables.ts';
import type { Figures, Work } from './lines/works.ts';
import { describeMachine } from './machine.ts';
import { median } from './statistics.ts';

const EF = 46;
const LOSSY = { rateMbit: 20, delayMs: 50, lossPercent: 2, queueMs: 100 };
const LINES: Readonly<Record<string, LinkOptions>> = {
  clean: { ...LOSSY, lossPercent: 0 },
  lossy: LOSSY,
  bursty: { ...LOSSY, burst: 3 },
  near: { ...LOSSY, delayMs: 15, lossPercent: 0.5 },
  far: { ...LOSSY, delayMs: 150, lossPercent: 5 },
  leo: KINDS['leo'] as LinkOptions,
  priority: { ...LOSSY, rateMbit: 8, priorityDscp: EF },
};
const FILE_MEGABYTES = [3, 10];
const PLAYOUT_MS = 60;
const LIMIT_SECONDS = 45;
const PORTS = { tcp: 8_000, cubic: 4_433, bbr: 4_434, stream: 5_004 } as const;
const words = (text: string): string[] => text.split(' ');

const ECHO = `
const socket = require('node:dgram').createSocket({ type: 'udp4', recvBufferSize: 4e6 });
socket.on('message', (bytes, from) => socket.send(bytes, from.port, from.address)).bind(${PORTS.stream});`;
/** Video at 3.5 Mbit/s. Each frame leaves at once, so it stands in the queue of a slow line. Prints the loss in percent. */
const STREAM = `
const socket = require('node:dgram').createSocket({ type: 'udp4', recvBufferSize: 4e6 });
let [sent, heard] = [0, 0];
socket.on('message', () => heard++);
const timer = setInterval(() => {
  for (let one = 0; one < 12; one++, sent++) socket.send(Buffer.alloc(1200), ${PORTS.stream}, '${SERVER}');
}, 33);
setTimeout(() => clearInterval(timer), process.argv[1] * 1000);
setTimeout(() => socket.close(() => console.log(100 - (100 * heard) / sent)), process.argv[1] * 1000 + 1000);`;

async function startServers({ lab, serve }: Sites): Promise<void> {
  const home = lab.directory;
  for (const size of FILE_MEGABYTES) writeFileSync(join(home, `${size}mb`), randomBytes(size * 1e6));
  lab.spawn('server', [process.execPath, '-e', ECHO]);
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

const download = (megabytes: number, title: string, client: string): Work => ({
  title: `${megabytes} MB over ${title}`,
  async run(sites): Promise<Figures> {
    const output = mkdtempSync(join(sites.lab.directory, 'client-'));
    const [begun, before] = [performance.now(), sites.sent()];
    await sites.run(['env', '-C', output, ...words(`${client}/${megabytes}mb`)], LIMIT_SECONDS);
    const seconds = (performance.now() - begun) / 1_000;
    const isWhole =
      statSync(join(output, `${megabytes}mb`), { throwIfNoEntry: false })?.size === megabytes * 1e6;
    rmSync(output, { recursive: true });
    return { 'time, s': isWhole ? seconds : Infinity, 'kB on the line': (sites.sent() - before) / 1_000 };
  },
});

const http3 = (megabytes: number, cc: 'cubic' | 'bbr'): Work =>
  download(
    megabytes,
    `HTTP/3 with ${cc}`,
    `gtlsclient -q --exit-on-all-streams-close --download=. ${SERVER} ${PORTS[cc]} https://server`,
  );

async function call(sites: Sites, seconds: number, dscp = 0): Promise<Figures> {
  const [count, before] = [50 * seconds, sites.sent()];
  const { stdout } = await sites.run(
    words(`ping -n -i 0.02 -s 160 -Q ${dscp << 2} -c ${count} -W 2 ${SERVER}`),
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

const callBesideStream = (name: string, dscp: number): Work => ({
  title: `${name} call beside an unmarked stream, there and back`,
  async run(sites, seconds): Promise<Figures> {
    const [figures, stream] = await Promise.all([
      call(sites, seconds, dscp),
      sites.run([process.execPath, '-e', STREAM, String(seconds)], seconds + 10),
    ]);
    return { ...figures, 'stream lost, %': Number.parseFloat(stream.stdout) };
  },
});

const WORKS: Readonly<Record<string, Work>> = {
  call: { title: 'A call, there and back', run: (sites, seconds) => call(sites, seconds) },
  'call-stream': callBesideStream('An unmarked', 0),
  'ef-stream': callBesideStream('An EF', EF),
  tcp: download(3, 'HTTPS with TCP', `curl -fskO https://${SERVER}:${PORTS.tcp}`),
  http3: http3(3, 'cubic'),
  'http3-bbr': http3(3, 'bbr'),
  'large-http3': http3(10, 'cubic'),
  'large-http3-bbr': http3(10, 'bbr'),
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
