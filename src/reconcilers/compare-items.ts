import { isDeepStrictEqual } from 'node:util';
import { pairChangedRoutes, sizeOf } from '../../projections/desired/route-table.ts';
import type { EnginePath, EngineRoutes } from '../engines/contract.ts';
import { endsOfPath } from '../vocabulary/net/uplinks.ts';
import type { Difference } from './contract.ts';

const isSameShare = (a: EngineRoutes[number], b: EngineRoutes[number] | undefined): boolean =>
  a.blocks === b?.blocks &&
  a.shared?.route.service_id === b.shared?.route.service_id &&
  a.shared?.except.join() === b.shared?.except.join();

/** Whether an engine treats both alike. Reads only the blocks that differ. */
export function isSameRoutes(a: EngineRoutes, b: EngineRoutes): boolean {
  if (a === b) return true;
  if (sizeOf(a) !== sizeOf(b)) return false;
  const [sharedA, sharedB] = [a.filter(({ shared }) => shared), b.filter(({ shared }) => shared)];
  if (sharedA.length !== sharedB.length || !sharedA.every((one, at) => isSameShare(one, sharedB[at])))
    return false;
  const [ownA, ownB] = [a.filter(({ shared }) => !shared), b.filter(({ shared }) => !shared)];
  for (const [was, is] of pairChangedRoutes(ownA, ownB)) {
    if (was?.service_id !== is?.service_id || was?.engine_choice !== is?.engine_choice) return false;
    // A narrowed route may have moved past its rivals in a block that was skipped.
    if (was?.engine_choice !== undefined && was.priority !== is?.priority) return false;
  }
  return true;
}

export const describePaths = (paths: readonly EnginePath[] = []): string[] =>
  paths.map(({ number, ip, standby }) => {
    const { own, theirs } = endsOfPath(number);
    return `${standby ? 'standby ' : ''}path from uplink ${own} to uplink ${theirs}${ip ? ` at ${ip}` : ''}`;
  });

/** What an engine should have against what it has: one difference for each thing that is missing, foreign or altered. */
export function compareItems<T>(
  desired: readonly T[],
  observed: readonly T[],
  nameOf: (one: T) => Pick<Difference, 'item' | 'service_id'>,
  describe: (one: T) => string,
  isSame: (a: T, b: T) => boolean = isDeepStrictEqual,
): Difference[] {
  const differences: Difference[] = [];
  const held = new Map(
    observed.filter((one, at) => one !== desired[at]).map((one) => [nameOf(one).item, one]),
  );
  for (const one of desired.filter((each, at) => each !== observed[at])) {
    const name = nameOf(one);
    const other = held.get(name.item);
    held.delete(name.item);
    if (other !== undefined && isSame(one, other)) continue;
    differences.push({
      ...name,
      desired: describe(one),
      observed: other === undefined ? null : describe(other),
    });
  }
  for (const other of held.values())
    differences.push({ ...nameOf(other), desired: null, observed: describe(other) });
  return differences;
}
