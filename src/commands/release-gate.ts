/** Holds new event types back until every member reads them. Pure. */
import type { EventType } from '../../events/catalogue.ts';
import { GATED_VERSION, NEW_EVENT_TYPES } from '../../events/release.ts';
import type { PeerView, Views } from '../../projections/views.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { isOlder } from '../vocabulary/version.ts';

/** The members whose last announced version is before `version`. */
export const outdatedMembers = (views: Pick<Views, 'peers'>, version = GATED_VERSION): readonly PeerView[] =>
  views.peers
    .list()
    .filter(
      ({ membership, agent_version }) => membership === 'member' && isOlder(agent_version ?? '', version),
    );

export const versionsText = (members: readonly PeerView[]): string =>
  members
    .map(({ name, agent_version }) => `${name} runs ${agent_version ?? 'an unknown version'}`)
    .join(', ');

export function requireUpgradedMembers(
  views: Pick<Views, 'peers'>,
  events: readonly { readonly type: EventType }[],
): void {
  const outdated = events.some(({ type }) => NEW_EVENT_TYPES.has(type)) ? outdatedMembers(views) : [];
  if (outdated.length > 0)
    throw new ArcticError(
      'INVALID_REQUEST',
      `nothing was changed: this change needs v${GATED_VERSION} on every member, but ${versionsText(outdated)}. ` +
        "Run 'arctic agent upgrade' on those hosts, or remove them from the cluster.",
    );
}
