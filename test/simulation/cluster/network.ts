/** The internet between the sites: lines that can be cut, NAT, and closed ports. */
import type { Line, Plan, Site } from '../../cluster/contract.ts';
import type { VirtualTime } from '../virtual-clock.ts';

export interface Wire {
  readonly line: Line;
  readonly site: Site;
  readonly device: string;
  readonly address: string;
  readonly gateway: string;
  /** Differs behind NAT, and nobody can dial either address then. */
  readonly seen: string;
}

export type Port = 'udp' | 'carrier';

export const ONE_WAY_MS = 10;

export class Network {
  wires: readonly Wire[];
  readonly #time: VirtualTime;
  readonly #changed: () => void;
  /** Lines, `PORT SITE` and `SITE SITE`, once for each fault that lasts. */
  readonly #faults: { readonly what: string; readonly since: number }[] = [];

  constructor(plan: Plan, time: VirtualTime, changed: () => void) {
    [this.#time, this.#changed] = [time, changed];
    this.wires = plan.lines.map((line, at) => {
      const [site = '', device = ''] = line.split('/');
      const seen = `198.18.${at}`;
      const own = plan.behindNat.includes(site) ? `100.64.${at}` : seen;
      return { line, site, device, address: `${own}.2`, gateway: `${own}.1`, seen: `${seen}.2` };
    });
  }

  /** The line that a dial of this address reaches. */
  dialed(address: string | undefined): Wire | undefined {
    return this.wires.find((one) => one.address === address && one.seen === address);
  }

  passes(a: Wire | undefined, b: Wire | undefined): boolean {
    return (
      this.wires.includes(a) &&
      this.wires.includes(b) &&
      !this.#faults.some(({ what }) =>
        [a.line, b.line, `${a.site} ${b.site}`, `${b.site} ${a.site}`].includes(what),
      )
    );
  }

  /** Gives each line of a site without NAT the next address of its network. Nothing passes over the old wires. */
  renumber(site: Site): void {
    this.wires = this.wires.map((wire) => {
      const address = wire.address.replace(/\d+$/, (last) => String(Number(last) + 1));
      return wire.site === site ? { ...wire, address, seen: address } : wire;
    });
    this.#changed();
  }

  /** For how long the port has been closed at one of the sites; undefined while it is open. */
  closedFor(port: Port, ...sites: Site[]): number | undefined {
    const fault = this.#faults.find(({ what }) => sites.some((site) => what === `${port} ${site}`));
    return fault && this.#time.now - fault.since;
  }

  /** Gives the function that ends the faults. */
  fail(all: readonly (Line | `${Port | Site} ${Site}`)[]): () => Promise<void> {
    const faults = all.map((what) => ({ what, since: this.#time.now }));
    this.#faults.push(...faults);
    this.#changed();
    return async () => {
      for (const fault of faults) this.#faults.splice(this.#faults.indexOf(fault), 1);
      this.#changed();
    };
  }
}
