import { sha256 } from '../../../projections/digest.ts';
import type { IpFamily, NftExpression, NftSet } from '../../kernel/contract.ts';
import { tally, tallyMap } from '../shared/tally.ts';

/** The kernel and the relay count a rule's connections under this number, which stays the same when other rules change. */
export const counterOf = (key: string): number => Number.parseInt(sha256(key).slice(0, 8), 16);

/** Counts the new connections of each rule. An entry counts those that it allows, and every host those that it denies. */
export const accessCounts = (family: IpFamily): NftSet => tallyMap('access', family, ['mark']);

/** Follows the load of a rule's counter. */
export const countRule = (family: IpFamily): readonly NftExpression[] =>
  tally(accessCounts(family).name, family, 1);
