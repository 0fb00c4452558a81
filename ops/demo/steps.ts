/**
 * What the demo shows, step by step. Every step works as an operator would, by the `arctic` program and by tools of the
 * system (curl, nft, ip), and throws when what it claims is not so.
 */
import { createHash, randomFillSync } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { preloadTool } from '../lab/build-tools.ts';
import { denial, history } from './access.ts';
import { directPath } from './direct.ts';
import { failover, outage } from './outage.ts';
import {
  arctic,
  arcticJson,
  describe,
  engineBytes,
  expect,
  FILE_BYTES,
  fetchFile,
  LONG_LINK,
  measureRate,
  OFFICES,
  PORT,
  rateText,
  SAMPLE_BYTES,
  type Step,
  TELNET,
  typed,
  until,
} from './scene.ts';

const withoutArctic: Step = {
  title: 'A client in paris, and a server at the head office',
  does: 'Serves random bytes from an ordinary host (cubic) and measures a download with curl; no agent runs yet.',
  proves: 'the path works without Arctic, as slowly as TCP does on it.',
  async run(state) {
    const { lab } = state;
    const { directory } = lab.host('server');
    const file = join(directory, 'file.bin');
    const script = join(directory, 'serve.mjs');
    const content = randomFillSync(Buffer.alloc(FILE_BYTES));
    state.sha256 = createHash('sha256').update(content).digest('hex');
    writeFileSync(file, content);
    writeFileSync(
      script,
      `import { createReadStream } from 'node:fs';
import { createServer } from 'node:http';
import { createServer as createTcpServer } from 'node:net';
import { setTimeout } from 'node:timers/promises';
createTcpServer((socket) => socket.on('error', () => {}).end('login:')).listen(${TELNET}, '::');
// The paced file takes over a second on any line.
const pace = async function* (chunks) { for await (const chunk of chunks) yield await setTimeout(4, chunk); };
const SIZES = { '/paced.bin': ${FILE_BYTES}, '/file.bin': ${FILE_BYTES}, '/sample.bin': ${SAMPLE_BYTES} };
createServer((request, response) => {
  console.log(request.method, request.url, 'asked by', request.socket.remoteAddress);
  response.setHeader('x-seen-from', request.socket.remoteAddress ?? '');
  if (request.url === '/endless') return createReadStream('/dev/urandom').pipe(response);
  const size = SIZES[request.url];
  if (size === undefined) return response.writeHead(404).end();
  response.setHeader('content-length', size);
  const content = createReadStream(${JSON.stringify(file)}, { end: size - 1 });
  (request.url === '/paced.bin' ? content.compose(pace) : content).pipe(response);
}).listen(${PORT}, '::', () => console.log('ready'));
`,
    );
    // This machine's default may be BBR; an ordinary server's is cubic.
    const cubic = { LD_PRELOAD: await preloadTool('congestion', lab.directory), TCP_CC: 'cubic' };
    const server = lab.spawn('server', [process.execPath, script], cubic);
    await until('the file server starts', async () => server.output().includes('ready'));
    const fetched = await fetchFile(lab, 'sample.bin');
    const sample = createHash('sha256').update(content.subarray(0, SAMPLE_BYTES)).digest('hex');
    expect(fetched.sha256 === sample, 'the sample arrived changed');
    state.directRate = await measureRate(lab);
    expect(
      fetched.seenFrom === lab.host('client').address.ipv4,
      `the server saw ${fetched.seenFrom}, not the client`,
    );
    const { rateMbit, delayMs, lossPercent } = LONG_LINK;
    const path = `${rateMbit} Mbit/s, ${2 * delayMs} ms there and back, ${lossPercent} % loss`;
    return [`the path: ${path}`, describe(fetched), rateText(state.directRate)];
  },
};

const connect: Step = {
  title: 'Connect four offices',
  does: 'Runs `arctic setup` on the gateway of each office.',
  proves: 'one command at each office connects all of them, without a server or an account.',
  async run({ lab }) {
    const setUp = async (host: string, ...flags: readonly string[]): Promise<readonly string[]> => {
      const output = await arctic(lab, host, 'setup', '--unattended', '--no-unit', '--name', host, ...flags);
      const shown = flags.join(' ').replace(/sec_\S+/, 'TOKEN');
      return [
        `${host}# arctic setup --unattended ${shown}`,
        /^Ready:.*?\.(?=\s|$)/ms.exec(output)?.[0].replace(/\s+/g, ' ') ?? '',
      ];
    };
    const seen = [...(await setUp('hq', '--connect-sites'))];
    const joins = OFFICES.filter((office) => office !== 'hq').map(async (branch) => {
      const { token } = await arcticJson<{ token: string }>(lab, 'hq', 'peers', 'invite');
      return setUp(branch, '--join', token);
    });
    seen.push(...(await Promise.all(joins)).flat());
    return [...seen, ...(await typed(lab, 'hq', 'sites', 'list'))];
  },
};

const accelerated: Step = {
  title: 'The connection, accelerated',
  does: 'Measures the same download over the same path, then fetches 20 MiB; client and server know nothing of Arctic.',
  proves: 'the bytes went through both engines, the server sees the client, and not one bit changed.',
  async run(state) {
    const { lab } = state;
    const rate = await measureRate(lab);
    const hosts = ['paris', 'hq'];
    const before = await Promise.all(hosts.map((host) => engineBytes(lab, host)));
    const fetched = await fetchFile(lab);
    expect(fetched.sha256 === state.sha256, `sha256 is ${fetched.sha256}, not ${state.sha256}`);
    expect(
      fetched.seenFrom === lab.host('client').address.ipv4,
      `the server saw ${fetched.seenFrom}, not the client`,
    );
    let carried: number[] = [];
    await until('the counters of both engines', async () => {
      const after = await Promise.all(hosts.map((host) => engineBytes(lab, host)));
      carried = after.map((bytes, index) => bytes - (before[index] ?? 0));
      return carried.every((bytes) => bytes >= FILE_BYTES);
    });
    const times = rate / state.directRate;
    return [
      rateText(rate),
      `${times.toFixed(1)} times the rate without Arctic`,
      describe(fetched),
      `bytes counted by the engines: ${hosts.map((host, index) => `${host} ${carried[index]}`).join(', ')}`,
      `sha256 ${fetched.sha256}, as served`,
    ];
  },
};

const repair: Step = {
  title: 'Somebody deletes a routing rule',
  does: "Deletes the first of Arctic's routing rules in paris, with `ip rule` as root.",
  proves: 'the agent notices drift, and repairs it at once.',
  async run({ lab }) {
    const rules = async () => (await lab.exec('paris', ['ip', 'rule'])).stdout;
    const [victim, priority] = /^(\d+):.*fwmark.*$/m.exec(await rules()) ?? [];
    if (victim === undefined || priority === undefined)
      throw new Error('paris has no routing rule for a mark');
    await lab.exec('paris', ['ip', 'rule', 'delete', 'priority', priority]);
    const took = await until('the rule comes back', async () => (await rules()).includes(victim));
    await fetchFile(lab, 'sample.bin');
    return [victim.replace(/\s+/g, ' ').trim(), `was back ${took} ms later`];
  },
};

export const STEPS: readonly Step[] = [
  withoutArctic,
  connect,
  accelerated,
  directPath,
  denial,
  repair,
  outage,
  failover,
  history,
];
