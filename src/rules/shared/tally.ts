/** The maps in which rules count packets. Each element keeps its first packet as a sample. Pure. */

import type { IpFamily, NftDataType, NftExpression, NftSet } from '../../kernel/contract.ts';
import { countInMap, loadPayload } from '../../kernel/nft/expressions.ts';
import { type TimedSetName, timedSet } from '../state.ts';
import { ADDRESSES, loadAddress } from './select.ts';

export const tallyMap = (name: TimedSetName, family: IpFamily, keyTypes: readonly NftDataType[]): NftSet =>
  timedSet(name, family, keyTypes, `${family}_flow`);

export const isTally = ({ dataType }: NftSet): boolean => dataType?.endsWith('_flow') === true;

export function loadSample(family: IpFamily, slot: number): readonly NftExpression[] {
  const words = ADDRESSES[family].length / 4;
  return [
    loadAddress(family, 'source', 'packet', slot),
    loadAddress(family, 'dest', 'packet', slot + words),
    loadPayload('transport', 2, 2, slot + 2 * words),
  ];
}

/** Counts the packet under the key in the registers before `slot`. */
export const tally = (map: string, family: IpFamily, slot: number): readonly NftExpression[] => [
  ...loadSample(family, slot),
  countInMap(map, slot),
];

/** The sample in an element's value. The addresses are in hex. */
export function readSample(data: string) {
  const digits = (data.length - 8) / 2;
  return {
    source: data.slice(0, digits),
    destination: data.slice(digits, 2 * digits),
    port: Number.parseInt(data.slice(2 * digits, 2 * digits + 4), 16),
  };
}
