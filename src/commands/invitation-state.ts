import type { AnyNewEvent } from '../../events/envelope.ts';
import type { InvitationView, Views } from '../../projections/views.ts';

/**
 * An invitation ends with its author's credential and its issuer's full membership. That follows from the views, because the member that
 * revokes a credential may not know the invitation yet.
 */
export function invitationState(
  views: Pick<Views, 'admission' | 'credentials' | 'peers'>,
  { id, uses, used_by, revoked, expires_at_ms, credential, issuer }: InvitationView,
  now: number,
): 'valid' | 'used' | 'revoked' | 'expired' {
  if (used_by !== undefined) return 'used';
  if (revoked) return 'revoked';
  if (uses !== undefined && countAdmitted(views, id, now) >= uses) return 'used';
  if (now >= expires_at_ms) return 'expired';
  const author = credential === null ? undefined : views.credentials.get(credential);
  const hasAuthor = credential === null || (author?.revoked === false && author.site === undefined);
  const host = views.peers.get(issuer);
  return hasAuthor && host?.departures.length === 0 && host.role === undefined ? 'valid' : 'revoked';
}

/** The hosts of a shared invitation that have joined, or still may. An admission that has lapsed gives its use back. */
export const countAdmitted = (views: Pick<Views, 'admission'>, shared: string, now: number): number =>
  views
    .admission()
    .invitations.filter((one) => one.shared_id === shared && (one.used_by !== undefined || isOpen(one, now)))
    .length;

export const isOpen = ({ used_by, revoked, expires_at_ms }: InvitationView, now: number): boolean =>
  used_by === undefined && !revoked && now < expires_at_ms;

/** Revokes the selected invitations that are still open. */
export const revokeInvitations = (
  views: Pick<Views, 'admission'>,
  now: number,
  selects: (invitation: InvitationView) => boolean,
): AnyNewEvent[] =>
  views
    .admission()
    .invitations.filter((one) => isOpen(one, now) && selects(one))
    .map(({ id }) => ({ type: 'invitation.revoked', entity: id, data: {} }));
