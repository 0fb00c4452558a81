import type { LineFigures } from '../../events/line-test.ts';
import type { PeerView, ServiceView, Views } from '../../projections/views.ts';
import type { PeerId, ServiceId } from '../vocabulary/brand.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import type { Decision } from './decision.ts';
import { isMember } from './peers.ts';

const notRunning = ({ name }: ServiceView, reason: string | null) =>
  new ArcticError('UNAVAILABLE', `cannot test service ${name}, because it does not run: ${reason}.`);

/** The entry of a service, if it is a member. */
export function requireTestEntry(views: Views, service: ServiceView): PeerView {
  const entry = views.peers.get(service.source_peer_id);
  if (entry === undefined || !isMember(entry)) throw notRunning(service, 'its entry is not a member');
  return entry;
}

/** The exit that the entry uses. `reason` says why the entry uses none. */
export function requireTestExit(
  views: Views,
  service: ServiceView,
  inUse: PeerId | undefined,
  reason: string | null,
): PeerView {
  const exit = inUse && views.peers.get(inUse);
  if (exit === undefined) throw notRunning(service, reason);
  return exit;
}

/** An observation: neither the cluster lock nor a read-only license holds it back. */
export const decideRecordLineTest = (service: ServiceId, figures: LineFigures): Decision<null> => ({
  events: [{ type: 'service.line_tested', entity: service, data: figures }],
  result: null,
});
