/** Clusters that real hosts cannot afford, or that are too small for them. */
import type { Plan } from '../../cluster/contract.ts';
import { HUB, service, workload } from '../../cluster/plan.ts';

/** A head office with two uplinks, and branches behind NAT that have one service each. */
export function star(branches: number): Plan {
  const names = Array.from({ length: branches }, (_, at) => `branch-${at + 1}`);
  const sites = [HUB, ...names];
  const lan = Object.fromEntries(sites.map((site, at) => [site, at + 1]));
  return {
    sites,
    lan,
    lines: [`${HUB}/wan0`, `${HUB}/wan1`, ...names.map((site) => `${site}/wan0`)],
    standby: [],
    behindNat: names,
    workloads: names.map((site, at) =>
      workload({ lan }, 10 + at, 7001 + at, service(`from-${site}`, site, at % 2 ? 'reject' : 'direct', HUB)),
    ),
  };
}
