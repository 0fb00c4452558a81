/** Decides which sites may send their internet traffic through the hub. Run it last in `changingSites`. */

import type { AnyNewEvent } from '../../../events/envelope.ts';
import { takesWholeSite } from '../../../projections/sites/stored-connections.ts';
import type { SiteView, Views } from '../../../projections/views.ts';
import { ALL_SITES } from '../../vocabulary/sites.ts';
import { shellWord } from '../../vocabulary/text/shell-word.ts';
import { invalid } from './lookup.ts';

/** Why a hub or a standby cannot have the setting. */
const hubRefusal = (name: string, isStandby: boolean) =>
  invalid(
    '/internet_through',
    isStandby
      ? `site ${name} cannot both be the standby hub and send its internet traffic through the hub: the branches need its uplink when the hub fails. Choose another standby, or run 'arctic sites update ${shellWord(name)} --internet-through uplink'.`
      : `site ${name} cannot send its internet traffic through the hub, because it is the hub. Name a branch.`,
  );

/** The route to the internet would take the traffic that the narrowing leaves out. */
function refuseNarrowed(views: Views, { id, name }: SiteView): void {
  for (const { from, dest_site_id, routes, service } of views.connections().byId.values())
    if (from === id && dest_site_id === ALL_SITES && !routes.some(takesWholeSite))
      throw invalid(
        '/internet_through',
        `site ${name} cannot send its internet traffic through the hub: its connection ${service.name} is narrowed, and the rest of its traffic would reach the other sites too. Restrict that traffic with 'arctic access', and then run 'arctic routes add --service ${shellWord(service.name)} --dest-site all'.`,
      );
}

/** A site that becomes the hub loses the setting, so that nothing stands in the way of moving the hub. */
export function internetEvents(before: Views, after: Views): readonly AnyNewEvent[] {
  const [was, { all, layout }] = [before.sites(), after.sites()];
  return all
    .filter(({ internet_through }) => internet_through === 'hub')
    .flatMap((site): readonly AnyNewEvent[] => {
      const { id, name } = site;
      const isNew = was.get(id)?.internet_through !== 'hub';
      if (id === layout?.hub_id) {
        if (isNew) throw hubRefusal(name, false);
        return [{ type: 'site.settings_set', entity: id, data: { internet_through: 'uplink' } }];
      }
      if (id === layout?.standby_hub_id && (isNew || id !== was.layout?.standby_hub_id))
        throw hubRefusal(name, true);
      if (isNew) refuseNarrowed(after, site);
      return [];
    });
}
