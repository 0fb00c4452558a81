/** The networks that a host may name for its site, as far as setup knows before it joins. A full member checks them again. Pure. */

import { MOST_IN_REACH } from '../../events/catalogue/role.ts';
import { isPrivate } from '../../projections/desired/site-networks.ts';
import { grantWords, oversize, rivalAmong, rivalText } from '../../projections/sites/claim.ts';
import { freePrefix } from '../../projections/sites/free-prefix.ts';
import { mappingFault } from '../../projections/sites/mappings.ts';
import { isReserved } from '../../projections/sites/ownership.ts';
import type { SiteOffer } from '../../src/identity/welcome.ts';
import {
  checkMapping,
  isMappingText,
  mappingText,
  realPart,
  seenPart,
} from '../../src/vocabulary/net/mapping.ts';
import { isWithin } from '../../src/vocabulary/net/route-choice.ts';
import { shellWord } from '../output/shell-word.ts';
import type { Joining, Terms } from './answers.ts';
import type { Fault } from './checks.ts';
import type { World } from './world.ts';

/** Those of the invitation, or else those that this member has now. */
export const termsOf = ({ standing }: World, joining: Joining | null): Terms =>
  joining?.welcome ?? (standing?.others ? standing.terms : undefined) ?? {};

/** The terms of the head office, which may have no network. */
export const HUB_TERMS: Terms = { isHub: true };

/** A limited member keeps addresses only in the networks that it was granted. */
export const mayKeepSource = ({ reach, client_networks }: Terms): boolean =>
  !reach || client_networks?.length !== 0;

export const rivalOf = ({ sites, client_networks }: Terms, item: string) =>
  client_networks?.includes(seenPart(item)) ? undefined : rivalAmong(sites?.taken ?? [], seenPart(item));

/** Text that is no network stays as it is. */
export const canonical = (networks: readonly string[]): readonly string[] => [
  ...new Set(
    networks.map((text) => {
      const checked = checkMapping(text);
      return 'fault' in checked ? text : mappingText(checked);
    }),
  ),
];

/** The other sites judge only the seen prefix of `REAL=SEEN`. */
export function networkFault(terms: Terms, item: string): Fault {
  const checked = checkMapping(item);
  if ('fault' in checked) return `${checked.fault}.`;
  const [{ reach, client_networks: granted = [] }, cidr] = [terms, checked.seen];
  const reserved = [checked.real, cidr].find(isReserved);
  if (reserved) return `${reserved} has loopback, link-local, multicast or reserved addresses.`;
  if (granted.includes(cidr)) return undefined;
  const rival = rivalOf(terms, cidr);
  if (rival !== undefined) return rivalText(rival, cidr);
  if (reach && granted.length > 0)
    return `${cidr} is not in the invitation, which grants ${granted.join(', ')}.`;
  return reach && !isPrivate(cidr)
    ? `${cidr} is not a private network, so only the head office can add it.`
    : undefined;
}

export function networksFault(terms: Terms, networks: readonly string[]): Fault {
  if (networks.length === 0 && terms.isHub) return undefined;
  if (networks.length === 0 || networks.length > MOST_IN_REACH)
    return `A site needs 1 to ${MOST_IN_REACH} networks, such as 10.1.0.0/24.`;
  const all = canonical(networks);
  return (
    all.map((item) => networkFault(terms, item)).find(Boolean) ??
    mappingFault({ networks: all.map(seenPart), mapped_networks: all.filter(isMappingText) }) ??
    sizeFault(terms, all)
  );
}

/**
 * The LANs with a free prefix for each private one that is taken. Undefined if that does not make all of them acceptable.
 * @param own all networks that this host has or routes
 */
export function withFreePrefixes(terms: Terms, lans: readonly string[], own: readonly string[]) {
  const used = [...(terms.sites?.taken ?? []).map(({ cidr }) => cidr), ...own];
  const items = lans.map((item) => {
    const real = realPart(item);
    const seen = isPrivate(real) && rivalOf(terms, item) ? freePrefix(real, used) : undefined;
    if (seen) used.push(seen);
    return seen ? `${real}=${seen}` : item;
  });
  return networksFault(terms, items) ? undefined : items;
}

/** The head office itself has no limit. */
export const sizeFault = ({ sites, client_networks = [] }: Terms, networks: readonly string[]): Fault =>
  sites && oversize(networks.map(seenPart).filter((cidr) => !client_networks.includes(cidr)));

/**
 * The command by which a full member allows these networks. Undefined if no command can.
 * @param member the name of this host, if it has joined already
 */
export function grantCommand(
  { sites, reach }: Terms,
  networks: readonly string[],
  member: string | undefined,
): string | undefined {
  const all = canonical(networks);
  if (sites === undefined || networksFault({}, all)) return undefined;
  const words = grantWords(sites.taken, member === undefined ? all.map(seenPart) : all);
  if (words === undefined) return undefined;
  return member === undefined
    ? `arctic peers invite${reach === null ? ' --role full' : ''} --client-networks ${words}`
    : `arctic sites create ${shellWord(member)} --gateways ${shellWord(member)} --networks ${words}`;
}

/** The networks of the hub that a one-way service can carry. `own`: all networks of this host, which include its `lans`. */
export function reachedOneWay(
  { hub_networks }: SiteOffer,
  own: readonly string[],
  lans: readonly string[],
): readonly string[] {
  const clients = lans.length > 0 ? lans : own;
  // A route to a part of a local network would take local traffic away.
  if (hub_networks.some((far) => own.some((near) => far !== near && isWithin(far, near)))) return [];
  return hub_networks.filter(
    (far) => !own.includes(far) && clients.some((near) => near.includes(':') === far.includes(':')),
  );
}
