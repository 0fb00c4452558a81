/**
 * A network belongs to one site. The executor and the admission of a peer check this on the resulting events, so the rule holds for
 * every command. Only new grants are judged: a stored overlap keeps working, and `doctor` names it.
 */
import type { AnyNewEvent } from '../../events/envelope.ts';
import { conflictText, feedersIn, keptSourcesAt } from '../../projections/desired/kept-sources.ts';
import { isInternalInterface } from '../../projections/desired/site-networks.ts';
import {
  type OwnedNetwork,
  type Owner,
  overlapsAmong,
  ownedNetworks,
  ownersIn,
} from '../../projections/sites/ownership.ts';
import type { Views } from '../../projections/views.ts';
import type { Work } from '../scheduling/slices.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { isWithin, overlaps } from '../vocabulary/net/route-choice.ts';
import { shellWord } from '../vocabulary/text/shell-word.ts';
import type { DecisionContext } from './decision.ts';
import { transactionOn } from './staged-views.ts';

/** The names that the operator has confirmed. Null for a limited member, which can confirm nothing. */
type Covers = readonly string[] | null;
type Host = Pick<DecisionContext, 'localPeer' | 'networks'>;

const GRANTS = [
  'peer.client_networks_set',
  'peer.site_set',
  'site.networks_declared',
  'service.keep_source_set',
  'service.fallbacks_set',
];

/** Whether an event can give a network to a site, or bring it to another exit. */
export const mayGrant = ({ type, data }: AnyNewEvent): boolean =>
  GRANTS.includes(type) ||
  (type === 'service.updated' && ('source_peer_id' in data || 'target_peer_id' in data));

const refusal = (message: string) =>
  new ArcticError('INVALID_REQUEST', message, [{ pointer: '/client_networks', message }]);

function refuseTaking(claim: OwnedNetwork, rival: OwnedNetwork, covers: Covers): void {
  const { id, name, isSite } = rival.owner;
  const isEqual = claim.cidr === rival.cidr;
  // Routes to two sites with the same network could not tell them apart.
  const mayConfirm = covers !== null && !(isEqual && isSite);
  if (mayConfirm && (covers.includes(id) || covers.includes(name))) return;
  const pair = `arctic sites ${isSite ? 'update' : 'create'} ${shellWord(name)} --gateways PEER,PEER`;
  throw refusal(
    `cannot give ${claim.cidr} to ${claim.owner.name}: it ${isEqual ? 'belongs to' : `overlaps ${rival.cidr} of`} ${name}, and a network can have only one site. ` +
      'Nothing was changed. Choose networks that do not overlap.' +
      (claim.owner.isSite && covers !== null
        ? ` If both sites have these addresses, give it an unused prefix, as in ${claim.cidr}=PREFIX.`
        : '') +
      (isEqual && isSite && claim.owner.isSite && covers !== null
        ? ` If the network has moved, run 'arctic sites update ${shellWord(claim.owner.name)} --take-networks ${claim.cidr}'.`
        : '') +
      (isEqual && covers !== null ? ` If both hosts are gateways of one site, run '${pair}'.` : '') +
      (mayConfirm ? ` If the overlap is intended, set the networks with --covers ${shellWord(name)}.` : ''),
  );
}

/** The deciding host also owns the LANs that it has not declared. A network that leads to the claimant joins the two hosts. */
function ownLans(owner: Owner | undefined, { gateways }: Owner, { localPeer, networks = [] }: Host) {
  if (owner === undefined || gateways.includes(localPeer)) return [];
  return networks
    .filter((one) => !isInternalInterface(one.interface) && !gateways.some((id) => one.leads_to.includes(id)))
    .map(({ cidr }) => ({ owner, cidr }));
}

/** Refuses new grants that overlap the networks of other `owners`. */
export function requireUnowned(
  owners: readonly Owner[],
  grants: readonly OwnedNetwork[],
  covers: Covers,
  host: Host,
): void {
  const owned = ownedNetworks(owners);
  /** A hub's summary, such as 10.0.0.0/8, is meant to contain further branches. */
  const isSummary = ({ owner, cidr }: OwnedNetwork): boolean =>
    covers !== null &&
    !owner.isSite &&
    owned.some(
      (one) =>
        one.owner !== owner &&
        one.cidr !== cidr &&
        isWithin(one.cidr, cidr) &&
        !grants.some((grant) => grant.cidr === one.cidr),
    );
  const rivals = Map.groupBy(
    overlapsAmong([...grants, ...owned]).flatMap(({ outer, inner }) => [
      [outer, inner] as const,
      [inner, outer] as const,
    ]),
    ([one]) => one,
  );
  const isOwned = new Set(owned);
  const local = owners.find(({ gateways }) => gateways.includes(host.localPeer));
  for (const grant of grants)
    for (const rival of [
      ...(rivals.get(grant) ?? []).flatMap(([, other]) => (isOwned.has(other) ? other : [])),
      ...ownLans(local, grant.owner, host),
    ]) {
      if (rival.owner.id === grant.owner.id || !overlaps(grant.cidr, rival.cidr)) continue;
      if (isWithin(rival.cidr, grant.cidr) || !isSummary(rival)) refuseTaking(grant, rival, covers);
    }
}

/** A network is not new to a site if one of its gateways had it, or a peer that the same change removes. */
function newGrants(before: Views, owners: readonly Owner[], events: readonly AnyNewEvent[]) {
  const removed = events.flatMap(({ type, entity }) => (type === 'peer.removed' ? entity : []));
  const written = new Set(events.filter(mayGrant).map(({ entity }) => entity));
  const earlier = ownersIn(before);
  const byId = new Map(earlier.map((one) => [one.id, one]));
  return owners
    .filter(({ gateways }) => gateways.length === 0 || gateways.some((id) => written.has(id)))
    .flatMap((owner) => {
      // A gateway that leaves a site takes none of its networks along.
      const held = [...new Set([owner.id, ...owner.gateways, ...removed])].flatMap(
        (id) => byId.get(id)?.networks ?? [],
      );
      return ownedNetworks([owner]).filter(
        ({ cidr }) => !held.includes(cidr) && !isNarrowing(cidr, held, earlier, owner),
      );
    });
}

/** A part of a held network is no new grant, unless it lies in another site's network, which it would then outrank. */
const isNarrowing = (cidr: string, held: readonly string[], owners: readonly Owner[], own: Owner): boolean =>
  held.some(
    (wider) =>
      isWithin(cidr, wider) &&
      !ownedNetworks(owners).some(
        (one) =>
          one.owner.id !== own.id &&
          one.cidr !== wider &&
          isWithin(cidr, one.cidr) &&
          isWithin(one.cidr, wider),
      ),
  );

export function* requiringOneOwner(
  before: Views,
  events: readonly AnyNewEvent[],
  covers: Covers,
  host: Host,
): Work {
  const { views: after, add } = transactionOn(before);
  yield* add(events);
  const owners = ownersIn(after);
  requireUnowned(owners, newGrants(before, owners, events), covers, host);
  if (overlapsAmong(ownedNetworks(owners)).length === 0) return;

  // No confirmation helps where an exit would drop one of the two sites.
  const [fedBefore, fedAfter] = [feedersIn(before), feedersIn(after)];
  for (const { id, name } of after.peers.list()) {
    const { conflicts } = keptSourcesAt(after, id, fedAfter);
    const known = conflicts.length === 0 ? [] : keptSourcesAt(before, id, fedBefore).conflicts;
    const added = conflicts.find(
      (one) => !known.some(({ cidr, rival }) => cidr === one.cidr && rival.cidr === one.rival.cidr),
    );
    // A new branch only inherits the conflicts among the other sites behind its hub.
    if (
      added !== undefined &&
      (fedBefore(id).length > 0 || added.owner === added.entry || added.rival.owner === id)
    )
      throw refusal(
        `${name} would be unable to tell two sites apart: ${conflictText(after, added)}. Give the ` +
          "sites client networks that do not overlap, with 'arctic peers update PEER --client-networks'. " +
          'Or turn off --keep-source for one of the services.',
      );
    yield;
  }
}
