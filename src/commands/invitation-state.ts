import type { AnyNewEvent } from '../../events/envelope.ts';
import type { InvitationView, Views } from '../../projections/views.ts';

/**
 * An invitation ends with its author's credential and its issuer's full membership. That follows from the views, because the member that
 * revokes a credential may not know the invitation yet.
 */
export function invitationState(
  views: Pick<Views, 'credentials' | 'peers'>,
  { used_by, revoked, expires_at_ms, credential, issuer }: InvitationView,
  now: number,
) {
  if (used_by !== undefined) return 'used';
  if (revoked) return 'revoked';
  if (now >= expires_at_ms) return 'expired';
  const author = credential === null ? undefined : views.credentials.get(credential);
  const hasAuthor = credential === null || (author?.revoked === false && author.site === undefined);
  const host = views.peers.get(issuer);
  return hasAuthor && host?.departures.length === 0 && host.role === undefined ? 'valid' : 'revoked';
}

/** Revokes the selected invitations that are still open. */
export const revokeInvitations = (
  views: Pick<Views, 'admission'>,
  now: number,
  selects: (invitation: InvitationView) => boolean,
): AnyNewEvent[] =>
  views
    .admission()
    .invitations.filter(
      (one) => one.used_by === undefined && !one.revoked && now < one.expires_at_ms && selects(one),
    )
    .map(({ id }) => ({ type: 'invitation.revoked', entity: id, data: {} }));
