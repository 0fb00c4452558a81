/** The words for drift in the kernel or an engine. */
import { printable } from './printable.ts';

interface Finding {
  readonly item: string;
  readonly desired: string | null;
  readonly observed: string | null;
  readonly by: { readonly program: string | null; readonly pid: number | null } | null;
  readonly times: number;
  readonly clock_ahead?: boolean;
}

/** `nft (pid 4711)`. */
export const programText = (by: Finding['by']): string =>
  printable(`${by?.program ?? 'an unknown program'}${by?.pid == null ? '' : ` (pid ${by.pid})`}`);

/** `ip rule 92 removed 3 times, last by an unknown program`. */
export function repairText({ item, desired, observed, by, times, clock_ahead }: Finding): string {
  const change = observed === null ? 'removed' : desired === null ? 'added' : `changed to ${observed}`;
  return `${item} ${change}${times === 1 ? '' : ` ${times} times, last`} by ${programText(by)}${clock_ahead ? ' (dated by a clock that was ahead)' : ''}`;
}

/** The same with the program first, for a list that may cut the end: `nft (pid 4711) removed ip rule 92`. */
export const driftText = ({ item, desired, observed, by }: Omit<Finding, 'times'>): string =>
  `${programText(by)} ${observed === null ? `removed ${item}` : desired === null ? `added ${item}` : `changed ${item} to ${observed}`}`;
