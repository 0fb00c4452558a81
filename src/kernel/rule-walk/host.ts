/** The facts about a host that its rules depend on. */
import type { Address, Link, NftElement, NftTable } from '../contract.ts';
import type { Bits } from './bits.ts';

export interface Place {
  readonly table: NftTable;
  readonly chain: string;
  /** In its chain, from 1; null for the chain's policy. */
  readonly position: number | null;
}

export interface Host {
  readonly tables: readonly NftTable[];
  readonly links: readonly Link[];
  readonly addresses: readonly (Pick<Address, 'cidr' | 'linkIndex'> & { readonly bits: Bits })[];
  /** The packet queues that a program serves; undefined if the kernel does not tell. */
  readonly queues: readonly number[] | undefined;
  /** As `Nft.findElement`. */
  element(table: NftTable, set: string, key: string): NftElement | 'unknown' | undefined;
}
