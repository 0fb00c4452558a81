/** Holds new event types and settings back until every member reads them. Pure. */
import type { AnyNewEvent } from '../../events/envelope.ts';
import { GATED_VERSION, NEW_EVENT_TYPES } from '../../events/release.ts';
import { sharedRowOf } from '../../events/shared-settings.ts';
import type { PeerView, Views } from '../../projections/views.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { isOlder } from '../vocabulary/version.ts';

/** The members whose last announced version is before `version`. */
export const outdatedMembers = (views: Pick<Views, 'peers'>, version: string): readonly PeerView[] =>
  views.peers
    .list()
    .filter(
      ({ membership, agent_version }) => membership === 'member' && isOlder(agent_version ?? '', version),
    );

/** Whether a member, or a host that joins with the given version, runs a release before the gate. */
export const isBeforeGate = (views: Pick<Views, 'peers'>, joining: string = GATED_VERSION): boolean =>
  isOlder(joining, GATED_VERSION) || outdatedMembers(views, GATED_VERSION).length > 0;

export const versionsText = (members: readonly PeerView[]): string =>
  members
    .map(({ name, agent_version }) => `${name} runs ${agent_version ?? 'an unknown version'}`)
    .join(', ');

/** A host before the gate would find no service between the sites, and send their traffic unencrypted. */
export function requireReadsSites(views: Pick<Views, 'sites'>, host: { readonly version: string }): void {
  if (!views.sites().hasTable || !isOlder(host.version, GATED_VERSION)) return;
  throw new ArcticError(
    'INVALID_REQUEST',
    `the sites of this cluster need v${GATED_VERSION} on every member, and the joining host runs an earlier version. Run 'arctic agent upgrade' there, and join again.`,
  );
}

/** The first release that reads an event. Undefined if every member does. */
const releaseOf = (event: AnyNewEvent): string | undefined =>
  NEW_EVENT_TYPES.has(event.type) ? GATED_VERSION : sharedRowOf(event)?.since;

export function requireUpgradedMembers(views: Pick<Views, 'peers'>, events: readonly AnyNewEvent[]): void {
  for (const version of new Set(events.map(releaseOf))) {
    const outdated = version === undefined ? [] : outdatedMembers(views, version);
    if (outdated.length > 0)
      throw new ArcticError(
        'INVALID_REQUEST',
        `nothing was changed: this change needs v${version} on every member, but ${versionsText(outdated)}. ` +
          "Run 'arctic agent upgrade' on those hosts, or remove them from the cluster.",
      );
  }
}
