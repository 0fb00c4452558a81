/**
 * The lab of the TCP benchmark: two real agents with one service, their peers beside them on the same hosts, and a load
 * tool at both ends. Everything but carriers that are meant to differ uses cubic, as an ordinary host does, whatever the
 * default of the machine that runs the benchmark is.
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { createCluster, eventually, type TestCluster } from '../../test/e2e/scenes/cluster.ts';
import { compileTool, preloadTool } from '../lab/build-tools.ts';
import type { Lab, LabProcess, LinkOptions } from '../lab/lab.ts';
import { haproxy, kcptun, type PeerPlan } from './tcp-peers.ts';

/** One address of the server for each transport. */
const TARGETS = { tcp: '10.91.3.2', kcp: '10.91.3.4' } as const;
/** The server's second address: no service routes it, so the agents leave it alone. */
const BYPASS = '10.91.3.3';
const CUBIC_PORT = 9_000;
const BBR_PORT = 9_001;
/** USER_HZ; 100 on every Linux this runs on (proc(5)). */
const TICKS = 100;

export type Congestion = 'cubic' | 'bbr';

/** A way from client to server. */
export interface Contender {
  readonly name: string;
  readonly address: string;
  readonly port: number;
  readonly congestion: Congestion;
  /** The proxies at the exit and at the entry, in this order; empty without a proxy. */
  readonly processes: readonly LabProcess[];
}

/** One line of loadtool and the CPU seconds of both proxies meanwhile. */
export interface Outcome {
  readonly mbit: number;
  readonly operations: number;
  readonly p50: number;
  readonly p99: number;
  readonly errors: number;
  readonly least: number;
  readonly most: number;
  readonly cpuPerGigabyte: number;
  /** Milliseconds of CPU for one operation. */
  readonly cpuPerOperation: number;
}

export interface TcpLab {
  readonly lab: Lab;
  readonly contenders: readonly Contender[];
  /** `what` is as loadtool takes it behind address and port. */
  load(contender: Contender, mode: string, ...what: readonly number[]): Promise<Outcome>;
  /** Congestion control and kind of the relays that ran, as the agents' metrics and logs tell. */
  readonly arctic: string;
  destroy(): Promise<void>;
}

const PEERS = {
  haproxy: haproxy(),
  'haproxy-64k': haproxy(65_536),
  'haproxy-bbr': haproxy(),
  kcptun,
} as const;

export type PeerName = keyof typeof PEERS;

/** The CPU time of these processes and their children. */
export function cpuSeconds(roots: readonly number[]): number {
  const parents = new Map<number, { readonly parent: number; readonly ticks: number }>();
  for (const entry of readdirSync('/proc')) {
    if (!/^\d+$/.test(entry)) continue;
    try {
      const fields = readFileSync(`/proc/${entry}/stat`, 'utf8').split(') ').at(-1)?.split(' ') ?? [];
      parents.set(Number(entry), {
        parent: Number(fields[1]),
        ticks: Number(fields[11]) + Number(fields[12]),
      });
    } catch {
      // Ended while we looked.
    }
  }
  let ticks = 0;
  for (const [pid, { parent, ticks: own }] of parents) {
    if (roots.includes(pid) || roots.includes(parent)) ticks += own;
  }
  return ticks / TICKS;
}

export type Transport = keyof typeof TARGETS;

/** `target`: an IPv4 address or network. `settings`: more fields of the service. */
export async function addService(
  cluster: TestCluster,
  transport: string,
  target: string,
  settings: object = {},
): Promise<void> {
  const [entry, exit] = [cluster.member(0), cluster.member(1)];
  const created = await entry.agent.request('POST', '/v1/services', {
    token: entry.token,
    body: {
      name: `bench-${transport}`,
      target_peer_id: exit.identity.peer_id,
      transport_type: transport,
      on_failure: 'reject',
      ...settings,
    },
  });
  if (created.status !== 201) throw new Error(`service: ${created.status} ${created.text}`);
  const { id } = created.json<{ id: string }>();
  const routed = await entry.agent.request('POST', `/v1/services/${id}/routes`, {
    token: entry.token,
    body: { routes: [{ priority: 100, dest_cidr: target.includes('/') ? target : `${target}/32` }] },
  });
  if (routed.status !== 201) throw new Error(`route: ${routed.status} ${routed.text}`);
  await untilApplied(cluster, id);
}

async function untilApplied(cluster: TestCluster, id: string): Promise<void> {
  for (const member of [cluster.member(0), cluster.member(1)]) {
    await eventually('the service is applied', async () => {
      const answer = await member.agent.request('GET', `/v1/services/${id}`, { token: member.token });
      if (answer.status !== 200) return false;
      const { status } = answer.json<{ status: Record<string, { state: string }> }>();
      return ['tproxy', 'firewall'].every((name) => status[name]?.state === 'applied');
    });
  }
}

/** Opens connections from client to server that exchange one byte. The result makes each exchange another, and waits for that. */
export async function openSilent(lab: Lab, count: number): Promise<() => Promise<void>> {
  const echo = 'net.createServer((one) => one.pipe(one)).listen(7000, () => console.log("ready"))';
  const server = lab.spawn('server', [process.execPath, '-e', echo]);
  await eventually('the server listens', async () => server.output().includes('ready'));
  const script = `const all = Array.from({ length: ${count} }, () => net.connect(7000, '${TARGETS.tcp}'));
    const speak = () => all.forEach((one) => one.write('x'));
    all.forEach((one) => one.pipe(process.stdout));
    process.on('SIGUSR2', speak);
    speak();`;
  const client = lab.spawn('client', [process.execPath, '-e', script]);
  let rounds = 1;
  const answered = () => eventually('the echoes', async () => client.output() === 'x'.repeat(count * rounds));
  await answered();
  return async () => {
    rounds += 1;
    client.kill('SIGUSR2');
    await answered();
  };
}

interface Programs {
  /** Of each relay and each HAProxy. */
  readonly threads?: number;
  /** Another `arctic` than that of this tree. */
  readonly program?: readonly string[];
}

/** Makes the lab with the wanted peers; `link` undefined is a clean pair of veths. */
export async function createTcpLab(
  peers: readonly PeerName[],
  link?: LinkOptions,
  transports: readonly Transport[] = ['tcp'],
  { threads, program }: Programs = {},
): Promise<TcpLab> {
  const scratch = mkdtempSync(join(tmpdir(), 'arctic-preload-'));
  const [loadtool, preload] = await Promise.all([
    compileTool('loadtool'),
    preloadTool('congestion', scratch),
  ]);
  const environment = (congestion: Congestion): Record<string, string> => ({
    LD_PRELOAD: preload,
    // OpenSSL's own defaults: a host may prefer curves that make the handshakes of HAProxy thirty times slower.
    OPENSSL_CONF: '/dev/null',
    TCP_CC: congestion,
  });
  const cluster = await createCluster({
    ...(link === undefined ? {} : { link }),
    ...(program === undefined ? {} : { programOf: async () => program }),
    env: {
      ...(threads === undefined ? {} : { RELAY_THREADS: String(threads) }),
      ...environment('cubic'),
    },
  });
  const { lab } = cluster;
  const contenders: Contender[] = [];
  const destroy = async (): Promise<void> => {
    await lab.destroy();
    rmSync(scratch, { recursive: true, force: true });
  };

  async function load(
    { address, port, congestion, processes }: Contender,
    mode: string,
    ...what: readonly number[]
  ): Promise<Outcome> {
    const pids = processes.map(({ pid }) => pid);
    const before = cpuSeconds(pids);
    const argv = [loadtool, mode, address, String(port), ...what.map(String)];
    const { stdout } = await lab.exec('client', argv, { env: environment(congestion), timeout: 180_000 });
    const used = cpuSeconds(pids) - before;
    const said = JSON.parse(stdout) as Record<string, number>;
    const value = (key: string): number => said[key] ?? Number.NaN;
    return {
      mbit: value('mbit'),
      operations: value('ops_s'),
      p50: value('p50_us') / 1_000,
      p99: value('p99_us') / 1_000,
      errors: value('errors'),
      least: value('min_mb'),
      most: value('max_mb'),
      cpuPerGigabyte: used / (value('bytes') / 1e9),
      cpuPerOperation: (used * 1_000) / value('ops'),
    };
  }

  try {
    for (const address of [BYPASS, TARGETS.kcp]) {
      await lab.exec('server', ['ip', 'address', 'add', `${address}/24`, 'dev', 'eth0']);
    }
    // Short connections by the hundred thousand: a client's ports must not run out.
    for (const { name } of lab.hosts) {
      const settings = ['net.ipv4.ip_local_port_range=10240 60999', 'net.ipv4.tcp_tw_reuse=1'];
      await lab.exec(name, ['sysctl', '-qw', ...settings]);
    }
    for (const [port, congestion] of [
      [CUBIC_PORT, 'cubic'],
      [BBR_PORT, 'bbr'],
    ] as const) {
      const server = lab.spawn('server', [loadtool, 'serve', String(port)], environment(congestion));
      await eventually('load server', async () => server.output().includes('ready'));
    }
    contenders.push(
      { name: 'direct', address: BYPASS, port: CUBIC_PORT, congestion: 'cubic', processes: [] },
      { name: 'direct-bbr', address: BYPASS, port: BBR_PORT, congestion: 'bbr', processes: [] },
    );

    const lan = lab.host('entry').interfaces.find((one) => one.name === 'lan0')?.ipv4 ?? '';
    for (const [index, name] of peers.entries()) {
      const plan: PeerPlan = {
        name,
        listen: 7_000 + index,
        carrier: 7_100 + index,
        entry: lan,
        exit: lab.host('exit').address.ipv4,
        target: `${BYPASS}:${CUBIC_PORT}`,
        threads,
      };
      const carried: Congestion = name === 'haproxy-bbr' ? 'bbr' : 'cubic';
      const processes = await PEERS[name](lab, plan, (host, argv) =>
        lab.spawn(host, argv, environment(carried)),
      );
      contenders.push({ name, address: lan, port: plan.listen, congestion: 'cubic', processes });
    }

    for (const transport of transports) await addService(cluster, transport, TARGETS[transport]);
    const agents = cluster.members.map(({ agent }) => agent.process).reverse();
    for (const transport of transports) {
      contenders.push({
        name: transport === 'tcp' ? 'arctic' : `arctic-${transport}`,
        address: TARGETS[transport],
        port: CUBIC_PORT,
        congestion: 'cubic',
        processes: agents,
      });
    }

    for (const contender of contenders) await reachable(contender, load);
    const { stdout } = await lab.exec('exit', ['ss', '-Htni', 'sport', '=', ':61000']);
    const arctic = `carriers: ${[...new Set(stdout.match(/\b(?:bbr|cubic|reno)\b/g) ?? ['none'])].join(', ')}`;
    return {
      lab,
      contenders,
      load,
      arctic,
      destroy,
    };
  } catch (error) {
    await destroy();
    throw error;
  }
}

/** A fetch of one byte; the programs need a moment to listen. */
async function reachable(contender: Contender, load: TcpLab['load']): Promise<void> {
  for (let attempt = 0; ; attempt += 1) {
    const { errors } = await load(contender, 'get', 1, 1);
    if (errors === 0) return;
    const dead = contender.processes.find(({ running }) => !running);
    if (attempt === 20 || dead !== undefined) {
      const output = contender.processes.map((one) => one.output().slice(-2_000)).join('\n');
      throw new Error(`${contender.name} carries nothing:\n${output}`);
    }
    await sleep(250);
  }
}
