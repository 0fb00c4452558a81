/** An older agent ignores access rules, so it may not become an entry or an exit while there are some. */

import { enforcersIn } from '../../../projections/access/enforcers.ts';
import { namedExits } from '../../../projections/desired/relevant.ts';
import type { PeerView, Views } from '../../../projections/views.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { supports } from '../../vocabulary/features.ts';
import type { ServiceSettings } from '../../vocabulary/service-settings.ts';
import { ruleNumbersText } from '../../vocabulary/text/access-text.ts';
import { requireFeature } from '../features.ts';

export function requireEnforcing(views: Views, peers: readonly PeerView[]): void {
  const old = peers.filter(({ agent_version }) => !supports(agent_version, 'accessRules'));
  if (old.length === 0 || views.accessRules().length === 0) return;
  // A peer that already has a service is reported by `doctor`, and must not block the repair of its services.
  const present = enforcersIn(views).map(({ id }) => id);
  requireFeature(
    old.filter(({ id }) => !present.includes(id)),
    'accessRules',
    `every entry and exit enforces ${ruleNumbersText(views.accessRules().map(({ id }) => id))}`,
  );
}

export function requireEnforcingEnds(views: Views, service: ServiceSettings<string, string>): void {
  const ends = [service.source_peer_id, ...namedExits(service)];
  requireEnforcing(
    views,
    ends
      .flatMap((id) => views.peers.get(id as PeerId) ?? [])
      .filter(({ membership }) => membership === 'member'),
  );
}
