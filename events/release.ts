/** The two rules for a cluster whose hosts run different releases. */
import type { EventType } from './catalogue.ts';

/** The handshake refuses an agent before this release, which would ignore access rules. */
export const MIN_PEER_VERSION = '1.11.0';

/** The first release that reads `NEW_EVENT_TYPES`. */
export const GATED_VERSION = '2.0.0';

/** The configuration events that `MIN_PEER_VERSION` would store and ignore. No member writes one until all run `GATED_VERSION`. */
export const NEW_EVENT_TYPES: ReadonlySet<EventType> = new Set<EventType>([
  'access.extended_rule_added',
  'access.extended_rule_deleted',
  'access.rule_expired',
  'invitation.host_admitted',
  'invitation.shared',
  'invitation.standby_hub_allowed',
  'network.released',
  'service.connection_set',
  'site.direct_paths_set',
  'site.networks_declared',
  'site.services_retired',
  'token.revoked',
]);
