/** The role of a new member and the peer that it replaces, for an invitation and for `peers add` alike. */

import type { Consent } from '../../events/roles/consent.ts';
import { bootstrapName } from '../../events/text/describe.ts';
import { ownedNetworks, ownersIn } from '../../projections/sites/ownership.ts';
import type { PeerView, Views } from '../../projections/views.ts';
import { atOnce } from '../scheduling/slices.ts';
import type { Hlc, PeerId } from '../vocabulary/brand.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { HandshakeError, otherReason } from '../vocabulary/reasons/peer.ts';
import { freeName, looksReserved, shapeOf } from '../vocabulary/text/free-name.ts';
import { clientNetworkEvents, requireClientNetworks } from './client-networks.ts';
import type { AdmissionTerms } from './contract.ts';
import type { Decision, DecisionContext } from './decision.ts';
import { requireUnowned } from './network-owner.ts';
import { applyForwardRules, decideAdmitPeer, isMember, type PeerCandidate, requirePeer } from './peers.ts';
import { decideHandOver } from './replace.ts';
import { type RoleCommand, requireReach } from './roles.ts';
import { siteOfInvitation } from './sites/grant.ts';
import { withPeer } from './staged-views.ts';

export interface TermsCommand extends RoleCommand {
  readonly client_networks?: readonly string[] | undefined;
  readonly covers?: readonly string[] | undefined;
  readonly replaces?: string | undefined;
}

/** A successor has the role and reach of the old peer, unless the command states others. */
export function requireTerms(
  views: Views,
  command: TermsCommand,
  context: Pick<DecisionContext, 'localPeer' | 'networks'>,
): AdmissionTerms {
  const old = command.replaces === undefined ? undefined : requirePeer(views, command.replaces as PeerId);
  if (old?.id === context.localPeer)
    throw new ArcticError(
      'INVALID_REQUEST',
      `cannot replace peer ${old.name}: an agent cannot replace itself. Run the command on another full member, or restore a backup of ${old.name} on the new host.`,
    );
  const role = command.role ?? old?.role ?? 'full';
  const reach = requireReach({ ...command, role });
  const granted = command.client_networks?.length
    ? {
        client_networks: requireClientNetworks(command.client_networks),
        ...(command.covers?.length && { covers: command.covers }),
      }
    : {};
  requireGrantable(views, { ...granted, replaces: old?.id }, context);
  if (role === 'full') return { ...granted, replaces: old?.id };
  return { ...granted, reach: reach ?? old?.reach ?? [], replaces: old?.id };
}

/**
 * The terms of `peers add`. A new identity at the address of an absent gateway is that host, set up anew, and takes its place.
 * Any other host gets the role that an invitation would give it.
 */
export function requireAddTerms(
  views: Views,
  command: TermsCommand & { readonly address: string; readonly merge?: boolean | undefined },
  isActive: (peer: PeerId) => boolean,
  context: Pick<DecisionContext, 'localPeer' | 'networks'>,
): AdmissionTerms {
  const { address, role, reach, client_networks, replaces, merge } = command;
  if (merge) {
    if (role === 'limited')
      throw new ArcticError(
        'INVALID_REQUEST',
        'a limited member brings nothing into the cluster, so it cannot be merged. Omit --merge or --role.',
      );
    return requireTerms(views, { ...command, role: 'full' }, context);
  }
  if (role !== undefined || replaces !== undefined) return requireTerms(views, command, context);
  const former = views.peers
    .list()
    .filter((peer) => peer.address === address && peer.id !== context.localPeer && !isActive(peer.id))
    .findLast(({ site_id }) => views.sites().get(site_id) !== undefined);
  const implied = former ? { replaces: former.id } : { role: siteOfInvitation(views, command)?.role };
  const areDefault = (reach ?? client_networks) === undefined;
  return { ...requireTerms(views, { ...command, ...implied }, context), areDefault };
}

/** The networks of the peer that is replaced, and of a returning gateway's site, are free for the new member. */
function requireGrantable(
  views: Views,
  { client_networks = [], covers = [], replaces }: AdmissionTerms,
  context: Pick<DecisionContext, 'localPeer' | 'networks'>,
  returning?: PeerView,
): void {
  if (client_networks.length === 0) return;
  const old = (replaces && views.peers.get(replaces)) ?? returning;
  const owners = ownersIn(views);
  const id = old?.site_id ?? old?.id ?? '';
  const held = owners.find((one) => one.id === id)?.networks ?? [];
  const networks = client_networks.filter((cidr) => !held.includes(cidr));
  requireUnowned(
    owners,
    ownedNetworks([{ id, name: 'the new host', isSite: false, gateways: [], networks }]),
    covers,
    context,
  );
}

/** The views without the peer that is replaced, whose name, address and node the successor may take. */
export function vacated(views: Views, { replaces }: AdmissionTerms): Views {
  const old = replaces && views.peers.get(replaces);
  return old ? withPeer(views, { ...old, membership: 'removed' }) : views;
}

/**
 * A limited member cannot rename itself, and its name must not pass for that of another member or actor. It may have the name of a
 * limited member at its address: that is the same host, set up anew.
 */
function nameApart(views: Views, { name, address }: PeerCandidate): string | null {
  if (name === null) return null;
  const members = views.peers
    .list()
    .filter((peer) => isMember(peer) && (peer.address !== address || peer.role === undefined))
    .flatMap((peer) => [peer.name, bootstrapName(peer.name)]);
  const actors = views.credentials.list().flatMap((one) => (!one.site && !one.revoked && one.name) || []);
  const taken = new Set([...members, ...actors, 'system', 'recovery'].map(shapeOf));
  return freeName(looksReserved(name) ? 'site' : name, (one) =>
    [one, bootstrapName(one)].some((shown) => taken.has(shapeOf(shown))),
  );
}

interface Newcomer extends PeerCandidate {
  readonly version: string;
  /** Verified. */
  readonly consent: Consent | undefined;
}

/** The row that the fold will make of the admission. */
const rowOf = ({ peer_id, public_key, name, address, endpoints, version }: Newcomer): PeerView => ({
  id: peer_id,
  name: name ?? peer_id,
  public_key,
  address,
  endpoints,
  api_access: 'open',
  membership: 'member',
  registered: false,
  last_seq: undefined,
  departures: [],
  agent_version: version,
  created_at: '',
  joined_hlc: '' as Hlc,
  version: 0,
});

/** Admits a peer, limits it and hands the old peer's place to it, as far as the terms say so. */
export function decideAdmitOnTerms(
  views: Views,
  candidate: Newcomer,
  terms: AdmissionTerms,
  context: DecisionContext,
): Decision<PeerId> {
  const { peer_id: id, consent } = candidate;
  if (terms.replaces === id)
    throw new HandshakeError('HANDSHAKE_FAILED', otherReason('the new host cannot replace itself'));
  const room = vacated(views, terms);
  const named = terms.reach ? { ...candidate, name: nameApart(room, candidate) } : candidate;
  const events = [...decideAdmitPeer(room, named, context).events];
  if (terms.reach !== undefined) {
    // A former member keeps the changes that it made as one.
    const data = {
      last_seq: views.roles().lastSeqOf(id),
      reach: [...terms.reach],
      ...(consent && { consent }),
    };
    events.push({ type: 'peer.limited', entity: id, data });
    // The event of its own bootstrap does not count for a limited member.
    if (views.peers.get(id) === undefined) events.push(applyForwardRules(id));
  }
  const { client_networks } = terms;
  // Another site may have got the networks since the invitation, or while their former owner was no member.
  const returning = views.peers.get(id);
  const former = (terms.replaces && views.peers.get(terms.replaces)) ?? returning;
  requireGrantable(
    views,
    { ...terms, client_networks: client_networks ?? former?.client_networks },
    context,
    returning,
  );
  events.push(...clientNetworkEvents({ id }, client_networks));
  if (terms.replaces !== undefined) {
    const [old, successor] = [
      requirePeer(views, terms.replaces),
      {
        ...rowOf(named),
        ...(client_networks && { client_networks }),
        ...(terms.reach && { role: 'limited' as const }),
      },
    ];
    const lastSeq = views.roles().lastSeqOf(old.id);
    events.push(
      ...atOnce(decideHandOver(withPeer(views, successor), old, successor, lastSeq, context)).events,
    );
  }
  return { events, result: id };
}
