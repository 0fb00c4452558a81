/**
 * Hosts out of network namespaces: client -- entry == exit -- server, with an agent on entry, exit and any further
 * host. The demo, the end-to-end tests and the benchmarks stand on it.
 *
 * The process that makes the lab stays outside. It reaches an agent's API through a unix socket served by a relay in
 * the agent's namespace: no extra interface, so the hosts see only the topology, and no network but the lab's.
 */
import { chmodSync, existsSync, mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import {
  type AgentOptions,
  arcticCommand,
  type LabAgent,
  operatorEnvironment,
  startLabAgent,
} from './agent.ts';
import { compileTool } from './build-tools.ts';
import { createDescriptorStores } from './descriptor-store.ts';
import { type ApiClient, createApiClient } from './http.ts';
import {
  addNamespaces,
  arcticNamespaces,
  ipBatch,
  namespacePath,
  removeLab,
  startTimeOf,
  sweepDeadLabs,
  writeRecord,
} from './namespaces.ts';
import { type ExecOptions, type ExecResult, execIn, type LabProcess, spawnIn } from './process.ts';
import { planRouters, type Routers, startRouters } from './routers.ts';
import { type HostPlan, type LabHost, type LinkPlan, planTopology, type TopologyPlan } from './topology.ts';
import { until } from './until.ts';
import { filterSources } from './uplinks.ts';

export type { AgentOptions, LabAgent } from './agent.ts';
export type { ApiClient, ApiRequest, ApiResponse } from './http.ts';
export type { Ended, ExecOptions, ExecResult, LabProcess } from './process.ts';
export { CLIENT_NETWORK, type LabHost, type LabInterface, SERVER_NETWORK } from './topology.ts';

export const ROOT = dirname(dirname(dirname(fileURLToPath(import.meta.url))));

/** A long, lossy, rate-limited link in place of the wire between entry and exit; see linkemulator.c. */
export interface LinkOptions {
  readonly rateMbit: number;
  /** From the entry to the exit; `rateMbit` by default. */
  readonly upMbit?: number;
  /** One way, milliseconds. */
  readonly delayMs: number;
  readonly jitterMs?: number;
  readonly lossPercent?: number;
  /** Length of the queue in milliseconds at the given rate; what exceeds it is dropped. */
  readonly queueMs?: number;
  /** Mean length of a burst of losses, in packets; 1 is independent loss. */
  readonly burst?: number;
  readonly seed?: number;
  /** A token bucket of this size replaces the queue. */
  readonly policerKb?: number;
  /** A cycle of factors of both rates; 0 drops everything. */
  readonly steps?: readonly (readonly [ms: number, factor: number])[];
  /** `rewindLink` sets the cycle to this time. Without it, the cycle follows the clock. */
  readonly rewindToMs?: number;
  /** The packets with this DSCP pass the queue. */
  readonly priorityDscp?: number;
  /** The times, in milliseconds, at which 1,500 bytes may pass. They repeat. The rates then only size the queues. */
  readonly capacity?: { readonly down: readonly number[]; readonly up: readonly number[] };
}

export interface LabOptions {
  /** Names of the agent hosts, the client's gateway first, the server's second. */
  readonly agents?: readonly string[];
  /** Between two agents. Among sites it is the second agent's line, and "up" leads to that agent. */
  readonly link?: LinkOptions;
  /** Each agent has a LAN and a line to the router `core`, which nat.ts can turn into a NAT. */
  readonly sites?: boolean;
  /**
   * Makes the agents sites, and gives these the lines `wan0`, `wan1`, ... (uplinks.ts). Each is emulated, or a plain wire. "Up" leads
   * away from the site.
   */
  readonly uplinks?: Readonly<Record<string, readonly (LinkOptions | 'wire')[]>>;
  /** Makes the agents sites, and puts these behind NAT routers of their own (routers.ts). */
  readonly routers?: Routers;
}

export interface Lab {
  readonly prefix: string;
  /** Removed with the lab. */
  readonly directory: string;
  readonly hosts: readonly LabHost[];
  readonly agents: readonly LabAgent[];
  host(name: string): LabHost;
  /** Runs a program to its end on a host. */
  exec(host: string, argv: readonly string[], options?: ExecOptions): Promise<ExecResult>;
  /** Starts a program on a host; it is ended with the lab. */
  spawn(host: string, argv: readonly string[], env?: Readonly<Record<string, string>>): LabProcess;
  /** Starts an agent on a host and waits until /livez answers. */
  startAgent(host: string, options?: AgentOptions): Promise<LabAgent>;
  /** Stops the host's latest agent, runs `inGap`, and starts another with the same options. */
  restartAgent(host: string, inGap?: () => Promise<unknown>): Promise<LabAgent>;
  /** Closes the descriptors that the host's agent has stored, as `systemctl stop` does. */
  dropDescriptorStore(host: string): Promise<void>;
  /** Runs the `arctic` command line on a host, with an operator's configuration of the host's own. */
  cli(host: string, argv: readonly string[], options?: ExecOptions): Promise<ExecResult>;
  /** HTTP as sent from this host to an address and port it can reach (127.0.0.1 is the host itself). */
  http(host: string, address: string, port: number, tls?: boolean): Promise<ApiClient>;
  setInterface(host: string, name: string, state: 'up' | 'down'): Promise<void>;
  /** Plays the link's `capacity` from its beginning. */
  rewindLink(): void;
  /** Leaves everything standing when this process ends; `ops/lab/remove.ts` takes it away. */
  keep(): void;
  /** Stops the agents, then removes processes, namespaces and directory. */
  destroy(): Promise<void>;
}

const RELAY = fileURLToPath(new URL('./relay.py', import.meta.url));

// Set before a link exists, so that its devices inherit them. No duplicate address detection: it would hold every new
// IPv6 address back for a second.
const SYSCTLS = {
  'net.ipv6.conf.all.accept_dad': '0',
  'net.ipv6.conf.default.accept_dad': '0',
};
const FORWARDING = {
  'net.ipv4.ip_forward': '1',
  'net.ipv6.conf.all.forwarding': '1',
  'net.ipv6.conf.default.forwarding': '1',
};

let made = 0;

function freePrefix(): string {
  const taken = arcticNamespaces();
  for (;;) {
    made += 1;
    const prefix = `arctic-${process.pid}-${made}`;
    if (!taken.some((name) => name.startsWith(`${prefix}-`))) return prefix;
  }
}

export { until };

function addressing(host: HostPlan): string[] {
  return [
    'link set lo up',
    ...host.interfaces.flatMap(({ name, ipv4, ipv6 }) => [
      `link set ${name} up`,
      `address add ${ipv4}/24 dev ${name}`,
      `address add ${ipv6}/64 dev ${name} nodad`,
    ]),
    ...host.routes.map((route) => `route add ${route}`),
  ];
}

async function buildNetwork(
  plan: TopologyPlan,
  namespaceOf: (host: string) => string,
  skip: readonly LinkPlan[],
): Promise<void> {
  await addNamespaces(
    Object.fromEntries(
      plan.hosts.map(({ name, forwards }) => [
        namespaceOf(name),
        { ...SYSCTLS, ...(forwards && FORWARDING) },
      ]),
    ),
  );
  const wires = plan.links.filter((link) => !skip.includes(link));
  await ipBatch(
    wires.map(
      ({ ends: [a, b] }) =>
        `link add ${a.name} netns ${namespaceOf(a.host)} type veth peer name ${b.name} netns ${namespaceOf(b.host)}`,
    ),
  );
}

function capacityArguments({ capacity }: LinkOptions, stem: string): string[] {
  if (capacity === undefined) return [];
  return (['up', 'down'] as const).flatMap((way) => {
    const file = `${stem}.${way}`;
    writeFileSync(file, capacity[way].join('\n'));
    return [`-${way[0]}`, file];
  });
}

function emulatorOptions({ priorityDscp, rewindToMs }: LinkOptions): string[] {
  return Object.entries({ '-p': priorityDscp, '-s': rewindToMs }).flatMap(([option, value]) =>
    value === undefined ? [] : [option, String(value)],
  );
}

export function emulatorArguments(link: LinkOptions): string[] {
  return [
    link.rateMbit,
    link.delayMs,
    link.jitterMs ?? 0,
    link.lossPercent ?? 0,
    link.queueMs ?? 50,
    link.seed ?? 1,
    link.burst ?? 1,
    link.upMbit ?? link.rateMbit,
    link.policerKb ?? 0,
    ...(link.steps ?? []).flat(),
  ].map(String);
}

/** `ends` begins with the one from which "up" leads. */
function emulatedLinks(plan: TopologyPlan, { link, uplinks = {} }: LabOptions, second: string | undefined) {
  return plan.links.flatMap((wire) => {
    const [a, b] = wire.ends;
    const line = b.host === 'core' ? uplinks[a.host]?.[Number(a.name.slice('wan'.length))] : undefined;
    if (typeof line === 'object') return [{ wire, ends: [a, b], line }];
    const far = wire.ends.find(({ host, name }) => host === second && name === 'wan0');
    return link && far ? [{ wire, ends: [far === a ? b : a, far], line: link }] : [];
  });
}

/**
 * Makes the lab. First removes labs whose owner died. Everything is removed when this process exits or is ended by a
 * signal; after SIGKILL by the next lab.
 */
export async function createLab(options: LabOptions = {}): Promise<Lab> {
  sweepDeadLabs();
  const agentNames = options.agents ?? ['entry', 'exit'];
  const sites = options.sites || options.uplinks !== undefined || options.routers !== undefined;
  const bare = planTopology(agentNames, sites, (agent) => options.uplinks?.[agent]?.length ?? 1);
  const plan = options.routers ? planRouters(bare, agentNames, options.routers) : bare;
  if (options.link !== undefined && agentNames.length !== 2 && !sites)
    throw new Error('an emulated link joins two agents');
  const emulated = emulatedLinks(plan, options, agentNames[1]);
  const emulator = emulated.length === 0 ? '' : await compileTool('linkemulator');
  const emulators: LabProcess[] = [];

  const prefix = freePrefix();
  const directory = mkdtempSync(join(tmpdir(), `${prefix}-`));
  chmodSync(directory, 0o755);
  const record = {
    prefix,
    directory,
    pid: process.pid,
    startTime: startTimeOf(process.pid) ?? '',
    kept: false,
  };
  writeRecord(record);

  const namespaceOf = (host: string): string => `${prefix}-${host}`;
  const hosts = plan.hosts.map((host): LabHost => {
    const [address] = host.interfaces;
    if (address === undefined) throw new Error(`${host.name} has no interface`);
    const own = join(directory, host.name);
    mkdirSync(own);
    return {
      name: host.name,
      namespace: namespaceOf(host.name),
      directory: own,
      address,
      interfaces: host.interfaces,
    };
  });

  const agents: LabAgent[] = [];
  const processes: LabProcess[] = [];
  const clients = new Map<string, Promise<ApiClient>>();
  let kept = false;
  let gone = false;

  function removeNow(): void {
    if (gone || kept) return;
    gone = true;
    removeLab(record);
  }
  const onSignal = (signal: NodeJS.Signals): void => {
    removeNow();
    forget();
    // Ends us as it would have without our handler; other handlers of this kind wait for being the last.
    process.kill(process.pid, signal);
  };
  const signals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;
  function forget(): void {
    process.off('exit', removeNow);
    for (const signal of signals) process.off(signal, onSignal);
  }
  process.on('exit', removeNow);
  for (const signal of signals) process.on(signal, onSignal);

  function host(name: string): LabHost {
    const found = hosts.find((one) => one.name === name);
    if (found === undefined)
      throw new Error(`no host ${name} in this lab, only ${hosts.map((one) => one.name)}`);
    return found;
  }

  const exec: Lab['exec'] = (name, argv, execOptions) =>
    execIn(host(name).namespace, argv, { cwd: ROOT, env: operatorEnvironment(host(name)), ...execOptions });

  const spawn: Lab['spawn'] = (name, argv, env = {}) => {
    const program = (argv[0] ?? '').split('/').at(-1);
    const log = join(host(name).directory, `${processes.length}-${program}.log`);
    const started = spawnIn(host(name).namespace, argv, log, {
      cwd: ROOT,
      env: { ...operatorEnvironment(host(name)), ...env },
    });
    processes.push(started);
    return started;
  };

  async function openHttp(name: string, address: string, port: number, scheme: string): Promise<ApiClient> {
    const path = join(host(name).directory, `${address.replaceAll(':', '_')}-${port}.${scheme}`);
    const relay = spawn(name, ['python3', '-S', RELAY, path, address, String(port)]);
    await until(`relay on ${name}`, 60_000, () => {
      if (!relay.running) throw new Error(`the relay on ${name} ended:\n${relay.output()}`);
      return existsSync(path);
    });
    const shown = address.includes(':') ? `[${address}]` : address;
    return createApiClient(path, `${scheme}://${shown}:${port}`);
  }

  const http: Lab['http'] = (name, address, port, tls = false) => {
    const scheme = tls ? 'https' : 'http';
    const key = `${name} ${address} ${port} ${scheme}`;
    const open = clients.get(key) ?? openHttp(name, address, port, scheme);
    clients.set(key, open);
    return open;
  };

  const stores = createDescriptorStores(spawn);
  const latest = new Map<string, { readonly agent: LabAgent; readonly options: AgentOptions }>();

  const lab: Lab = {
    prefix,
    directory,
    hosts,
    agents,
    host,
    exec,
    spawn,
    http,
    async startAgent(name, agentOptions = {}) {
      const launcher = agentOptions.descriptorStore ? await stores.launcher(host(name)) : [];
      const program = [...launcher, ...(agentOptions.program ?? arcticCommand())];
      const agent = await startLabAgent(lab, host(name), { ...agentOptions, program });
      agents.push(agent);
      latest.set(name, { agent, options: agentOptions });
      return agent;
    },
    async restartAgent(name, inGap) {
      const last = latest.get(name);
      if (last === undefined) throw new Error(`no agent was started on ${name}`);
      await last.agent.stop();
      await inGap?.();
      return lab.startAgent(name, last.options);
    },
    dropDescriptorStore: (name) => stores.drop(host(name)),
    cli(name, argv, execOptions) {
      return exec(name, [...arcticCommand(), ...argv], execOptions);
    },
    async setInterface(name, device, state) {
      await ipBatch([`link set ${device} ${state}`], host(name).namespace);
    },
    rewindLink() {
      for (const one of emulators) one.kill('SIGUSR1');
    },
    keep() {
      kept = true;
      writeRecord({ ...record, kept: true });
      forget();
    },
    async destroy() {
      await Promise.all(agents.map((agent) => agent.stop().catch(() => agent.kill())));
      for (const client of await Promise.allSettled(clients.values())) {
        if (client.status === 'fulfilled') await client.value.close();
      }
      removeNow();
      forget();
      // Killed by now; waited for, so that no zombie is taken for a survivor.
      await Promise.allSettled(processes.map((one) => one.stop(5_000)));
    },
  };

  try {
    await buildNetwork(
      plan,
      namespaceOf,
      emulated.map(({ wire }) => wire),
    );
    for (const { ends, line } of emulated) {
      const devices = ends.flatMap((end) => [namespacePath(namespaceOf(end.host)), end.name]);
      const files = capacityArguments(line, join(directory, `capacity-${emulators.length}`));
      const options = [...files, ...emulatorOptions(line)];
      const started = spawn('client', [emulator, ...options, ...devices, ...emulatorArguments(line)]);
      emulators.push(started);
      await until('link emulator', 5_000, () => {
        if (!started.running) throw new Error(`the link emulator ended:\n${started.output()}`);
        return started.output().includes('ready');
      });
    }
    await Promise.all(plan.hosts.map((one) => ipBatch(addressing(one), namespaceOf(one.name))));
    if (options.uplinks) await filterSources(lab, Object.keys(options.uplinks));
    if (options.routers) await startRouters(lab, options.routers);
  } catch (error) {
    await lab.destroy();
    throw error;
  }
  return lab;
}
