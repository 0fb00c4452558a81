/**
 * A shortcut is a rule that does all the work of its base chain for one common kind of packet. Pure.
 *
 * The chain is complete without it, and a packet that fails one of its tests takes the long way. It stores no verdict, so a change
 * has nothing to invalidate. test/kernel/rules/shortcuts.test.ts compares each table with and without its shortcuts.
 */

import type { IpFamily, NftExpression, NftRule } from '../../kernel/contract.ts';
import {
  compare,
  hostWord,
  IPPROTO_TCP,
  loadCt,
  loadMeta,
  maskRegister,
  matchCtStatus,
  matchFamily,
  matchInputInterface,
  matchL4Protocol,
  matchMark,
  matchOutputInterface,
} from '../../kernel/nft/expressions.ts';
import { MARK } from '../state.ts';
import { DEVICES } from './devices.ts';
import { matchLoopback, matchSyn, notAnError } from './packets.ts';

export const shortcut = (comment: string, expressions: readonly NftExpression[]): NftRule => ({
  comment: `shortcut: ${comment}`,
  expressions,
});

export const shortcutsFor = (
  families: readonly IpFamily[],
  comment: string,
  expressionsOf: (family: IpFamily) => readonly NftExpression[],
): readonly NftRule[] =>
  families.map((family) =>
    shortcut(`${comment}, ${family}`, [...matchFamily(family), ...expressionsOf(family)]),
  );

export const tcp = matchL4Protocol(IPPROTO_TCP);
export const udp = matchL4Protocol(17);
export const otherThanTcp = [loadMeta('l4proto'), compare('!=', '06')];
/** Of an open TCP connection. */
export const segment = matchSyn('!=');
export const outOfTunnel = matchInputInterface(DEVICES);
export const notOutOfTunnel = matchInputInterface(DEVICES, '!=');
export const intoTunnel = matchOutputInterface(DEVICES);
export const notIntoTunnel = matchOutputInterface(DEVICES, '!=');
/** From a network, and through no tunnel. */
export const fromSite = [...notOutOfTunnel, ...matchLoopback('!=')];
export const forwarded = [loadMeta('iif'), compare('!=', hostWord(0))];
export const isOurs = matchMark(MARK.service, MARK.ours);
/** From the second packet of a flow on. A stream without replies never becomes established. */
export const isUnderWay = [...notAnError, ...matchCtStatus({ confirmed: true })];

export const ctKindIsNot = (...kinds: readonly number[]): readonly NftExpression[] =>
  kinds.flatMap((kind) => [
    loadCt('mark'),
    maskRegister(hostWord(MARK.kindMask)),
    compare('!=', hostWord(kind)),
  ]);
