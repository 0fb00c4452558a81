/** Counts the connections that the relay denies, until the measurements take them. An entry refuses most before they get here. */
import type { Denials } from './contract.ts';

/** Beyond the first, new rows lack their server. Beyond the second, connections are not counted. */
const [MAX_NAMED, MAX_ROWS] = [1_000, 2_000];

export function createDenials() {
  let rows = new Map<string, Denials>();
  return {
    note({
      counter,
      source,
      destination: address,
      port,
    }: Pick<Denials, 'counter' | 'source'> & { destination: string; port: number }): void {
      const named = [counter, source, address, port].join();
      const isNamed = rows.has(named) || rows.size < MAX_NAMED;
      const key = isNamed ? named : [counter, source].join();
      if (!rows.has(key) && rows.size >= MAX_ROWS) return;
      rows.getOrInsert(key, {
        counter,
        source,
        ...(isNamed && { server: { address, port } }),
        connections: 0,
      }).connections += 1;
    },
    take(): readonly Denials[] {
      const taken = [...rows.values()];
      rows = new Map();
      return taken;
    },
  };
}
