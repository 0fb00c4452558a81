/**
 * Finds the flows that each peer may begin through its tunnel. Pure.
 *
 * The engine has no memory of flows. It admits the questions of a peer's own services, and any packet that could answer a service of
 * this host. Where a peer has both, the kernel needs its routes to tell them apart (border.ts).
 */

import type { RouteClass } from '../../../projections/desired/contract.ts';
import { NarrowedRoutes } from '../../../projections/desired/narrowed-routes.ts';
import type { Work } from '../../scheduling/slices.ts';
import { deviceName } from '../shared/devices.ts';
import { className } from '../shared/select.ts';
import type { DesiredTunnels } from './desired.ts';

/** Stands in place of a device in the names of the shared sets. */
export const SITES = 'sites';

export interface Permits {
  /** The marks of the tunnels in which the engine admits only permitted packets. */
  readonly exact: readonly number[];
  /** The routes of the other tunnels' peers. */
  readonly classes: readonly (RouteClass & { readonly device: string })[];
  /** The routes to all sites, which have one set for all peers. */
  readonly sites?: SitePermits;
}

export interface SitePermits {
  /** The marks of the tunnels whose peers have such a route. */
  readonly tunnels: readonly number[];
  /** The networks of all sites, each class with the networks that a tunnel's route leaves out. */
  readonly lists: readonly (RouteClass & {
    readonly device: typeof SITES;
    readonly except: readonly (readonly [tunnel: number, addresses: string])[];
  })[];
}

const listOf = ({ shared, ...one }: RouteClass) => ({
  ...one,
  size: one.size + (shared?.except.length ?? 0),
  device: SITES as typeof SITES,
  except: [] as [number, string][],
});

/** Run the result one at a time. A change of routes cuts only those routes again. */
export function createPermits() {
  let cutters = new Map<string, NarrowedRoutes>();

  return function* ({ iptun, firewall, tproxy }: DesiredTunnels): Work<Permits> {
    const entering = new Set(firewall.services.map(({ service_id }) => service_id));
    const withInterface = new Set(tproxy.exits.filter((one) => one.has_interface).map((one) => one.peer_id));
    const before = cutters;
    cutters = new Map();
    const exact: number[] = [];
    const classes: Permits['classes'][number][] = [];
    const tunnels = new Set<number>();
    const lists = new Map<string, SitePermits['lists'][number] & { except: [number, string][] }>();
    for (const { peer_id, mark, services } of iptun.peers) {
      if (withInterface.has(peer_id) || !services.some(({ service_id }) => entering.has(service_id))) {
        exact.push(mark);
        continue;
      }
      const device = deviceName(mark);
      for (const one of tproxy.routes.get(peer_id) ?? []) {
        if (one.shared !== undefined) {
          const list = lists.get(className(one)) ?? listOf(one);
          lists.set(className(one), list);
          tunnels.add(mark);
          for (const addresses of one.shared.except) list.except.push([mark, addresses]);
          continue;
        }
        const name = className({ ...one, device });
        const cutter = before.get(name) ?? new NarrowedRoutes();
        cutters.set(name, cutter);
        // Plain routes are cut too, because several may have the same prefixes.
        classes.push({ ...(yield* cutter.follow(one, () => [], false)), device });
      }
    }
    return { exact, classes, sites: { tunnels: [...tunnels], lists: [...lists.values()] } };
  };
}
