/** The workloads of connected sites, with the services that the product creates for them. */
import type { Plan, Service, Site, Workload } from './contract.ts';
import { addressesAt, HUB, service } from './plan.ts';
import { exitsOf, pairOf } from './second-path-model.ts';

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
export const between =
  (lan: Plan['lan'], layout?: Plan['layout']) =>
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
