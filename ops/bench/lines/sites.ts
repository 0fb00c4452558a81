/** Two sites on one emulated line, with one way between them. No two ways share a line or an agent. */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { callerOf, createCluster, eventually, type TestCluster } from '../../../test/e2e/scenes/cluster.ts';
import { compileTool, preloadTool } from '../../lab/build-tools.ts';
import {
  createLab,
  type ExecResult,
  type Lab,
  type LabProcess,
  type LinkOptions,
  SERVER_NETWORK,
} from '../../lab/lab.ts';
import { watchLine } from '../../lab/line-counters.ts';
import { writeSysctls } from '../../lab/namespaces.ts';
import { addSecondClient } from '../../lab/second-client.ts';
import { addService } from '../tcp-lab.ts';
import { kcptun } from '../tcp-peers.ts';
import { startWireguard } from './wireguard.ts';

/** `api-port` is `tcp` to an exit that has only its API port open. */
export const TRANSPORTS = ['tcp', 'kcp', 'auto', 'api-port'];
export const WAYS = ['cubic', 'bbr', 'bbr-tuned', 'wireguard', 'kcptun', ...TRANSPORTS];

export const SERVER = '10.91.3.2';
/** The server's second address, which no service routes. */
const BYPASS = '10.91.3.3';
export const ENTRY = '10.91.1.1';
export const LOAD_PORT = 9_000;
const NEIGHBOUR_PORT = 9_001;
const SECOND_PORT = 9_002;
const TUNED_BUFFERS = {
  'net.ipv4.tcp_rmem': '4096 131072 67108864',
  'net.ipv4.tcp_wmem': '4096 16384 67108864',
};
/** On the exit, drops client packets that bypass the way under test. */
const NO_BYPASS = `table ip no_bypass { chain in { type filter hook prerouting priority -500;
  iifname wan0 ip daddr ${SERVER_NETWORK.ipv4} ip daddr != ${BYPASS} drop; }; }`;
const ONLY_API = `table inet only_api { chain in { type filter hook prerouting priority -500;
  iifname != wan0 accept; tcp dport 8080 accept; meta l4proto { tcp, udp } drop; }; }`;
/** A pair of veths without an emulator. */
export const UNLIMITED: LinkOptions = { rateMbit: Number.POSITIVE_INFINITY, delayMs: 0 };
/** Bytes a millisecond. The slowest line carries 62 under load. */
const QUIET_RATE = 20;

export type Endpoint = readonly [address: string, port: number];

/** Fields of loadtool's answer. */
export interface Load {
  readonly bytes: number;
  readonly mbit: number;
  readonly ops: number;
  readonly p50_us: number;
  readonly errors: number;
  readonly seconds: number;
}

export interface Sites {
  readonly lab: Lab;
  readonly way: string;
  /** The congestion control of the client and the server. */
  readonly congestion: string;
  readonly link: LinkOptions;
  /** Only for Arctic's ways. */
  readonly cluster?: TestCluster;
  /** Starts a program on the server. Returns the endpoint at which the client reaches its port by this way. */
  serve(port: number, argv: readonly string[]): Promise<Endpoint>;
  /** Runs a program on the client. A failure is a result. */
  run(argv: readonly string[], seconds: number): Promise<ExecResult>;
  load(mode: string, ...what: readonly number[]): Promise<Load>;
  /** The same to another endpoint. */
  loadAt(to: Endpoint, mode: string, ...what: readonly number[]): Promise<Load>;
  /** The same from another address. */
  secondLoad(mode: string, ...what: readonly number[]): Promise<Load>;
  /** One direct cubic download. */
  neighbour(seconds: number): Promise<Load>;
  /** Bytes that the exit has put on the line, with IP headers and with those that the line dropped. */
  sent(): number;
  /** The same for the entry. */
  sentByEntry(): number;
  /** Bytes that the load server has read. */
  uploaded(): number;
  /** Waits for the line to be quiet, for a minute at most. */
  drain(): Promise<void>;
}

/** Twice the bandwidth-delay product: kcptun has no congestion control, so its user fits the windows to the line. */
function kcptunWindows({ rateMbit, upMbit = rateMbit, delayMs }: LinkOptions): { down: number; up: number } {
  const packets = (mbit: number): number => Math.max(32, Math.round((2 * mbit * 125 * 2 * delayMs) / 1_350));
  return { down: packets(rateMbit), up: packets(upMbit) };
}

async function addServiceOnApiPort(cluster: TestCluster): Promise<void> {
  await cluster.lab.exec('exit', ['nft', ONLY_API]);
  await addService(cluster, 'tcp', SERVER);
  const path = `/v1/peers/${cluster.member(1).identity.peer_id}`;
  const fallbacks = async () => JSON.parse(await callerOf(cluster.member(0))('GET', path)).fallbacks ?? [];
  await eventually('the ports are found', async () => (await fallbacks()).length === 2, 60_000);
}

/** `program`: another `arctic` than that of this tree. A lab that fails here is removed when the process ends. */
export async function createSites(way: string, link: LinkOptions, program?: string): Promise<Sites> {
  if (!TRANSPORTS.includes(way)) {
    const lab = await createLab({ link });
    if (way === 'wireguard') {
      await lab.exec('exit', ['nft', NO_BYPASS]);
      await startWireguard(lab, BYPASS);
    }
    return equipSites(lab, way, link);
  }
  const cluster = await createCluster({
    ...(link === UNLIMITED ? {} : { link }),
    forwardRules: 'apply',
    ...(program === undefined ? {} : { programOf: async () => [program] }),
  });
  await (way === 'api-port' ? addServiceOnApiPort(cluster) : addService(cluster, way, SERVER));
  await cluster.lab.exec('exit', ['nft', NO_BYPASS]);
  return { ...(await equipSites(cluster.lab, way, link)), cluster };
}

/** Starts the servers of the loads. */
export async function equipSites(lab: Lab, way: string, link: LinkOptions): Promise<Sites> {
  const loadtool = await compileTool('loadtool');
  const preload = await preloadTool('congestion', lab.directory);
  const cubic = { LD_PRELOAD: preload, TCP_CC: 'cubic' };
  const own = {
    ...cubic,
    TCP_CC: way.startsWith('bbr') ? 'bbr' : 'cubic',
    ...(way.endsWith('mptcp') && { TCP_MULTIPATH: '1' }),
  };
  const counters = await watchLine(lab, 'exit');
  const entryCounters = await watchLine(lab, 'entry');
  await lab.exec('server', ['ip', 'address', 'add', `${BYPASS}/24`, 'dev', 'eth0']);
  for (const host of ['client', 'server']) {
    await writeSysctls(lab.host(host).namespace, {
      'net.ipv4.tcp_no_metrics_save': '1',
      ...(way === 'bbr-tuned' ? TUNED_BUFFERS : {}),
      // Some kernels start each namespace with MPTCP off.
      ...(way.endsWith('mptcp') && { 'net.mptcp.enabled': '1' }),
    });
  }

  const listening = (host: string, port: number): Promise<boolean> =>
    eventually(`port ${port} on the ${host}`, async () => {
      return (await lab.exec(host, ['ss', '-Hltn', `sport = :${port}`])).stdout !== '';
    });

  async function listen(port: number, argv: readonly string[], env = own): Promise<LabProcess> {
    const server = lab.spawn('server', argv, env);
    await listening('server', port).catch((cause: unknown) => {
      throw new Error(`${argv.join(' ')} does not listen:\n${server.output()}`, { cause });
    });
    return server;
  }

  async function reach(port: number): Promise<Endpoint> {
    if (way !== 'kcptun') return [SERVER, port];
    const ends = { entry: ENTRY, exit: lab.host('exit').address.ipv4, target: `${SERVER}:${port}` };
    const plan = { ...ends, name: way, listen: port, carrier: port, threads: undefined };
    await kcptun(lab, { ...plan, windows: kcptunWindows(link) }, (host, argv) => lab.spawn(host, argv));
    await listening('entry', port);
    return [ENTRY, port];
  }

  function run(argv: readonly string[], seconds: number, env = own): Promise<ExecResult> {
    const settings = Object.entries(env).map(([name, value]) => `${name}=${value}`);
    const limited = ['timeout', '--kill-after=1', String(seconds), 'env', ...settings, ...argv];
    return lab.exec('client', limited, { check: false, timeout: (seconds + 10) * 1_000 });
  }

  async function load(to: Endpoint, mode: string, what: readonly number[], env = own): Promise<Load> {
    const { code, stdout, stderr } = await run([loadtool, mode, ...[...to, ...what].map(String)], 3_600, env);
    if (code !== 0) throw new Error(`loadtool ${mode} failed on the way ${way}: ${stderr}`);
    return JSON.parse(stdout) as Load;
  }

  async function drain(): Promise<void> {
    const window = 2 * link.delayMs + 300;
    for (let waited = 0; waited < 60_000; waited += window) {
      const before = counters();
      await sleep(window);
      const after = counters();
      if (after.sent + after.received - before.sent - before.received < QUIET_RATE * window) return;
    }
    process.stderr.write(`the way ${way} still sends a minute after its load has ended\n`);
  }

  const server = await listen(LOAD_PORT, [loadtool, 'serve', String(LOAD_PORT)]);
  await listen(NEIGHBOUR_PORT, [loadtool, 'serve', String(NEIGHBOUR_PORT)], cubic);
  const target = await reach(LOAD_PORT);
  await addSecondClient(lab, SECOND_PORT);
  await listen(SECOND_PORT, [loadtool, 'serve', String(SECOND_PORT)]);
  const secondTarget = await reach(SECOND_PORT);
  return {
    lab,
    way,
    congestion: own.TCP_CC,
    link,
    run,
    drain,
    serve: (port, argv) => listen(port, argv).then(() => reach(port)),
    load: (mode, ...what) => load(target, mode, what),
    loadAt: (to, mode, ...what) => load(to, mode, what),
    secondLoad: (mode, ...what) => load(secondTarget, mode, what),
    neighbour: (seconds) => load([BYPASS, NEIGHBOUR_PORT], 'down', [1, seconds], cubic),
    sent: () => counters().sent,
    sentByEntry: () => entryCounters().sent,
    uploaded: () => Number(/rchar: (\d+)/.exec(readFileSync(`/proc/${server.pid}/io`, 'utf8'))?.[1]),
  };
}
