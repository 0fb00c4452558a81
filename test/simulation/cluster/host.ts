/** A simulated gateway: a fake kernel, real directories, and the product's own agent. */
import { cpSync, mkdirSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { pino } from 'pino';
import { startRuns } from '../../../src/agent/runs.ts';
import { loadSavedGuard } from '../../../src/host/saved-guard.ts';
import type { NftTally } from '../../../src/kernel/contract.ts';
import { readSettings } from '../../../src/settings.ts';
import type { Random } from '../../../src/vocabulary/clock.ts';
import type { Plan, Site } from '../../cluster/contract.ts';
import { realAt } from '../../cluster/plan.ts';
import { createFakeKernel, type FakeKernel } from '../../fake-kernel/kernel.fake.ts';
import { type Packet, type Passage, pass, routeOf } from '../../fake-kernel/packets.ts';
import { seededRandom } from '../virtual-clock.ts';
import { LAN, type Run, type World } from './contract.ts';
import { createDescriptors } from './descriptors.ts';
import type { Wire } from './network.ts';
import { platformOf } from './platform.ts';
import { CERTIFICATE } from './tls.ts';

const MAIN_TABLE = 254;
const BY_DHCP = 16;
const GATEWAY = {
  'net.ipv4.ip_forward': '1',
  'net.ipv6.conf.all.forwarding': '1',
  'net.ipv4.conf.all.rp_filter': '2',
  'net.ipv4.tcp_fwmark_accept': '0',
};

const indexOf = (kernel: FakeKernel, name: string): number =>
  (kernel.state().links.find((link) => link.name === name) ?? kernel.addDevice({ name })).index;

export class Host {
  readonly world: World;
  readonly site: Site;
  readonly directory: string;
  readonly env: Record<string, string>;
  readonly descriptors = createDescriptors();
  readonly random: Random;
  kernel!: FakeKernel;
  run: Run | undefined;
  peerId = '';
  generation = 0;
  skewMs = 0;
  isDiskFull = false;
  readonly #plan: Plan;
  /** What waits for a frozen process. */
  #held: (() => void)[] | undefined;
  /** Both hold until the kernel changes. */
  readonly #passages = new Map<string, Passage>();
  readonly #wires = new Map<string, Wire | undefined>();
  /** A boot adds these again. */
  readonly #addresses = new Set<{ readonly device: string; readonly cidr: string }>();
  readonly #tallies = new Map<string, Map<string, NftTally & { at: number }>>();

  constructor(world: World, plan: Plan, site: Site, parent: string) {
    [this.world, this.#plan, this.site] = [world, plan, site];
    this.directory = join(parent, site);
    this.random = seededRandom(world.random.fraction() * 2 ** 32);
    const [{ address, seen }] = this.wires;
    this.env = {
      HOME: this.directory,
      XDG_CONFIG_HOME: this.directory,
      DATA_DIR: join(this.directory, 'data'),
      CONFIG_DIR: join(this.directory, 'etc'),
      ARCTIC_RUNTIME_DIR: join(this.directory, 'run'),
      CONSOLE: '0',
      API_TLS_CERT: CERTIFICATE,
      API_TLS_KEY: CERTIFICATE.replace(/crt$/, 'key'),
      ...(address === seen && { ADVERTISE_ADDRESS: `${address}:8080` }),
    };
    mkdirSync(this.directory);
  }

  get wires(): readonly Wire[] {
    return this.world.network.wires.filter(({ site }) => site === this.site);
  }

  realOf = (seen: string): string => realAt(this.#plan, this.site, seen);

  get isFrozen(): boolean {
    return this.#held !== undefined;
  }

  /** An empty kernel with the host's network, and the saved guard as the unit loads it. */
  async boot(): Promise<void> {
    rmSync(this.env['ARCTIC_RUNTIME_DIR'], { recursive: true, force: true });
    const kernel = createFakeKernel({
      sysctl: GATEWAY,
      changed: () => {
        this.#passages.clear();
        this.#wires.clear();
        this.world.changed();
      },
      tallies: (table, set) => this.#talliesOf(table.name, set.name, set.timeoutMs),
    });
    const { rt } = kernel.other;
    const route = (destination: string, oif: number, more = {}) =>
      rt.addRoute({
        family: destination.includes(':') ? 'ipv6' : 'ipv4',
        ...{ table: MAIN_TABLE, type: 'unicast', protocol: BY_DHCP, destination, oif, ...more },
      });
    for (const [at, { device, address, gateway }] of this.wires.entries()) {
      const { index } = kernel.addDevice({ name: device });
      await rt.addAddress(index, `${address}/24`);
      await route(`${address}/24`, index);
      await route('0.0.0.0/0', index, { gateway, metric: 100 + at });
      await route('::/0', index, { gateway: 'fe80::1', metric: 100 + at });
    }
    const { index } = kernel.addDevice({ name: LAN });
    const lan = this.#plan.lan[this.site];
    const vlan = this.#plan.vlans ? [`10.92.${lan}.1/24`, `fd92:${lan}::1/64`] : [];
    for (const cidr of [`10.91.${lan}.1/24`, `fd91:${lan}::1/64`, ...vlan].map(this.realOf)) {
      await rt.addAddress(index, cidr);
      await route(cidr, index);
    }
    // A fallback exit has a copy of another site's servers behind a router.
    for (const { to } of this.#plan.workloads.filter(({ servers }) => servers.indexOf(this.site) > 0)) {
      await route(`${to[0]}/24`, index, { gateway: `10.91.${lan}.2` });
      await route(`${to[1]}/64`, index, { gateway: `fd91:${lan}::2` });
    }
    for (const { device, cidr } of this.#addresses) await rt.addAddress(indexOf(kernel, device), cidr);
    await loadSavedGuard(kernel.other.nft, this.env['CONFIG_DIR']);
    this.kernel = kernel;
    this.#passages.clear();
    this.#wires.clear();
    this.world.changed();
  }

  /** Without routes. Creates the device if it is missing. Gives the function that removes the addresses. */
  async addAddresses(device: string, cidrs: readonly string[]): Promise<() => Promise<void>> {
    const added = cidrs.map((cidr) => ({ device, cidr }));
    for (const one of added) {
      this.#addresses.add(one);
      await this.kernel.other.rt.addAddress(indexOf(this.kernel, device), one.cidr);
    }
    return async () => {
      for (const one of added) {
        this.#addresses.delete(one);
        await this.kernel.other.rt.deleteAddress(indexOf(this.kernel, device), one.cidr);
      }
    };
  }

  /** The operator also corrects ADVERTISE_ADDRESS, for the next start. */
  async renumber(): Promise<string> {
    const { rt } = this.kernel.other;
    const before = this.wires;
    this.world.network.renumber(this.site);
    for (const [at, { device, address }] of this.wires.entries()) {
      await rt.addAddress(indexOf(this.kernel, device), `${address}/24`);
      await rt.deleteAddress(indexOf(this.kernel, device), `${before[at].address}/24`);
    }
    const api = `${this.wires[0].address}:8080`;
    this.env['ADVERTISE_ADDRESS'] &&= api;
    return api;
  }

  wireTo(destination: string, mark: number): Wire | undefined {
    const key = `${destination} ${mark}`;
    if (!this.#wires.has(key)) {
      const state = this.kernel.state();
      const { oif } = routeOf(state, { destination, mark }) ?? {};
      const name = state.links.find(({ index }) => index === oif)?.name;
      this.#wires.set(
        key,
        this.wires.find(({ device }) => device === name),
      );
    }
    return this.#wires.get(key);
  }

  pass(packet: Packet): Passage {
    const listenPort = this.run?.relay?.config() && this.run.relay.engine.listenPort;
    const key = [...Object.values(packet), listenPort].join();
    if (!this.#passages.has(key)) this.#passages.set(key, pass(this.kernel.state(), packet, listenPort));
    return this.#passages.get(key);
  }

  tally(elements: Passage['counted'], packets: number): void {
    for (const { table, set, key, data } of elements) {
      const name = `${table} ${set}`;
      if (!this.#tallies.has(name)) this.#tallies.set(name, new Map());
      const known = this.#tallies.get(name).get(key) ?? { key, data, packets: 0, bytes: 0, idleMs: 0 };
      this.#tallies
        .get(name)
        .set(key, { ...known, packets: known.packets + packets, at: this.world.time.now });
    }
  }

  #talliesOf(table: string, set: string, timeoutMs: number): NftTally[] {
    this.world.traffic.count();
    const { now } = this.world.time;
    const elements = this.#tallies.get(`${table} ${set}`) ?? new Map();
    for (const [key, { at }] of elements) if (now - at >= timeoutMs) elements.delete(key);
    return [...elements.values()].map(({ at, ...one }) => ({
      ...one,
      packets: Math.ceil(one.packets),
      idleMs: now - at,
    }));
  }

  loseFlows = (): void => {
    this.generation += 1;
    this.world.changed();
  };

  async start(): Promise<void> {
    const { time, now, output } = this.world;
    const startedAt = time.now;
    let isOver = false;
    const run: Run = {
      sockets: new Set(),
      isKilled: false,
      whenAwake: (job) => (this.#held && this.run === run ? void this.#held.push(job) : job()),
      clock: {
        now: () => now() + this.skewMs,
        monotonic: () => time.now - startedAt,
        after(ms, job) {
          let isWanted = true;
          const cancel = time.after(Math.ceil(ms), () => run.whenAwake(() => isWanted && !isOver && job()));
          return () => {
            isWanted = false;
            cancel();
          };
        },
      },
    };
    const logger = pino(
      { level: process.env['CLUSTER_LOG_LEVEL'] ?? 'info', base: { site: this.site } },
      { write: (line) => void (run.isKilled || output.push(line)) },
    );
    this.run = run;
    const exit = () => {
      isOver = true;
      for (const socket of run.sockets) socket.destroy();
      if (this.run === run) this.run = undefined;
      this.world.changed();
    };
    run.agent = startRuns(platformOf(this, run), readSettings(this.env), logger, {
      store: this.descriptors.store,
    }).then(
      (agent) => ({ stop: (reason) => agent.stop(reason).finally(exit) }),
      (error) => {
        exit();
        throw error;
      },
    );
    await run.agent;
  }

  /** `keeps`: systemd starts the next agent, and keeps the stored descriptors for it. */
  async stop(keeps = false): Promise<void> {
    await (await this.run?.agent)?.stop('SIGTERM');
    if (!keeps) this.descriptors.closeAll();
  }

  /**
   * The agent is cut off from its kernel and the network at once. It then stops unseen, only to free its memory, and its files are put
   * back as they were. `isSilent`: the host has lost its power, so not even the kernel closes the connections.
   */
  async kill(isSilent = false): Promise<void> {
    const { run, directory } = this;
    if (run === undefined) return;
    const agent = await run.agent;
    const kept = ['DATA_DIR', 'CONFIG_DIR', 'ARCTIC_RUNTIME_DIR'].map((name) => [
      this.env[name],
      join(directory, `kept-${name}`),
    ]);
    for (const [path, copy] of kept) cpSync(path, copy, { recursive: true });
    run.isKilled = true;
    for (const engine of [run.relay, run.tunnel]) engine?.end();
    for (const socket of run.sockets) socket[isSilent ? 'vanish' : 'destroy']();
    this.run = undefined;
    this.thaw();
    this.loseFlows();
    this.descriptors.closeAll();
    await this.kernel.stop();
    await agent.stop('SIGKILL');
    for (const [path, copy] of kept) {
      rmSync(path, { recursive: true });
      renameSync(copy, path);
    }
  }

  freeze(): void {
    this.#held ??= [];
    this.world.changed();
  }

  thaw(): void {
    const held = this.#held ?? [];
    this.#held = undefined;
    for (const job of held) this.world.time.after(0, job);
    this.world.changed();
  }
}
