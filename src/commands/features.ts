import type { PeerView } from '../../projections/views.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { FEATURES, type Feature, supports } from '../vocabulary/features.ts';

/** Refuses a feature unless all the peers that must act on it support it. `usedBy` names the things that have it already. */
export function requireFeature(
  peers: readonly Pick<PeerView, 'name' | 'agent_version'>[],
  feature: Feature,
  usedBy?: string,
): void {
  const old = peers.filter((peer) => !supports(peer.agent_version, feature));
  if (old.length === 0) return;
  const { title, since } = FEATURES[feature];
  const versions = old.map((peer) => `peer ${peer.name} runs ${peer.agent_version ?? 'an unknown version'}`);
  throw new ArcticError(
    'INVALID_REQUEST',
    `cannot use ${title}${usedBy === undefined ? '' : ` (${usedBy})`}: ${versions.join(', ')}, and ` +
      `v${since} or later is needed. First run 'arctic agent upgrade' on each of these peers.`,
  );
}
