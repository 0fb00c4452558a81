/** Wires the routing of this host's uplinks, and the paths that follow from them. */
import type { PeerId } from '../../events/brand.ts';
import { uplinksOf } from '../../events/net/uplinks.ts';
import { observed } from '../desired-state/observed.ts';
import { pathsTo } from '../desired-state/paths.ts';
import { NO_UPLINKS } from '../reconcilers/uplinks/contract.ts';
import { createUplinksReconciler } from '../reconcilers/uplinks.ts';
import type { Core } from './core.ts';

export type Uplinks = Awaited<ReturnType<typeof wireUplinks>>;

/** The routing is in place before the agent's first packet, and until its last. */
export async function wireUplinks({ settings, logger, undo, kernel, identity, views }: Core) {
  const own = observed(NO_UPLINKS);
  const reconciler = createUplinksReconciler(
    { apiPort: settings.apiPort },
    { kernel, desired: () => uplinksOf(views.peers.get(identity.peerId) ?? {}), routed: own.set },
  );
  if (!settings.observeOnly) {
    undo.add('routing of uplinks', () => reconciler.cleanup('all'));
    // The first pass of the reconcilers repeats it, and records a failure.
    if (reconciler.desired().length > 0)
      await reconciler
        .observe()
        .then(async (host) => reconciler.apply(await reconciler.plan(reconciler.desired(), host)))
        .catch((err: unknown) => logger.warn({ err }, 'could not route the uplinks'));
  }

  function endsOf(id: PeerId) {
    const peer = views.peers.get(id);
    return uplinksOf(peer ?? {}).map((one) => ({
      ...one,
      addresses: peer?.uplink_addresses?.[one.name] ?? [],
    }));
  }

  return {
    reconciler,
    /** The declared uplinks of this host: usable or why not, and their addresses. */
    state: () => own.current().uplinks,
    onChanged: own.onChanged,
    /** `inUse`: the address at which the peer is dialed. Undefined while neither host has uplinks. */
    pathsTo: (peer: PeerId, inUse: string | undefined) => pathsTo(own.current(), endsOf(peer), inUse),
  };
}
