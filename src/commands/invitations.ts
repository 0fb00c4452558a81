import type { AnyNewEvent } from '../../events/envelope.ts';
import type { Consent } from '../../events/roles/consent.ts';
import type { InvitationView, Views } from '../../projections/views.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { HandshakeError, otherReason } from '../vocabulary/reasons/peer.ts';
import { requireTerms, type TermsCommand } from './admission-terms.ts';
import type { Decision, DecisionContext } from './decision.ts';
import { requireBelonging, requireChangeable, requireLicense, requireUnexpired } from './gate.ts';
import { invitationState } from './invitation-state.ts';
import { siteOfInvitation } from './sites/grant.ts';

/** The cluster lock must not delay a change that only takes access away. */
function requireRevocable(views: Views, context: DecisionContext): void {
  requireLicense(views);
  requireBelonging(views, context);
}

/** Makes a 1.11 member refuse the license alone, and ends the time in which a new host is unclaimed. */
export const closingEvents = (views: Views): AnyNewEvent[] =>
  views.admission().closures.length > 0
    ? []
    : [{ type: 'admission.closed', entity: String(views.cluster().cluster_id), data: {} }];

export function decideAdmission(views: Views, closed: boolean, context: DecisionContext): Decision<null> {
  requireRevocable(views, context);
  if (closed) return { events: closingEvents(views), result: null };
  throw new ArcticError(
    'INVALID_REQUEST',
    "a cluster can no longer be opened, because every backup contains its license. To admit a host, run 'arctic peers invite' or 'arctic peers add HOST:PORT' on a member.",
  );
}

export function decideCreateInvitation(
  views: Views,
  command: TermsCommand & {
    readonly secretHash: string;
    readonly lifetimeMs: number;
    readonly site?: string | boolean;
    readonly standby_hub?: boolean;
  },
  context: DecisionContext,
): Decision<string> {
  requireChangeable(views, context);
  requireUnexpired(views, context);
  const entity = `inv_${context.ids.ulid()}`;
  const data = {
    secret_hash: command.secretHash,
    expires_at_ms: Math.trunc(context.now + command.lifetimeMs),
  };
  const events: AnyNewEvent[] = [{ type: 'invitation.created', entity, data }];
  const site = siteOfInvitation(views, command);
  const { reach, client_networks, covers, replaces } = requireTerms(
    views,
    site ? { ...command, role: site.role } : command,
    context,
  );
  if (site !== undefined)
    events.push({ type: 'invitation.site_allowed', entity, data: { site_id: site.id } });
  if (command.standby_hub) events.push({ type: 'invitation.standby_hub_allowed', entity, data: {} });
  if (covers !== undefined)
    events.push({ type: 'invitation.overlaps_confirmed', entity, data: { covers: [...covers] } });
  if (reach !== undefined) events.push({ type: 'invitation.limited', entity, data: { reach: [...reach] } });
  if (client_networks !== undefined)
    events.push({
      type: 'invitation.client_networks_set',
      entity,
      data: { client_networks: [...client_networks] },
    });
  if (replaces !== undefined)
    events.push({ type: 'invitation.replaces', entity, data: { peer_id: replaces } });
  return { events, result: entity };
}

export function decideRevokeInvitation(views: Views, id: string, context: DecisionContext): Decision<null> {
  requireRevocable(views, context);
  const { used_by, revoked } = requireInvitation(views, id);
  if (used_by !== undefined)
    throw new ArcticError(
      'INVALID_REQUEST',
      `invitation ${id} was already used; to remove the host that used it, run: arctic peers delete ${used_by}`,
    );
  return { events: revoked ? [] : [{ type: 'invitation.revoked', entity: id, data: {} }], result: null };
}

export const SHARED_REFUSAL =
  "the invitation is shared by many hosts, and works only as 'arctic setup --join TOKEN' of v2.0 or later";

const UNUSABLE = { used: 'was already used', revoked: 'was revoked', expired: 'has expired' } as const;

/** Only its issuer accepts an invitation. */
export const issuedBy = (views: Views, issuer: PeerId, secretHash: string): InvitationView | undefined =>
  views.admission().invitations.find((one) => one.issuer === issuer && one.secret_hash === secretHash);

/** The invitation that entitles its holder to the license, or if it is shared, to wait. CONFLICT tells a host that it may have joined already. */
export function requireValidInvitation(
  views: Views,
  secretHash: string,
  { localPeer, now }: Pick<DecisionContext, 'localPeer' | 'now'>,
): InvitationView {
  const remedy = "'arctic peers invite' on a member prints a new one.";
  const invitation = issuedBy(views, localPeer, secretHash);
  if (invitation === undefined) throw new ArcticError('FORBIDDEN', `the invitation is unknown; ${remedy}`);
  const state = invitationState(views, invitation, now);
  if (state === 'valid') return invitation;
  if (state === 'used' && invitation.uses !== undefined)
    throw new ArcticError('FORBIDDEN', `the invitation has no use left; ${remedy}`);
  throw new ArcticError(
    state === 'used' ? 'CONFLICT' : 'FORBIDDEN',
    `the invitation ${UNUSABLE[state]}; ${remedy}`,
  );
}

/** Judges a host that presents an invitation. The result is that invitation. `consent` is verified. */
export function decideUseInvitation(
  views: Views,
  {
    peer,
    secretHash,
    consent,
  }: { readonly peer: PeerId; readonly secretHash: string; readonly consent?: Consent | undefined },
  context: DecisionContext,
): Decision<InvitationView> {
  const invitation = issuedBy(views, context.localPeer, secretHash);
  if (invitation === undefined) throw notInvited('the invitation is unknown');
  if (invitation.uses !== undefined) throw notInvited(SHARED_REFUSAL);
  const state = invitationState(views, invitation, context.now);
  if (state !== 'valid') throw notInvited(`invitation ${invitation.id} ${UNUSABLE[state]}`);
  const used: AnyNewEvent = { type: 'invitation.used', entity: invitation.id, data: { peer_id: peer } };
  if (invitation.reach !== undefined && consent === undefined)
    throw new HandshakeError(
      'HANDSHAKE_FAILED',
      otherReason(
        `invitation ${invitation.id} admits a limited member, which needs an identity that is newer than v1.4; ` +
          "delete the new host's database and key, and join again",
      ),
    );
  return { events: [used], result: invitation };
}

const notInvited = (reason: string) =>
  new HandshakeError(
    'HANDSHAKE_FAILED',
    otherReason(
      `${reason}; on a member, run 'arctic peers invite', or add the new host with 'arctic peers add HOST:PORT'`,
    ),
  );

export function requireInvitation(views: Views, id: string): InvitationView {
  const invitation = views.admission().invitations.find((one) => one.id === id);
  if (invitation === undefined)
    throw new ArcticError('NOT_FOUND', `there is no invitation ${id}; see: arctic peers invitations`);
  return invitation;
}
