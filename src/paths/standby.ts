/**
 * Chooses the end that judges a standby path at rest. Pure.
 *
 * A NAT forgets a quiet path, so a failed probe of the outer end proves nothing. Each end that can dial therefore sends its results
 * in the heartbeats over the active path, and both ends use the better one. An end stops probing while it uses the peer's result.
 */

import type { Phase, StandbyResult } from '../engines/contract.ts';
import { endsOfPath, pathNumber } from '../vocabulary/net/uplinks.ts';
import type { Report } from './contract.ts';

export interface StandbySight {
  /** This host's own reports on all paths to the peer. */
  readonly reports: readonly Report[];
  /** The standby paths. `isOwn` breaks a tie: the host with the metered uplink judges, because that uplink is usually behind NAT. */
  readonly standbys: readonly {
    readonly number: number;
    readonly canDial: boolean;
    readonly isOwn: boolean;
  }[];
  /** The peer's last results, with its path numbers. */
  readonly received: { readonly results: readonly StandbyResult[]; readonly ageMs: number };
}

/** An end that has not tried yet may still succeed. */
const RANK: Readonly<Record<Phase, number>> = { up: 2, probing: 1, suspect: 1, down: 0 };

const mirrored = (number: number): number => pathNumber(endsOfPath(number).theirs, endsOfPath(number).own);

function resultOf({ number, transport, phase, heardAgo = null, failingFor, triedAgo, cause }: Report) {
  const ages = [heardAgo, failingFor ?? null, triedAgo ?? null].map((ms) => ms && Math.round(ms));
  return [number, transport, phase, ...ages, cause === 'size'] as StandbyResult;
}

/** The counts stay this host's own. The other causes of a failure describe the peer's host. */
function withResult(
  report: Report,
  [, , phase, heard, failing, tried, isSize]: StandbyResult,
  ageMs: number,
): Report {
  const { failingFor: _, triedAgo: __, cause: ___, ...own } = report;
  return {
    ...own,
    phase,
    heardAgo: heard === null ? null : heard + ageMs,
    ...(failing !== null && { failingFor: failing + ageMs, cause: isSize ? 'size' : 'silent' }),
    ...(tried !== null && { triedAgo: tried + ageMs }),
  };
}

/** `reports`: the evidence that operators see. `results`: for the peer. `answersOnly`: the paths that this host need not probe. */
export function judgeStandbys({ reports, standbys, received }: StandbySight) {
  const isActive = ({ number }: Report): boolean => !standbys.some((one) => one.number === number);
  const replaced = new Map<Report, Report>();
  const results: StandbyResult[] = [];
  const answersOnly = new Set<number>();
  const hasActivePath = reports.some((one) => isActive(one) && one.phase === 'up');

  for (const { number, canDial, isOwn } of hasActivePath ? standbys : []) {
    // KCP does not probe a standby at rest.
    const own = reports.filter((one) => one.number === number && one.transport !== 'kcp');
    const tunnel = own.find(({ transport }) => transport === 'tunnel');
    if (tunnel === undefined || own.some(({ carries }) => carries)) continue;
    if (canDial) results.push(...own.map(resultOf));
    const theirs = (transport: Report['transport']) =>
      received.results.find((one) => one[0] === mirrored(number) && one[1] === transport);
    const [, , phase] = theirs('tunnel') ?? [];
    if (phase === undefined || (canDial && RANK[tunnel.phase] >= RANK[phase] + Number(!isOwn))) continue;
    if (phase === 'up' || !canDial) answersOnly.add(number);
    for (const one of own) {
      const result = theirs(one.transport);
      if (result) replaced.set(one, withResult(one, result, received.ageMs));
    }
  }
  return { reports: reports.map((one) => replaced.get(one) ?? one), results, answersOnly };
}
