/** Clusters that real hosts cannot afford, or that are too small for them. */
import type { Plan, Service, Site, Workload } from '../../cluster/contract.ts';
import { addressesAt, HUB, service, workload } from '../../cluster/plan.ts';
import { exitsOf, pairOf } from '../../cluster/second-path-model.ts';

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

/** The services that may take traffic to `to` at a site. The one that skips the hub comes first. */
function servicesAt(layout: Plan['layout'], site: Site, to: Site): Service[] {
  const whole = { hub: HUB, standby: layout?.standby, links: new Set(layout && [pairOf(...layout.link)]) };
  const towards = (target: Site) =>
    service(`${site}-${target}`, site, 'reject', ...exitsOf(whole, site, target));
  if (site === to) return [];
  if (site === HUB || to === HUB) return [towards(to)];
  const needs = site === layout?.standby ? 'standby hub' : 'link';
  return [...(exitsOf(whole, site, to)[0] === to ? [{ ...towards(to), needs } as const] : []), towards(HUB)];
}

/** `name`: `paris to rome`, where each end may also be a VLAN, such as `rome/vlan`. */
const between =
  (layout?: Plan['layout']) =>
  (name: string, at: number): Workload => {
    const [from, to] = name.split(' to ').map((end) => {
      const [site, vlan] = end.split('/');
      return { site, vlan: vlan && site, addresses: addressesAt({ lan }, site, 10 + at, vlan !== undefined) };
    });
    const [first] = servicesAt(layout, from.site, to.site);
    const services = [first, ...servicesAt(layout, first.exits[0], to.site)] as const;
    const detours = [...new Set(layout && [from.site, HUB, layout.standby])]
      .flatMap((site) => servicesAt(layout, site, to.site))
      .filter(({ name }) => !services.some((one) => one.name === name));
    return {
      name,
      port: 7001 + at,
      from: from.addresses,
      to: to.addresses,
      fromVlan: from.vlan,
      toVlan: to.vlan,
      servers: [to.site],
      services,
      detours,
    };
  };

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
  ].map(between()),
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
  ].map(between(layout)),
};
