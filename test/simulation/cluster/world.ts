/** The simulated hosts, the network between them and their clients. It reviews them whenever one of them has changed. */
import type { Plan, Site } from '../../cluster/contract.ts';
import { seededRandom, VirtualTime } from '../virtual-clock.ts';
import { Host } from './host.ts';
import { Network } from './network.ts';
import { createTraffic } from './traffic.ts';

/** The timers of the engines run for so long after a change, and are read in these steps. */
const AFTERMATH_MS = 10_000;
const STEP_MS = 250;

export class World {
  readonly time = new VirtualTime();
  readonly now = this.time.clock().now;
  readonly traffic = createTraffic(this);
  readonly network: Network;
  readonly hosts: readonly Host[];
  readonly directory: string;
  readonly random: ReturnType<typeof seededRandom>;
  /** The agents' output. */
  readonly output: string[] = [];
  #changedAt = 0;
  #next: { readonly at: number; readonly cancel: () => void } | undefined;

  constructor(plan: Plan, seed: number, directory: string) {
    this.random = seededRandom(seed);
    this.directory = directory;
    this.network = new Network(plan, this.time, () => {
      for (const host of this.hosts) for (const socket of host.run?.sockets ?? []) socket.review();
      this.changed();
    });
    this.hosts = plan.sites.map((site) => new Host(this, plan, site, directory));
  }

  host(site: Site): Host {
    return this.hosts.find((one) => one.site === site);
  }

  sleep = (ms: number) => new Promise<void>((resolve) => this.time.after(ms, resolve));

  changed = (): void => {
    this.#changedAt = this.time.now;
    this.#reviewAfter(0);
  };

  #reviewAfter(ms: number): void {
    const at = this.time.now + ms;
    if (this.#next !== undefined && this.#next.at <= at) return;
    this.#next?.cancel();
    this.#next = { at, cancel: this.time.after(ms, () => this.#review()) };
  }

  #review(): void {
    this.#next = undefined;
    for (const { run, isFrozen } of this.hosts)
      for (const engine of isFrozen ? [] : [run?.relay, run?.tunnel]) engine?.review();
    this.traffic.review();
    if (this.time.now - this.#changedAt < AFTERMATH_MS) this.#reviewAfter(STEP_MS);
    else if (this.traffic.isWaiting()) this.#reviewAfter(4 * STEP_MS);
  }
}
