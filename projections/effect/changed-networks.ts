/**
 * Makes the preview of a change to the networks of sites cheap. Each branch has a route to every network of every site, and only the
 * routes near a changed network can take other traffic afterwards. Pure.
 */
import { networkIndex } from '../../src/vocabulary/net/network-index.ts';
import { accessPolicy } from '../access/policy.ts';
import { isForInternet } from '../sites/stored-exceptions.ts';
import type { SitesView, Views } from '../views.ts';

const networksOf = ({ all, blocked }: SitesView): ReadonlyMap<string, string> =>
  new Map([
    ...all.flatMap(({ id, networks }) => networks.map((cidr) => [`${id} ${cidr}`, cidr] as const)),
    ...blocked.map(({ site_id, cidr }) => [`blocked ${site_id} ${cidr}`, cidr] as const),
  ]);

/** A site's networks then also decide on the traffic to any other destination. */
const readsSources = (views: Views): boolean =>
  accessPolicy(views).rules.length > 0 ||
  views.services
    .list()
    .some(({ id }) =>
      views.routes.ofService(id).some((one) => one.source_site_id != null || isForInternet(one)),
    );

/** The sites of two states that differ only in networks, without the networks that overlap no changed one. */
export function sitesNearChange(before: Views, after: Views): readonly [SitesView, SitesView] {
  const [was, is] = [before.sites(), after.sites()];
  if (readsSources(before)) return [was, is];
  const [had, has] = [networksOf(was), networksOf(is)];
  const { overlaps } = networkIndex(
    [...had, ...has].flatMap(([key, cidr]) => (had.has(key) && has.has(key) ? [] : cidr)),
  );
  function narrow(sites: SitesView): SitesView {
    const byId = new Map(
      sites.all.map((site) => [
        site.id as string | undefined,
        { ...site, networks: site.networks.filter(overlaps) },
      ]),
    );
    return {
      ...sites,
      all: [...byId.values()].filter(({ networks }) => networks.length > 0),
      blocked: sites.blocked.filter(({ cidr }) => overlaps(cidr)),
      get: (id) => byId.get(id),
    };
  }
  return [narrow(was), narrow(is)];
}
