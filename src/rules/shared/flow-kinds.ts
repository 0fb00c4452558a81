/** The facts from which the fast paths of the tables are put together. */

import type { IpFamily, NftExpression } from '../../kernel/contract.ts';
import {
  CT_STATE_BITS,
  compare,
  hostWord,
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
import type { FastPath } from './fast-paths.ts';
import { isEstablished, matchLoopback, matchSyn } from './packets.ts';

export const udp = matchL4Protocol(17);
/** Of an open TCP connection. */
export const segment = matchSyn('!=');
export const outOfTunnel = matchInputInterface(DEVICES);
export const notOutOfTunnel = matchInputInterface(DEVICES, '!=');
export const intoTunnel = matchOutputInterface(DEVICES);
export const notIntoTunnel = matchOutputInterface(DEVICES, '!=');
/** From a network, and through no tunnel. */
export const fromSite = [...notOutOfTunnel, ...matchLoopback('!=')];
export const isOurs = matchMark(MARK.service, MARK.ours);
/** It holds for every packet out of a tunnel. */
export const notFromHere = [...matchLoopback('!='), loadMeta('iif'), compare('!=', hostWord(0))];

export const ctKindIsNot = (...kinds: readonly number[]): readonly NftExpression[] =>
  kinds.flatMap((kind) => [
    loadCt('mark'),
    maskRegister(hostWord(MARK.kindMask)),
    compare('!=', hostWord(kind)),
  ]);

/** A path for the packets of established flows. */
export const established = (
  name: string,
  when: readonly NftExpression[],
  { implies = [], ...more }: Omit<FastPath, 'name' | 'when'> = {},
): FastPath => ({
  name,
  when: [...when, ...isEstablished],
  implies: [...implies, ...matchCtStatus({ confirmed: true })],
  ...more,
});

/** From its second packet on, whether or not the other end has replied. */
export const isUnderWay: readonly NftExpression[] = [
  loadCt('state'),
  maskRegister(hostWord(CT_STATE_BITS.invalid | CT_STATE_BITS.related | CT_STATE_BITS.untracked)),
  compare('==', hostWord(0)),
  ...matchCtStatus({ confirmed: true }),
];

/** A path for the requests of such flows. */
export const underWay: typeof established = (name, when, more = {}) => ({
  name,
  when: [...when, ...isUnderWay],
  ...more,
});

/** These paths for each family, which spares their packets the rules of the other. */
export const perFamily = (
  families: readonly IpFamily[],
  ...paths: readonly FastPath[]
): readonly FastPath[] =>
  families.flatMap((family) =>
    paths.map((path) => ({
      ...path,
      name: `${path.name}_${family}`,
      when: [...path.when, ...matchFamily(family)],
    })),
  );
