/**
 * The sentences of v1.5.0. Its verifier compares each sentence of a report with its own, and so does this one with the reports
 * that it wrote. When a sentence of describe.ts changes, its earlier form belongs here; fixtures/audit holds them all.
 */

import type { AnyEvent } from '../../events/envelope.ts';
import { dampedSentences, describeUnknown, type NameOf } from '../../events/text/describe.ts';
import { type FieldChange, narrate } from '../../events/text/narration.ts';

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

/**
 * Every log may have these types, and the verifier of 1.7 expects its own words for them. An annotated report therefore has
 * today's sentence as a remark behind those words.
 */
export const UNKNOWN_TO_1_7: ReadonlySet<string> = new Set([
  'change.explained',
  'change.explained_locally',
  'agent.configured',
  'agent.paused',
  'clock.stepped',
  'log.lost',
  'log.rewound',
  'history.rewound',
  'history.change_dropped',
  'peer.history_pinned',
  'audit.exported',
  'audit.sealed',
  'route.include_site_set',
  'networks.changed',
  'routing.rules_changed',
  'host.reset',
  'peer.silence_began',
  'peer.silence_ended',
  'condition.identified',
  'service.site_link_set',
  'site.networks_blocked',
]);

export function narrateAsReleased(event: AnyEvent, change: FieldChange, nameOf: NameOf): string {
  if (!RELEASED.has(event.type)) return describeUnknown(event, nameOf);
  if (event.type !== 'flapping.summarised' || event.version > 1) return narrate(event, change, nameOf);
  const describe = (one: AnyEvent) => narrateAsReleased(one, { before: null, after: null }, nameOf);
  return `while flapping: ${dampedSentences(event.data, nameOf, describe).join('; ') || 'events of another scope'}`;
}
