/** Real programs as works of the lines benchmark. */
import { existsSync, mkdtempSync, readdirSync, statSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../../lab/lab.ts';
import { quantile } from '../statistics.ts';
import {
  bytesOf,
  git,
  nginx,
  quic,
  REPOSITORY,
  type Running,
  type Server,
  samba,
  ssh,
  words,
} from './servers.ts';
import type { Sites } from './sites.ts';
import { call, type Figures, upload, type Work } from './works.ts';

/** A longer transfer is stopped, and its time is extrapolated. */
const MAX_SECONDS = 12;
const SHORT_REQUESTS = 5;
/** The CPU time for each byte, relative to Arctic's, as the work `cost` measures it. */
const RELATIVE_CPU: Readonly<Record<string, number>> = {
  cubic: 0.6,
  bbr: 0.6,
  'bbr-tuned': 0.6,
  wireguard: 1.6,
};

/** One slot is the CPU time of 100 Mbit/s through Arctic. CUBIC leaves a lossy link nearly empty, so it needs none. */
function slotsAt({ way, link }: Sites, mbit = link.rateMbit): number {
  if (['cubic', 'wireguard'].includes(way) && (link.lossPercent ?? 0) >= 0.5) return 0;
  return (mbit / 100) * (RELATIVE_CPU[way] ?? 1);
}

const work = (title: string, server: Server, run: Work['run']): Work => ({
  title,
  packages: server.packages,
  prepare: server.start,
  weight: slotsAt,
  run,
});

function bytesIn(directory: string): number {
  const files = readdirSync(directory, { recursive: true, encoding: 'utf8' }).map((name) =>
    statSync(join(directory, name), { throwIfNoEntry: false }),
  );
  return files.reduce((sum, file) => sum + (file?.isFile() ? file.size : 0), 0);
}

/** Times a client, which writes `bytes` into an empty directory. */
const timed = (
  title: string,
  server: Server,
  bytes: number,
  client: (running: Running) => readonly string[],
): Work =>
  work(title, server, async (sites): Promise<Figures> => {
    const argv = client(await server.start(sites));
    const output = mkdtempSync(join(sites.lab.directory, 'client-'));
    // Some clients delete their files when they are stopped, so the last sample comes before that.
    const samples: number[] = [];
    const sampler = setInterval(() => samples.push(bytesIn(output)), MAX_SECONDS * 500);
    const begun = performance.now();
    const { code, stdout, stderr } = await sites.run(['env', '-C', output, ...argv], MAX_SECONDS + 0.3);
    const seconds = (performance.now() - begun) / 1_000;
    clearInterval(sampler);
    const isWhole = code === 0 && bytesIn(output) >= bytes;
    await rm(output, { recursive: true, maxRetries: 5 });
    const [half = 0, last] = samples;
    if (isWhole) return { 'time, s': seconds, extrapolated: 0, errors: 0 };
    if (last === undefined) {
      process.stderr.write(`${title} failed: ${stderr}${stdout}\n`);
      return { 'time, s': Infinity, extrapolated: 0, errors: 1 };
    }
    // The first half includes the handshakes, and either half can contain a long timeout. The better half sets the rate.
    const rate = Math.max(half, last - half) / (MAX_SECONDS / 2);
    const rest = Math.max(0, bytes - last) / rate;
    return { 'time, s': MAX_SECONDS + rest, extrapolated: 1, errors: 0 };
  });

const sshOptions = ({ at: [, port], home }: Running): string =>
  `-F /dev/null -i ${home}/key -oPort=${port} -oBatchMode=yes -oIdentitiesOnly=yes -oStrictHostKeyChecking=no ` +
  '-oUserKnownHostsFile=/dev/null -oKexAlgorithms=curve25519-sha256 -oLogLevel=error';

const curl = ({ at: [address, port], home }: Running, rest: string): string[] =>
  words(`curl -fsS --fail-early --cacert ${home}/crt --connect-to ::${address}:${port} ${rest}`);
const NEW_CONNECTIONS = '--http1.1 --no-sessionid -H Connection:close';

const smbclient =
  (command: string) =>
  ({ at: [address, port], home }: Running) => [
    ...words(`smbclient -s ${home}/smb.conf -U % -p ${port} //${address}/share -c`),
    command,
  ];

async function shortRequests(sites: Sites): Promise<Figures> {
  const requests = ' -o /dev/null https://server/short/0'.repeat(SHORT_REQUESTS);
  const argv = curl(await nginx.start(sites), `${NEW_CONNECTIONS} -w %{time_total}\\n${requests}`);
  const { code, stdout } = await sites.run(argv, 30);
  const total = stdout.split('\n').reduce((sum, time) => sum + Number(time), 0);
  return { 'time, s': code === 0 ? total / SHORT_REQUESTS : Infinity, errors: Number(code !== 0) };
}

/** Logs in, creates a file, waits, and then types ten keys a second. Prints the milliseconds until the echo of each key. */
const TYPIST = `
const [file, waitMs, count, ...argv] = process.argv.slice(1);
const ssh = child_process.spawn('ssh', argv, { stdio: ['pipe', 'pipe', 'inherit'] });
const typed = [];
let echoed = 0;
ssh.on('exit', () => process.exit(1));
ssh.stdout.once('data', () => {
  fs.writeFileSync(file, '');
  for (let key = 0; key < count; key++)
    setTimeout(() => (typed.push(performance.now()), ssh.stdin.write('k')), Number(waitMs) + 100 * key);
  ssh.stdout.on('data', (keys) => {
    for (const _ of keys) console.log(performance.now() - typed[echoed++]);
    if (echoed >= count) (ssh.kill(), process.exit());
  });
});`;

async function keystrokes(sites: Sites, seconds: number): Promise<Figures> {
  const running = await ssh.start(sites);
  const loggedIn = join(mkdtempSync(join(sites.lab.directory, 'client-')), 'logged-in');
  const count = Math.ceil(seconds * 7);
  const typist = sites.run(
    [
      ...[process.execPath, '-e', TYPIST, loggedIn, String(seconds * 200), String(count)],
      ...words(`-tt ${sshOptions(running)} ${running.at[0]}`),
      'stty raw -echo; printf .; cat',
    ],
    seconds + 30,
  );
  // A failed login shows in the typist's exit code.
  await until('the login', 20_000, () => existsSync(loggedIn)).catch(() => {});
  sites.lab.rewindLink();
  const [{ mbit, errors }, { code, stdout, stderr }] = await Promise.all([
    sites.load('down', 1, seconds),
    typist,
  ]);
  if (code !== 0) process.stderr.write(`typing failed: ${stderr}\n`);
  const p95 = code === 0 ? quantile(stdout.trim().split('\n').map(Number), 0.95) : Infinity;
  return { 'p95, ms': p95, 'transfer, Mbit/s': mbit, errors: errors + Number(code !== 0) };
}

async function callBesideUpload(sites: Sites, seconds: number): Promise<Figures> {
  const [figures, { times, loss }] = await Promise.all([
    upload(sites, 1, seconds),
    sleep(seconds * 200).then(() => call(sites, seconds * 0.7)),
  ]);
  const { 'up, Mbit/s': mbit = 0, errors = 0 } = figures;
  return { 'p95, ms': quantile(times, 0.95), 'transfer, Mbit/s': mbit, 'call loss, %': loss, errors };
}

export const PROGRAMS: Readonly<Record<string, Work>> = {
  page: timed('A web page of 40 objects over HTTP/2', nginx, bytesOf('page'), (running) =>
    curl(running, '--http2 --parallel -O https://server/page/[0-39]'),
  ),
  short: { ...work('A short HTTPS request', nginx, shortRequests), weight: () => 0 },
  https: timed(
    '10 HTTPS fetches of 300 KB, each on a new connection',
    nginx,
    10 * bytesOf('document'),
    (running) => curl(running, `${NEW_CONNECTIONS} -o #1 https://server/document/0?[1-10]`),
  ),
  rsync: timed('rsync, 300 small files', ssh, bytesOf('small'), (running) => [
    ...['rsync', '-r', '-e', `ssh ${sshOptions(running)}`],
    ...[`${running.at[0]}:${running.home}/www/small`, '.'],
  ]),
  scp: timed('scp, 30 MB', ssh, bytesOf('large'), (running) =>
    words(`scp ${sshOptions(running)} ${running.at[0]}:${running.home}/www/large/0 .`),
  ),
  smb: timed('smbclient, 30 MB', samba, bytesOf('large'), smbclient('cd large; get 0')),
  'smb-small': timed(
    'smbclient, 25 files of 40 KB',
    samba,
    bytesOf('few'),
    smbclient('cd few; prompt; mget *'),
  ),
  git: timed('git clone, 15 MB', git, bytesOf(...REPOSITORY), ({ at: [address, port] }) =>
    words(`git clone -q --bare --template= git://${address}:${port}/www`),
  ),
  http3: {
    ...timed('HTTP/3, 10 MB', quic, bytesOf('medium'), ({ at: [address, port] }) =>
      words(
        `gtlsclient -q --exit-on-all-streams-close --download=. ${address} ${port} https://server/medium/0`,
      ),
    ),
    skips: ['kcptun'],
  },
  keys: work('SSH keystrokes beside a download', ssh, keystrokes),
  call: {
    title: 'VoIP beside an upload',
    weight: (sites) => slotsAt(sites, sites.link.upMbit),
    run: callBesideUpload,
  },
};
