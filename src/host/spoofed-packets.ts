/** Sums up the packets that the guard has dropped on arrival (rules/guard/arrivals.ts). */
import type { SpoofedPackets } from '../health/facts.ts';
import type { Nft } from '../kernel/contract.ts';
import { textOfAddress } from '../kernel/rt/cidr.ts';
import { spoofedMap } from '../rules/guard/arrivals.ts';
import { GUARD_TABLE } from '../rules/guard/table.ts';
import { FAMILIES } from '../rules/shared/select.ts';
import { readSample } from '../rules/shared/tally.ts';

export function createSpoofedPackets(nft: Pick<Nft, 'tallies'>) {
  const totals = new Map<string, number>();
  let before = new Map<string, number>();

  /** Gives a row for each interface that has had such a packet since the agent started. */
  return async (): Promise<readonly SpoofedPackets[]> => {
    const all = await Promise.all(FAMILIES.map((family) => nft.tallies(GUARD_TABLE, spoofedMap(family))));
    const samples = new Map<string, SpoofedPackets['sample']>();
    for (const { key, data = '', packets } of all.flat()) {
      const name = Buffer.from(key, 'hex').toString().replaceAll('\0', '');
      const last = before.get(key + data) ?? 0;
      // A new table counts from zero.
      totals.set(name, (totals.get(name) ?? 0) + (packets < last ? packets : packets - last));
      const { source, destination } = readSample(data);
      samples.set(name, {
        source: textOfAddress(source) ?? '',
        destination: textOfAddress(destination) ?? '',
      });
    }
    before = new Map(all.flat().map(({ key, data = '', packets }) => [key + data, packets]));
    return [...totals].map(([name, packets]) => ({ interface: name, packets, sample: samples.get(name) }));
  };
}
