/** Compares the desired state at a past position with the states that the reconcilers had applied by then. */

import { inSlices, type Work } from '../../src/scheduling/slices.ts';
import type { PeerId, Position } from '../../src/vocabulary/brand.ts';
import type { DesiredName } from '../desired/contract.ts';
import { DESIRED_NAMES, deriveServices, deriving, digesting } from '../desired/derive.ts';
import { type EventSource, foldAt, type Past } from './past.ts';

/** A pass applies the state desired at its position. Its digest may also cover facts that the log does not hold. */
interface Pass {
  readonly part: DesiredName;
  readonly position: number;
  readonly digest: string;
}

/** Folding so many events costs less than loading a large waypoint again. */
const NEAR = 10_000;

export async function desiredThen(
  log: EventSource,
  local: PeerId,
  position: Position,
  passes: readonly Pass[],
) {
  /** By part and number of folded events. */
  const known = new Map<string, string>();
  function* digestIn({ fold }: Past, part: DesiredName): Work<string> {
    return yield* digesting(part, yield* deriving(part, fold, local));
  }
  let past: Past | undefined;
  async function digestAt(part: DesiredName, at: number): Promise<string> {
    if (past !== undefined && past.position > at) past = undefined;
    past = await foldAt(log, { position: at as Position }, { from: past });
    const key = `${part} ${past.events}`;
    const digest = known.get(key) ?? (await inSlices(digestIn(past, part), log.signal));
    known.set(key, digest);
    return digest;
  }
  async function digestLongAgo({ part, position: at }: Pass): Promise<string> {
    const light = await foldAt(log, { position: at as Position }, { withoutRoutes: true });
    const { firewall, tproxy } = deriveServices(light.fold, local);
    const withRoutes = part === 'firewall' ? firewall.services : part === 'tproxy' ? tproxy.exits : [];
    return withRoutes.length > 0 ? digestAt(part, at) : inSlices(digestIn(light, part));
  }

  const applied = new Map<DesiredName, string>();
  for (const pass of passes.toSorted((a, b) => a.position - b.position))
    if (position - pass.position <= NEAR) applied.set(pass.part, await digestAt(pass.part, pass.position));
  const digests = new Map<DesiredName, string>();
  for (const part of DESIRED_NAMES) digests.set(part, await digestAt(part, position));
  const outdated = new Set<DesiredName>();
  for (const pass of passes) {
    const desired = digests.get(pass.part);
    const digest = applied.get(pass.part) ?? (pass.digest === desired ? desired : await digestLongAgo(pass));
    if (digest !== desired) outdated.add(pass.part);
  }
  return { digests, outdated };
}
