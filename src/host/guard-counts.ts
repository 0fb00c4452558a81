/** Sums up the packets that the guard has counted in its maps (rules/guard/arrivals.ts and protected-networks.ts). */

import { hostCidr } from '../../projections/desired/local-networks.ts';
import { blockedAround } from '../../projections/sites/blocked.ts';
import type { BlockedPackets, CountedPackets, SpoofedPackets } from '../health/facts.ts';
import type { IpFamily, Nft, NftSet, NftTable } from '../kernel/contract.ts';
import { textOfAddress } from '../kernel/rt/cidr.ts';
import { spoofedMap } from '../rules/guard/arrivals.ts';
import { blockedMap } from '../rules/guard/protected-networks.ts';
import { GUARD_TABLE } from '../rules/guard/table.ts';
import { FAMILIES } from '../rules/shared/select.ts';
import { readSample } from '../rules/shared/tally.ts';
import type { Cidr } from '../vocabulary/brand.ts';

/** The result gives the packets since the agent started, by the name that the caller gives each element. */
export function createTotals(
  nft: Pick<Nft, 'tallies'>,
  mapOf: (family: IpFamily) => NftSet,
  table: Pick<NftTable, 'family' | 'name'> = GUARD_TABLE,
) {
  const totals = new Map<string, number>();
  let before = new Map<string, number>();

  return async (nameOf: (key: string, destination: string) => string) => {
    const all = (await Promise.all(FAMILIES.map((family) => nft.tallies(table, mapOf(family))))).flat();
    const samples = new Map<string, CountedPackets['sample']>();
    for (const { key, data = '', packets } of all) {
      const hex = readSample(data);
      const [source, destination] = [textOfAddress(hex.source) ?? '', textOfAddress(hex.destination) ?? ''];
      const name = nameOf(key, destination);
      const last = before.get(key + data) ?? 0;
      // A new table counts from zero.
      totals.set(name, (totals.get(name) ?? 0) + (packets < last ? packets : packets - last));
      samples.set(name, { source, destination });
    }
    before = new Map(all.map(({ key, data = '', packets }) => [key + data, packets]));
    return new Map([...totals].map(([name, packets]) => [name, { packets, sample: samples.get(name) }]));
  };
}

export const interfaceOfKey = (key: string): string =>
  Buffer.from(key, 'hex').toString().replaceAll('\0', '');

export function createGuardCounts(nft: Pick<Nft, 'tallies'>) {
  const [readSpoofed, readBlocked] = [createTotals(nft, spoofedMap), createTotals(nft, blockedMap)];
  return {
    /** A row for each interface that has had such a packet. */
    async spoofed(): Promise<readonly SpoofedPackets[]> {
      const totals = await readSpoofed(interfaceOfKey);
      return [...totals].map(([name, counted]) => ({ interface: name, ...counted }));
    },
    /** A row for each of the networks. */
    async blocked(networks: readonly Cidr[]): Promise<readonly BlockedPackets[]> {
      const rows = networks.map((cidr) => ({ cidr, packets: 0, sample: undefined }));
      const totals = await readBlocked(
        (_, destination) => blockedAround(rows, hostCidr(destination))?.cidr ?? '',
      );
      return rows.map((row) => ({ ...row, ...totals.get(row.cidr) }));
    },
  };
}
