/** Checks the settings of a site. */

import { isId } from '../../../events/text/describe.ts';
import type { SiteView, Views } from '../../../projections/views.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { realPart } from '../../vocabulary/net/mapping.ts';
import { overlaps } from '../../vocabulary/net/route-choice.ts';
import { canonicalIp } from '../../vocabulary/net/uplinks.ts';
import {
  ADDED_SITE_SETTINGS,
  type AddedSiteSettings,
  type ListEdits,
  type ListField,
} from '../../vocabulary/site-settings.ts';
import { ALL_SITES } from '../../vocabulary/sites.ts';
import { requireClientNetworks, requireSiteNetworks } from '../client-networks.ts';
import { groupsAfter } from './groups.ts';
import { findSite, invalid } from './lookup.ts';
import { mappingsAfter, withSeenPrefixes } from './mappings.ts';

/** An omitted setting keeps its value. */
export interface SiteSettings extends AddedSiteSettings {
  readonly name?: string | undefined;
  readonly gateway_ids?: readonly string[] | undefined;
  readonly networks?: readonly string[] | undefined;
  readonly shared_address?: string | null | undefined;
  /** Puts the networks that the change names into this group. */
  readonly as?: string | undefined;
}

type Values = Pick<SiteView, 'name' | 'shared_address'> &
  AddedSiteSettings & { readonly networks: readonly string[] };

/** Undefined if the change does not name the list. */
function listAfter(site: Values, field: ListField, change: SiteSettings & ListEdits) {
  const [whole, add, remove] = [change[field], change[`add_${field}`], change[`remove_${field}`]];
  const what = field.replaceAll('_', ' ');
  if (!add && !remove) return whole && requireClientNetworks(whole, `/${field}`);
  if (whole)
    throw invalid(
      `/${field}`,
      `a whole list of ${what} cannot be combined with networks to add or remove. Give one or the other.`,
    );
  const added = requireClientNetworks(add ?? [], `/add_${field}`);
  const removed = requireClientNetworks(remove ?? [], `/remove_${field}`);
  const present = site[field] ?? [];
  // The operator would believe that a mistyped network is disconnected.
  const unknown = removed.find((cidr) => !present.includes(cidr) || added.includes(cidr));
  if (unknown !== undefined)
    throw invalid(
      `/remove_${field}`,
      added.includes(unknown)
        ? `${unknown} cannot be both added and removed. Name it once.`
        : `cannot remove ${unknown} from the ${what} of site ${site.name}, which has ${present.join(', ') || 'none'}. Name one of those networks.`,
    );
  return requireClientNetworks(
    [...added, ...present.filter((cidr) => !removed.includes(cidr))],
    `/add_${field}`,
  );
}

export function requireFreeName(views: Views, name: string): string {
  if (name === ALL_SITES || isId(name))
    throw invalid(
      '/name',
      `a site cannot be named ${JSON.stringify(name)}, because routes would misread that name. Choose another name.`,
    );
  if (findSite(views, name) === undefined) return name;
  throw new ArcticError(
    'ALREADY_EXISTS',
    `the name ${JSON.stringify(name)} is already used by another site. Choose another name.`,
    [{ pointer: '/name', message: 'is taken' }],
  );
}

function requireSharedAddress(given: string): string {
  const address = canonicalIp(given);
  if (address !== undefined) return address;
  throw invalid(
    '/shared_address',
    `the shared address ${JSON.stringify(given)} is not an IP address. Give the virtual address of keepalived without its prefix length, such as 10.1.0.1.`,
  );
}

/** A local network that the change connects stops being local. */
function localNetworksAfter(site: Values, networks: readonly string[], change: SiteSettings & ListEdits) {
  const named = listAfter(site, 'local_networks', change);
  const rivalOf = (cidr: string) => networks.find((one) => overlaps(one, cidr));
  const clash = named?.find(rivalOf);
  if (clash === undefined) return named ?? (site.local_networks ?? []).filter((cidr) => !rivalOf(cidr));
  throw invalid(
    '/local_networks',
    `${clash} cannot be local, because site ${site.name} connects ${rivalOf(clash)}. Remove that network in the same change, with --remove-networks.`,
  );
}

/**
 * The values of a site after a change, in canonical form.
 * @param mayBeHub a hub needs no network, because it can serve only to connect the branches
 */
export function valuesAfter(
  views: Views,
  site: Values,
  given: SiteSettings & ListEdits,
  mayBeHub: boolean,
): Values {
  const change = withSeenPrefixes(given);
  const { name = site.name, shared_address = site.shared_address } = change;
  const named = listAfter(site, 'networks', change);
  const pointer = change.networks ? '/networks' : change.add_networks ? '/add_networks' : '/remove_networks';
  const networks =
    named && !(mayBeHub && named.length === 0)
      ? requireSiteNetworks(named, pointer)
      : (named ?? site.networks);
  const mapped_networks = mappingsAfter(site, networks, given);
  const added = ADDED_SITE_SETTINGS.map(({ field, kind }) => [
    field,
    (kind === 'networks' ? listAfter(site, field as ListField, change) : change[field]) ?? site[field],
  ]);
  return {
    ...Object.fromEntries(added),
    name: name === site.name ? name : requireFreeName(views, name),
    shared_address: shared_address === null ? null : requireSharedAddress(shared_address),
    networks,
    mapped_networks,
    local_networks: localNetworksAfter(site, [...networks, ...mapped_networks.map(realPart)], change),
    groups: groupsAfter(views, site, { name, networks, mapped_networks }, change),
  };
}
