/** Clusters that real hosts cannot afford, or that are too small for them. */
import type { Plan } from '../../cluster/contract.ts';
import { HUB, service, workload } from '../../cluster/plan.ts';
import { between } from '../../cluster/site-workloads.ts';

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

const lan = { hq: 1, paris: 2, rome: 3, dr: 4 };

/** The wizard's "Connect offices": a head office with two uplinks, and two branches behind NAT. */
export const SITES_PLAN: Plan = {
  sites: [HUB, 'paris', 'rome'],
  lan,
  vlans: { hq: 'listed', paris: 'new', rome: 'listed' },
  lines: ['hq/wan0', 'hq/wan1', 'paris/wan0', 'rome/wan0'],
  standby: [],
  behindNat: ['paris', 'rome'],
  workloads: [
    ...['paris to hq', 'hq to paris', 'rome to hq', 'hq to rome', 'paris to rome', 'rome to paris'],
    ...['hq to rome/vlan', 'paris to rome/vlan', 'rome/vlan to hq', 'rome/vlan to paris'],
    ...['hq to paris/vlan', 'rome to paris/vlan', 'rome to hq/vlan', 'hq/vlan to paris'],
  ].map(between(lan)),
};

const layout = { standby: 'dr', link: ['paris', 'rome'] } as const;

/** Those offices with a standby hub, and a direct link that only one of its ends can dial. */
export const LAYOUT_PLAN: Plan = {
  sites: [HUB, 'paris', 'rome', 'dr'],
  lan,
  vlans: { rome: 'listed' },
  layout,
  lines: ['hq/wan0', 'hq/wan1', 'paris/wan0', 'rome/wan0', 'dr/wan0'],
  standby: [],
  behindNat: ['rome'],
  workloads: [
    ...['paris', 'rome', 'dr'].flatMap((site) => [`${site} to hq`, `hq to ${site}`]),
    ...['dr to paris', 'dr to rome', 'paris to rome', 'rome to paris', 'rome to dr'],
    ...['paris to rome/vlan', 'rome/vlan to paris'],
  ].map(between(lan, layout)),
};
