/** Checks the named groups of a site's networks. */
import { groupNames, membersAt } from '../../../projections/sites/groups.ts';
import { seenAfter, seenInstead } from '../../../projections/sites/real-addresses.ts';
import type { SiteView, Views } from '../../../projections/views.ts';
import { GROUP_NAME, isAccessGroup } from '../../vocabulary/access.ts';
import { isWithin } from '../../vocabulary/net/route-choice.ts';
import { networkCidr } from '../cidr.ts';
import { findSite, invalid } from './lookup.ts';

/** The limit of a list in an event. */
const MAX_ITEMS = 64;
const NAME = new RegExp(`^${GROUP_NAME}$`);

function requireName(views: Views, name: string, pointer: string): string {
  if (!NAME.test(name))
    throw invalid(
      pointer,
      `${JSON.stringify(name)} cannot be the name of a group. Use up to 32 small letters, digits, - and _, and begin with a letter.`,
    );
  const isTaken = findSite(views, name) !== undefined && !groupNames(views.sites().all).includes(name);
  if (isAccessGroup(name) || isTaken)
    throw invalid(
      pointer,
      `a group cannot be named ${name}, because that name already has a meaning in access rules. Choose another name.`,
    );
  return name;
}

export interface GroupChange {
  readonly groups?: readonly string[] | undefined;
  /** Puts the networks that the change names into this group. */
  readonly as?: string | undefined;
  readonly networks?: readonly string[] | undefined;
  readonly add_networks?: readonly string[] | undefined;
}

type Site = Pick<SiteView, 'name' | 'mapped_networks' | 'groups'> & { readonly networks: readonly string[] };

/** A host stays in its groups for as long as it is in the site, under whichever prefix. */
function keptGroups(before: Site, after: Site): readonly string[] {
  const groups = membersAt(before).flatMap(({ name, cidr }) => {
    const seen = seenAfter(before, after, cidr);
    return (seen.length === 0 || seen.includes(cidr) ? [cidr] : seen).map((one) => `${name}=${one}`);
  });
  return membersAt({ ...after, groups }).map(({ name, cidr }) => `${name}=${cidr}`);
}

/** @param site as it is after the change */
export function groupsAfter(views: Views, before: Site, site: Site, change: GroupChange): readonly string[] {
  const { networks } = site;
  const itemOf = (name: string, given: string, pointer: string): string => {
    const cidr = networkCidr(given, pointer);
    if (networks.some((one) => isWithin(cidr, one))) return `${requireName(views, name, pointer)}=${cidr}`;
    const seen = seenInstead([site], cidr)[0]?.cidr;
    throw invalid(
      pointer,
      `${cidr} cannot be in group ${name}, because ` +
        (seen
          ? `groups know a mapped network only by its seen prefix. Write ${name}=${seen}.`
          : "it is in no network of the site. Add it to the site's networks too."),
    );
  };
  const listed =
    change.groups?.map((item, at) => {
      const [name = '', cidr, more] = item.split('=').map((part) => part.trim());
      if (cidr !== undefined && more === undefined) return itemOf(name, cidr, `/groups/${at}`);
      throw invalid(
        `/groups/${at}`,
        `${JSON.stringify(item)} is not NAME=CIDR. Write it like tills=10.1.5.0/24.`,
      );
    }) ?? keptGroups(before, site);
  const { as: name, networks: whole, add_networks: named = whole ?? [] } = change;
  if (name !== undefined && named.length === 0)
    throw invalid('/as', `no network was given for group ${name}. Name some with --add-networks.`);
  const added = name === undefined ? [] : named.map((cidr) => itemOf(name, cidr, '/as'));
  const items = [...new Set([...listed, ...added])].sort();
  if (items.length <= MAX_ITEMS) return items;
  throw invalid(
    '/groups',
    `a site can put at most ${MAX_ITEMS} networks into groups. Combine some of them into larger networks.`,
  );
}
