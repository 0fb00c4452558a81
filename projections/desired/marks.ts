import type { ServiceId } from '../../src/vocabulary/brand.ts';
import { MOST_UPLINKS } from '../../src/vocabulary/net/uplinks.ts';

/** The kinds of marks that carry the number of a service, a peer or an uplink. src/rules/state.ts has all kinds. */
export const NUMBERED = { service: 0x4100_0000, tunnel: 0x4120_0000, own: 0x41f0_0000 } as const;
export const NUMBER_MASK = 0x3fff;
/** It names the exit's dials (`kDialBit` of the relay), so no service has it. */
export const DIAL_NUMBER = 0x2000;

/** The numbers after this one name uplinks. A socket that a service has accepted must not have the mark of one. */
export const BEFORE_UPLINKS = 0x3ff0;

/** `kind` (of NUMBERED) with the number in its low bits, as the unsigned value the kernel shows. */
export const markOf = (kind: number, number: number): number => (kind | number) >>> 0;

/** Sends a packet of the agent through this uplink. */
export const uplinkMark = (uplink: number): number =>
  uplink === 0 ? NUMBERED.own : markOf(NUMBERED.own, BEFORE_UPLINKS + uplink);

/** The routing table of an uplink has the number of its mark. */
export const UPLINK_TABLES = Array.from({ length: MOST_UPLINKS }, (_, at) => uplinkMark(at + 1));

export type ServiceMarks = ReadonlyMap<ServiceId, number>;

export const serviceMarks = (numbers: ReadonlyMap<ServiceId, number>): ServiceMarks =>
  new Map(Array.from(numbers, ([id, number]) => [id, markOf(NUMBERED.service, number)]));
