/** Follows the networks that this host protects (desired-state/protected-networks.ts). The saved guard stores them. */

import type { Log } from '../../events/log/contract.ts';
import { outlineOf } from '../../events/log/outline.ts';
import type { ProtectedNetwork } from '../../projections/desired/contract.ts';
import { configuredProtection } from '../../projections/desired/protection.ts';
import type { Projections } from '../../projections/runner.ts';
import { observed } from '../desired-state/observed.ts';
import { NOTHING_PROTECTED, protectedAfter } from '../desired-state/protected-networks.ts';
import type { SavedProtection } from '../host/saved-guard.ts';
import type { Cidr } from '../vocabulary/brand.ts';
import { RELEASE_TYPES } from '../vocabulary/sites.ts';

export interface ProtectedNetworksDeps {
  readonly log: Pick<Log, 'read' | 'subscribe'>;
  readonly projections: Pick<Projections, 'bus' | 'desired' | 'localPeer' | 'views'>;
}

export function createProtectedNetworks({ log, projections }: ProtectedNetworksDeps) {
  const state = observed(NOTHING_PROTECTED);
  /** Not observed, because a new route changes it and no rule. */
  let remembered: readonly ProtectedNetwork[] = [];
  /** A release counts once. A log that arrives again must not end a later protection of the same network. */
  let applied = new Set<string>();
  let unsubscribe: (() => void) | undefined;

  function follow(released: readonly Cidr[] = []): void {
    const { clients = [] } = projections.desired('firewall').guarded_networks ?? {};
    const configured = configuredProtection(projections.views, projections.localPeer, clients);
    const after = protectedAfter(remembered, configured, released);
    remembered = after.remembered;
    state.set({ former: after.former, blocked: after.blocked, open: after.open });
  }

  function takeReleases(): readonly Cidr[] {
    const fresh = log.read({ types: RELEASE_TYPES }).filter(({ id }) => !applied.has(id));
    for (const { id } of fresh) applied.add(id);
    return fresh.flatMap(({ data }) => (data as { networks: Cidr[] }).networks);
  }

  const onChanged = (name: string): void => {
    if (name === 'firewall' || name === 'tproxy') follow();
  };

  return {
    state,
    former: (): readonly Cidr[] => [...new Set(state.current().former.map(({ cidr }) => cidr))],
    saved: (): SavedProtection => ({ networks: remembered, releases: [...applied] }),
    start(saved: SavedProtection | undefined): void {
      applied = new Set(saved?.releases);
      remembered = saved?.networks ?? [];
      follow(takeReleases());
      projections.bus.on('changed', onChanged);
      unsubscribe = log.subscribe((events) => {
        if (outlineOf(events).some(({ type }) => RELEASE_TYPES.includes(type))) follow(takeReleases());
      });
    },
    stop(): void {
      projections.bus.off('changed', onChanged);
      unsubscribe?.();
    },
  };
}
