/**
 * The sentences of v1.5.0, which the reports of every release up to 1.11 contain. `verify` compares them with these.
 * When a sentence of describe.ts changes, its earlier form belongs here; fixtures/audit holds them all.
 */

import type { AnyEvent } from '../envelope.ts';
import { dampedSentences, describeUnknown, type NameOf } from '../text/describe.ts';
import { type FieldChange, narrate } from '../text/narration.ts';

const RELEASED = new Set(
  `cluster.created cluster.initialised cluster.lock_acquired cluster.lock_released license.installed
  admission.closed admission.opened invitation.created invitation.used invitation.revoked peer.registered
  peer.admitted peer.updated peer.moved peer.left peer.removed peer.forked service.created service.updated
  service.fallbacks_set service.flows_reset service.deleted route.added route.updated route.include_local_set
  route.deleted credential.created credential.named credential.rotated credential.revoked credential.used
  license.state_changed agent.started agent.stopped log.restored log.resumed handshake.succeeded
  handshake.failed peer.unreachable peer.reachable service.unreachable service.reachable service.exit_changed
  tunnel.passed_by tunnel.resumed clock.skew_detected origin.quarantined checkpoint.inconsistent
  reconcile.applied reconcile.failed drift.found drift.repaired flapping.started flapping.summarised
  flapping.ended recovery.used`.split(/\s+/),
);

/** Whether a row has the words that 1.5 had for a type that it did not know. */
export const hasUnknownWords = (type: string, sentence: string): boolean =>
  !RELEASED.has(type) && sentence.startsWith(`${type} of `) && sentence.includes('(of a newer Arctic)');

export function narrateAsReleased(event: AnyEvent, change: FieldChange, nameOf: NameOf): string {
  if (!RELEASED.has(event.type)) return describeUnknown(event, nameOf);
  if (event.type !== 'flapping.summarised' || event.version > 1) return narrate(event, change, nameOf);
  const describe = (one: AnyEvent) => narrateAsReleased(one, { before: null, after: null }, nameOf);
  return `while flapping: ${dampedSentences(event.data, nameOf, describe).join('; ') || 'events of another scope'}`;
}
