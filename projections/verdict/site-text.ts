/** The states of the sites in words, for the terminal and the console. Pure. */
import { worst } from './incidents.ts';
import { SITE_STATES, type SiteState } from './site-states.ts';
import type { ClusterIncident, Story } from './story.ts';
import { listText, namedServices } from './story-text.ts';

/** More lost sites than this are one line among the problems. */
const MAX_OUTAGES = 3;

const isConnected = ({ state }: SiteState): boolean => state === 'connected' || state === 'degraded';

/** `38 of 40 sites are connected. 3 more wait for a gateway.` */
export function connectedText(all: readonly SiteState[], isPast = false): string {
  const sites = all.filter(({ state }) => state !== 'waiting');
  const waiting = all.length - sites.length;
  if (waiting === 0) return countText(sites, isPast);
  const waits = `${isPast ? 'waited' : waiting === 1 ? 'waits' : 'wait'} for a gateway.`;
  return sites.length === 0
    ? `${waiting === 1 ? 'The only site' : `All ${waiting} sites`} ${waits}`
    : `${countText(sites, isPast)} ${waiting} more ${waits}`;
}

function countText(sites: readonly SiteState[], isPast: boolean): string {
  const [is, are, has, have] = isPast ? ['was', 'were', 'had', 'had'] : ['is', 'are', 'has', 'have'];
  const count = sites.filter(isConnected).length;
  if (count < sites.length) return `${count} of ${sites.length} sites ${count === 1 ? is : are} connected.`;
  const ill = sites.filter(({ state }) => state === 'degraded').length;
  if (count === 1) return `The only site ${is} connected${ill > 0 ? `, but ${has} a problem` : ''}.`;
  return `All ${count} sites ${are} connected${ill > 0 ? `, but ${ill} ${ill === 1 ? has : have} a problem` : ''}.`;
}

/** The worst first, and the sites that work in their given order. */
export const illFirst = (sites: readonly SiteState[]): readonly SiteState[] =>
  sites.toSorted((a, b) => SITE_STATES.indexOf(a.state) - SITE_STATES.indexOf(b.state));

/** `147 down, 40 connected`. */
export const countsText = (sites: readonly SiteState[]): string =>
  [...Map.groupBy(sites, ({ state }) => state)]
    .map(([state, all]) => `${all.length} ${state.replace('_', ' ')}`)
    .join(', ');

/**
 * The outages of sites as the table has them, unless they affect a service of the operator. Many become one incident. A branch knows
 * only that its hub has no link to a site, and says that the site is down.
 */
export function withJoinedOutages(story: Story, sites: readonly SiteState[]): Story {
  const down = sites.filter(({ state, text }) => state === 'down' && ['down', 'unreachable'].includes(text));
  const siteOf = new Map(down.flatMap((site) => site.gateways.map(({ id }) => [id, site])));
  const lostIn = ({ site_ids }: ClusterIncident) => site_ids.flatMap((id) => siteOf.get(id) ?? []);
  const heard = new Set(
    sites.flatMap(({ links, gateways }) => (links.length > 0 ? gateways.map(({ name }) => name) : [])),
  );
  const isHearsay = ({ cause, consequences }: ClusterIncident): boolean =>
    cause === 'exit_down' && consequences.every((one) => one.cause !== cause || !heard.has(one.host));
  const isOutage = (one: ClusterIncident): boolean =>
    (lostIn(one).length > 0
      ? ['peer-unreachable', 'peer-pending', 'exit_down'].includes(one.cause)
      : isHearsay(one)) && namedServices(one.cause, one.services).length === 0;
  const [outages, others] = [
    story.incidents.filter(isOutage),
    story.incidents.filter((one) => !isOutage(one)),
  ];
  const explained = new Set(others.flatMap(lostIn));
  const lost = down.filter((site) => !explained.has(site));
  const [first] = outages;
  if (first === undefined || lost.length === 0) return story;
  const shared = { ...first, severity: worst(outages.map(({ severity }) => severity)), services: [] };
  const ofSite = (site: SiteState): ClusterIncident =>
    outages.find((one) => one.cause === 'peer-unreachable' && lostIn(one).includes(site)) ?? {
      ...shared,
      from: site.since,
      summary: `${site.name} is ${site.text}`,
      detail: null,
    };
  const names = lost.map(({ name }) => name);
  const ofAll = {
    ...shared,
    from: null,
    summary: `${names.length} sites are ${lost[0]?.text}`,
    detail: listText(names, 4),
  };
  const missing = story.missing.filter(({ peer_id }) => !siteOf.has(peer_id));
  return {
    ...story,
    missing,
    incidents: [...(lost.length > MAX_OUTAGES ? [ofAll] : lost.map(ofSite)), ...others],
  };
}
