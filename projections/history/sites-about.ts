import type { LogReader } from '../../events/log/contract.ts';
import type { Work } from '../../src/scheduling/slices.ts';
import { LAYOUT_TYPES } from '../../src/vocabulary/sites.ts';

/**
 * The sites that have ever had one of these gateways, or a network that passes this test. `changes` are the positions of the events
 * that gave a site such a network or took it away, or that changed the place of such a gateway's site in the layout.
 */
export function* sitesAbout(
  log: Pick<LogReader, 'pages'>,
  asked: ReadonlySet<string> | ((cidr: string) => boolean),
): Work<{ readonly sites: ReadonlySet<string>; readonly changes: readonly number[] }> {
  const sites = new Set<string>();
  const changes: number[] = [];
  const siteOf = new Map<string, string | null>();
  const held = new Map<string, string>();
  for (const page of log.pages({ types: ['peer.site_set', 'peer.client_networks_set'] })) {
    for (const { type, entity, data, position } of page) {
      if (type === 'peer.site_set') siteOf.set(entity, data.site_id);
      const site = siteOf.get(entity);
      if (site == null) continue;
      if (typeof asked !== 'function') {
        if (asked.has(entity)) sites.add(site);
      } else if (type === 'peer.client_networks_set') {
        const networks = data.client_networks.filter(asked).join();
        if (networks === (held.get(site) ?? '')) continue;
        held.set(site, networks);
        sites.add(site);
        changes.push(position);
      }
    }
    yield;
  }
  for (const page of typeof asked === 'function' || sites.size === 0
    ? []
    : log.pages({ types: LAYOUT_TYPES }))
    for (const { data, position } of page)
      if (
        Object.values(data)
          .flat()
          .some((id) => sites.has(String(id)))
      )
        changes.push(position);
  return { sites, changes };
}
