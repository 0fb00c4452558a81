/** Reads an effect as its user would: by the networks, ports and exceptions that it names. */
import type { Effect, FateChange, Flows } from '../../../src/vocabulary/effect.ts';
import { isWithin, portRanges } from '../../../src/vocabulary/net/route-choice.ts';

export const UNLIMITED = { changes: 1e6, exceptions: 1e6, steps: 1e9 };

export interface SampleFlow {
  readonly source: string;
  readonly dest: string;
  readonly protocol: string;
  readonly port: number;
}

export const hostCidr = (address: string): string => `${address}/${address.includes(':') ? 128 : 32}`;

const has = ({ source_cidr, dest_cidr, protocols }: Flows, flow: SampleFlow): boolean =>
  isWithin(hostCidr(flow.dest), dest_cidr) &&
  isWithin(hostCidr(flow.source), source_cidr) &&
  (protocols?.some(
    ({ protocol, ports }) =>
      protocol === flow.protocol &&
      (ports === null || portRanges(ports).some(([first, last]) => first <= flow.port && flow.port <= last)),
  ) ??
    true);

export const changesOf = ({ changes }: Effect, entry: string, flow: SampleFlow): readonly FateChange[] =>
  changes.filter(
    (one) => one.entry.id === entry && has(one, flow) && !one.except.some((part) => has(part, flow)),
  );
