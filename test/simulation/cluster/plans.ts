/** Clusters that real hosts cannot afford, or that are too small for them. */
import type { Plan, Workload } from '../../cluster/contract.ts';
import { addressesAt, HUB, service, workload } from '../../cluster/plan.ts';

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

const lan = { hq: 1, paris: 2, rome: 3 };
const links = new Map(
  ['paris', 'rome']
    .flatMap((site) => [
      service(`${site}-${HUB}`, site, 'reject', HUB),
      service(`${HUB}-${site}`, HUB, 'reject', site),
    ])
    .map((one) => [one.name, one]),
);

/** `name`: `paris to rome`, where each end may also be a VLAN, such as `rome/vlan`. */
function between(name: string, at: number): Workload {
  const [from, to] = name.split(' to ').map((end) => {
    const [site, vlan] = end.split('/');
    return { site, vlan: vlan && site, addresses: addressesAt({ lan }, site, 10 + at, vlan !== undefined) };
  });
  return {
    name,
    port: 7001 + at,
    from: from.addresses,
    to: to.addresses,
    fromVlan: from.vlan,
    toVlan: to.vlan,
    servers: [to.site],
    services: [`${from.site}-${HUB}`, `${HUB}-${to.site}`].flatMap((one) => links.get(one) ?? []),
  };
}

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
  ].map(between),
};
