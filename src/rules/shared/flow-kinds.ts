/** The facts from which the fast paths of the tables are put together. */

import type { IpFamily, NftExpression } from '../../kernel/contract.ts';
import {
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
