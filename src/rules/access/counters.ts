import { sha256 } from '../../../projections/digest.ts';

/** The kernel and the relay count a rule's connections under this number, which stays the same when other rules change. */
export const counterOf = (key: string): number => Number.parseInt(sha256(key).slice(0, 8), 16);
