import { isDeepStrictEqual } from 'node:util';
import type { EventData } from '../../events/catalogue.ts';
import type { AnyNewEvent } from '../../events/envelope.ts';
import type { PeerView, Views } from '../../projections/views.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import { ArcticError, type ErrorDetail } from '../vocabulary/errors.ts';
import { ADDRESS_FORM, hasValidAddress, parseAddress } from '../vocabulary/net/address.ts';
import { type AnnouncedPorts, type DataPorts, DEFAULT_PORTS } from '../vocabulary/net/data-ports.ts';
import type { Scheme } from '../vocabulary/net/endpoint.ts';
import {
  ADDED_PEER_SETTINGS,
  PEER_SETTINGS,
  type PeerSettings,
  SETS_PEER,
} from '../vocabulary/peer-settings.ts';
import { HandshakeError, otherReason, peerReason } from '../vocabulary/reasons/peer.ts';
import { settingsIn } from '../vocabulary/setting.ts';
import { clientNetworkEvents } from './client-networks.ts';
import { decideWithdrawSecrets, type Withdrawal } from './credentials.ts';
import type { Decision, DecisionContext } from './decision.ts';
import { requireChangeable, requireFull, requireLicense, requireUnexpired } from './gate.ts';
import { refuseLeavingLocked } from './locks.ts';
import { namedLimit, type RoleCommand, refuseLastFull, roleEvents } from './roles.ts';
import { sameValue } from './same-value.ts';
import { uplinkEvents } from './uplinks.ts';

/** A peer that has proved its key in a handshake. */
export interface PeerCandidate {
  readonly peer_id: PeerId;
  /** base64, 32 bytes. */
  readonly public_key: string;
  readonly name: string | null;
  readonly address: string;
  readonly endpoints: readonly string[];
  /** Whether an operator asked this host to add it, or it came to us by itself. */
  readonly invited: boolean;
}

/** A port or a reach that is null stays as it is, so that an answer of the API can be sent back. */
export type UpdatePeerCommand = Omit<PeerSettings, keyof DataPorts | keyof RoleCommand> &
  Partial<Record<keyof DataPorts, number | null>> &
  RoleCommand & { readonly endpoints?: readonly string[] };

export const isMember = (peer: PeerView | undefined): boolean => peer?.membership === 'member';

/** Why a peer is set aside. The joins beyond the cap are the last by the events' own clocks, so every member names the same ones. */
export const setAsideReason = (views: Pick<Views, 'license'>): string =>
  `set aside: it joined last, past the ${views.license()?.max_nodes ?? 0} nodes of the license; ` +
  'its services are inactive until a peer is removed or a license with more nodes is installed';

/** What became of a peer that is no member, after its name. */
export function absenceOf(views: Pick<Views, 'license'>, { membership }: PeerView): string {
  if (membership === 'set_aside') return `is ${setAsideReason(views)}`;
  return membership === 'left' ? 'left the cluster' : 'was removed from the cluster';
}

/** Said of a peer whose history ended because it signed two. The health table knows it by its first words. */
export const forkedReason = (forkedAt: number): string =>
  `signed two histories: all hosts ignore its events from number ${forkedAt} onward`;

const memberCount = (views: Views): number => views.peers.list().filter(isMember).length;

/**
 * Whether `peers add` may start a handshake at all; appends nothing itself. A member that is `silent` does not hold its address or
 * name: its host may have a new identity.
 */
export function decideInvitePeer(
  views: Views,
  command: {
    readonly address: string;
    readonly name: string | undefined;
    readonly silent?: PeerId | undefined;
  },
  context: DecisionContext,
): Decision<null> {
  const license = requireChangeable(views, context);
  requireFull(views, context, 'may not admit peers', `arctic peers add ${command.address}`);
  requireUnexpired(views, context);
  requireAddress(command.address);
  const known = memberAt(views, command.address, command.silent);
  if (known !== undefined) throw addressTaken(known, context.localPeer);
  if (memberCount(views) >= license.max_nodes) {
    const message = `if that host has a new identity, first remove its old peer to free a licensed node: arctic peers delete ${command.silent}`;
    throw nodeLimit(command.silent === undefined ? [] : [{ pointer: '/address', message }]);
  }
  if (command.name !== undefined) refuseTakenName(views, command.name, command.silent);
  return { events: [], result: null };
}

/** A limited member chooses its address, and must not keep another host out by it. */
export const memberAt = (views: Views, address: string, except?: PeerId): PeerView | undefined =>
  views.peers
    .list()
    .find(
      (peer) => isMember(peer) && peer.address === address && peer.id !== except && peer.role === undefined,
    );

export function addressTaken({ id, name, address }: PeerView, localPeer: PeerId): ArcticError {
  const who = id === localPeer ? 'this agent itself' : `${name} (${id})`;
  return alreadyMember([{ pointer: '/address', message: `${address} is ${who}` }]);
}

/**
 * Admits a peer after its handshake. A peer that left or was removed comes back only when an operator adds it again;
 * one that a merge set aside for want of a node in the license, only when there is room.
 */
export function decideAdmitPeer(
  views: Views,
  candidate: PeerCandidate,
  context: DecisionContext,
): Decision<PeerId> {
  const license = requireLicense(views);
  requireUnexpired(views, context);
  const known = views.peers.get(candidate.peer_id);
  if (candidate.peer_id === context.localPeer || isMember(known)) throw alreadyMember();
  if (known !== undefined && known.public_key !== candidate.public_key) {
    throw new HandshakeError('HANDSHAKE_FAILED', peerReason('invalid_signature'), [
      {
        pointer: '/public_key',
        message: `${candidate.peer_id} has a different key on record; bootstrap that agent again, so that it gets an identity of its own`,
      },
    ]);
  }
  if ((known?.membership === 'removed' || known?.membership === 'left') && !candidate.invited) {
    throw new HandshakeError(
      'HANDSHAKE_FAILED',
      otherReason(
        `${candidate.peer_id} is no longer a member; add it again from a member with: arctic peers add ${candidate.address}`,
      ),
    );
  }
  if (memberCount(views) >= license.max_nodes) throw nodeLimit();
  const { peer_id, public_key, name, address, endpoints } = candidate;
  const departures = known?.departures ?? [];
  return {
    events: [
      {
        type: 'peer.admitted',
        entity: peer_id,
        data: {
          peer_id,
          public_key,
          name,
          address,
          endpoints: [...endpoints],
          // Undone by name, so that a departure nobody here knows of still stands.
          ...(departures.length === 0 ? {} : { readmits: [...departures] }),
        },
      },
    ],
    result: peer_id,
  };
}

/** Changes the settings of a member. */
export function decideUpdatePeer(
  views: Views,
  id: PeerId,
  command: UpdatePeerCommand,
  context: DecisionContext,
): Decision<PeerId> {
  requireChangeable(views, context);
  const peer = requirePeer(views, id);
  if (!isMember(peer)) {
    throw new ArcticError(
      'INVALID_REQUEST',
      `peer ${id} is ${peer.membership === 'set_aside' ? 'set aside' : peer.membership}, so you cannot change its settings.`,
    );
  }
  const data: EventData['peer.updated'] = {};
  if (command.name !== undefined && command.name !== peer.name) {
    refuseTakenName(views, command.name, id);
    data.name = command.name;
  }
  if (command.address !== undefined && command.address !== peer.address)
    data.address = requireAddress(command.address);
  if (command.endpoints !== undefined && !sameValue(command.endpoints, peer.endpoints)) {
    const invalid = command.endpoints.find((endpoint) => !hasValidAddress(endpoint));
    if (invalid !== undefined) throw invalidAddress('/endpoints', invalid);
    data.endpoints = [...command.endpoints];
  }
  if (command.api_access !== undefined && command.api_access !== peer.api_access) {
    data.api_access = command.api_access;
  }
  const events = SETS_PEER.flatMap((type): readonly AnyNewEvent[] => {
    if (type === 'peer.uplinks_set') return uplinkEvents(peer, command);
    if (type === 'peer.client_networks_set') return clientNetworkEvents(peer, command.client_networks);
    const rows = PEER_SETTINGS.filter(({ added }) => added?.event === type);
    const set = settingsIn(
      rows,
      command,
      (row, value) => value != null && !sameValue(value, peer[row.field] ?? row.default),
    );
    const written = type === 'peer.updated' ? data : set;
    return Object.keys(written).length > 0 ? [{ type, entity: id, data: written } as AnyNewEvent] : [];
  });
  return {
    events: [...events, ...roleEvents(views, peer, command, context)],
    named: [...namedPeerEvents(peer, command), ...namedLimit(views, peer, command)],
    result: id,
  };
}

/** A hint changes no view, so any member may take one for another member. */
export function requireHint(views: Views, id: PeerId, address: string, localPeer: PeerId): void {
  const peer = requirePeer(views, id);
  requireAddress(address);
  if (id === localPeer || !isMember(peer))
    throw new ArcticError(
      'INVALID_REQUEST',
      `${peer.name} ${id === localPeer ? 'is this host' : absenceOf(views, peer)}, so this agent takes no hint for its address. Name another member.`,
    );
}

/** The named settings with their present values. The events of a real change overwrite them. */
function namedPeerEvents(peer: PeerView, command: UpdatePeerCommand): readonly AnyNewEvent[] {
  const released = (['name', 'address', 'endpoints', 'api_access'] as const).map((field) => ({
    field,
    type: 'peer.updated',
    data: { [field]: peer[field] },
  }));
  const added = ADDED_PEER_SETTINGS.map(({ field, added }) => {
    // The event of the uplinks has both lists.
    const written = ADDED_PEER_SETTINGS.filter((row) =>
      added.event === 'peer.uplinks_set' ? row.added.event === added.event : row.field === field,
    );
    const data = Object.fromEntries(written.map((row) => [row.field, peer[row.field] ?? row.default]));
    return { field, type: added.event, data };
  });
  return [...released, ...added]
    .filter(({ field, data }) => command[field] != null && data[field] !== undefined)
    .map(({ type, data }) => ({ type, entity: peer.id, data }) as AnyNewEvent);
}

/** For every new peer. A stored peer without this event skips its forward rules. */
export const applyForwardRules = (id: PeerId): AnyNewEvent => ({
  type: 'peer.forward_rules_set',
  entity: id,
  data: { forward_rules: 'apply' },
});

/** The announcement of a peer's ports. While they are the `announced` ones, an operator's word stands. */
export const portNews = (
  id: PeerId,
  ports: AnnouncedPorts,
  announced: AnnouncedPorts = DEFAULT_PORTS,
): readonly AnyNewEvent[] =>
  isDeepStrictEqual(ports, announced) ? [] : [{ type: 'peer.ports_announced', entity: id, data: ports }];

/** What an agent knows of itself when it starts. */
export interface OwnProfile {
  readonly version: string;
  readonly scheme: Scheme;
  /** Where the operator says that others reach it; undefined where the agent has found an address by itself. */
  readonly advertised: { readonly address: string; readonly endpoints: readonly string[] } | undefined;
}

/** Of `Endpoint` lists in the catalogue. */
export const MOST_ENDPOINTS = 16;

/** What a peer last said of itself. */
export interface Announced {
  readonly address: string | undefined;
  readonly scheme: Scheme | undefined;
}

/**
 * What the cluster does not know yet of a member; undefined when that is nothing. While its settings are still what it last
 * `announced`, what an operator or an admission has put in their place since stands.
 */
export function newsOf(
  peer: PeerView | undefined,
  { version, scheme, advertised }: OwnProfile,
  announced: Announced,
): EventData['peer.updated'] | undefined {
  if (peer === undefined || !isMember(peer)) return undefined;
  const moved =
    advertised !== undefined &&
    advertised.address !== announced.address &&
    advertised.address !== peer.address;
  // They stay when it moves, too: a member may reach this host only by one of them.
  const known =
    announced.scheme === undefined || announced.scheme === scheme
      ? peer.endpoints
      : peer.endpoints.map((endpoint) => endpoint.replace(/^https?:/, `${scheme}:`));
  const endpoints = [...new Set([...(moved ? advertised.endpoints : []), ...known])].slice(0, MOST_ENDPOINTS);
  const data: EventData['peer.updated'] = {
    ...(peer.agent_version === version ? {} : { version }),
    ...(moved ? { address: advertised.address } : {}),
    ...(sameValue(endpoints, peer.endpoints) ? {} : { endpoints }),
  };
  return Object.keys(data).length === 0 ? undefined : data;
}

/**
 * Removes a peer. Its events up to `lastSeq`, the last that this host holds, stand; later ones are refused everywhere.
 * Services that name it stay, and report that their peer is gone: it may be added again. The credentials made on its host go with it.
 *
 * @param isDisputed a member has not accepted an earlier removal, so this host signs it too
 */
export function decideRemovePeer(
  views: Views,
  id: PeerId,
  lastSeq: number,
  context: DecisionContext,
  isDisputed = false,
): Decision<Withdrawal> {
  requireChangeable(views, context);
  if (id === context.localPeer) {
    throw new ArcticError(
      'INVALID_REQUEST',
      `${id} is this agent itself; to take it out of its cluster use: arctic peers remove-self`,
    );
  }
  const peer = requirePeer(views, id);
  if (peer.membership === 'removed' && !isDisputed) {
    throw new ArcticError('NOT_FOUND', `peer ${id} (${peer.name}) was already removed.`);
  }
  const { events, result } = decideWithdrawSecrets(views, id, context);
  const last_seq = views.roles().ends.get(id)?.seq ?? lastSeq;
  return {
    events: [{ type: 'peer.removed', entity: id, data: { peer_id: id, last_seq } }, ...events],
    result,
  };
}

/** Takes the local peer out of its cluster. */
export function decideLeave(views: Views, context: DecisionContext): Decision<null> {
  const membership = views.peers.get(context.localPeer)?.membership;
  if (membership === 'left' || membership === 'removed')
    throw new ArcticError('NOT_FOUND', 'this agent is not a member of a cluster any more.');
  requireChangeable(views, context);
  refuseLastFull(views, context.localPeer);
  refuseLeavingLocked(views, context.localPeer);
  return {
    events: [{ type: 'peer.left', entity: context.localPeer, data: { peer_id: context.localPeer } }],
    result: null,
  };
}

export function requirePeer(views: Views, id: PeerId): PeerView {
  const peer = views.peers.get(id);
  if (peer === undefined)
    throw new ArcticError('NOT_FOUND', `there is no peer ${id}; see: arctic peers list`);
  return peer;
}

function requireAddress(address: string): string {
  if (parseAddress(address) === undefined) throw invalidAddress('/address', address);
  return address;
}

const invalidAddress = (pointer: string, text: string) =>
  new ArcticError('INVALID_REQUEST', `${JSON.stringify(text)} is not a valid address.`, [
    { pointer, message: `needs ${ADDRESS_FORM}` },
  ]);
const alreadyMember = (details: readonly ErrorDetail[] = []) =>
  new ArcticError('ALREADY_EXISTS', 'peer already exists in cluster', details);
const nodeLimit = (details: readonly ErrorDetail[] = []) =>
  new HandshakeError('NODE_LIMIT_EXCEEDED', peerReason('node_limit'), details);

/** Names are how compose files refer to peers. Two halves of a partition may still choose one name; ids stay apart. */
function refuseTakenName(views: Views, name: string, except: PeerId | undefined): void {
  const other = views.peers.list().find((peer) => peer.id !== except && isMember(peer) && peer.name === name);
  if (other === undefined) return;
  throw new ArcticError(
    'ALREADY_EXISTS',
    `the name ${JSON.stringify(name)} is already used by peer ${other.id}. Choose another name.`,
    [{ pointer: '/name', message: 'is taken' }],
  );
}
