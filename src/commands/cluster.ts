import { LONGEST_LEASE_MS } from '../../projections/folds/cluster.ts';
import type { LockView, Views } from '../../projections/views.ts';
import type { ClusterId } from '../vocabulary/brand.ts';
import { ArcticError, clusterLocked } from '../vocabulary/errors.ts';
import type { Decision, DecisionContext } from './decision.ts';
import { notBootstrapped, requireChangeable, requireLicense } from './gate.ts';

/** Of a lease, milliseconds: long enough for one round of writes, short enough that a dead holder is no nuisance. */
const LOCK_MIN_MS = 5_000;
export const LOCK_DEFAULT_MS = 60_000;

/** Writes the cluster record again; for a cluster that has one, only when forced. */
export function decideInitCluster(
  views: Views,
  force: boolean,
  context: DecisionContext,
): Decision<ClusterId> {
  requireChangeable(views, context);
  const id = views.cluster().cluster_id;
  if (id === undefined) throw notBootstrapped();
  if (!force) {
    throw new ArcticError(
      'ALREADY_EXISTS',
      `cluster ${id} is already initialized, so no action is needed. To add another 'cluster.initialised' event to the log anyway, run: arctic cluster init --force`,
    );
  }
  return {
    events: [{ type: 'cluster.initialised', entity: id, data: { cluster_id: id, forced: true } }],
    result: id,
  };
}

/** The lock if its lease has not run out. */
export function liveLock(views: Views, now: number): LockView | undefined {
  const { lock } = views.cluster();
  return lock !== undefined && lock.expires_at_ms > now ? lock : undefined;
}

/**
 * Takes the cluster lock, or renews it for the holder of its present fence. A lease of the log, not a consensus: the two
 * halves of a partition can both grant one; the fence then tells at the merge which writes came under which.
 */
export function decideAcquireLock(
  views: Views,
  command: { readonly holder: string; readonly purpose: string; readonly ttlMs: number },
  context: DecisionContext,
): Decision<number> {
  requireLicense(views);
  const { cluster_id, last_fence } = views.cluster();
  if (cluster_id === undefined) throw notBootstrapped();
  const live = liveLock(views, context.now);
  if (live !== undefined && live.fence !== context.fence) {
    throw clusterLocked(live, new Date(live.expires_at_ms).toISOString());
  }
  const fence = last_fence + 1;
  const ttlMs = Math.min(LONGEST_LEASE_MS, Math.max(LOCK_MIN_MS, command.ttlMs));
  return {
    events: [
      {
        type: 'cluster.lock_acquired',
        entity: cluster_id,
        data: {
          fence,
          holder: command.holder,
          purpose: command.purpose,
          expires_at_ms: context.now + ttlMs,
        },
      },
    ],
    result: fence,
  };
}

/**
 * Gives the lock back; without a fence, breaks whoever holds it. A holder whose lease has ended has nothing to give back: the lock
 * may be another's by now, who works under it.
 */
export function decideReleaseLock(
  views: Views,
  context: DecisionContext,
): Decision<{ readonly broken: boolean }> {
  requireLicense(views);
  const { cluster_id } = views.cluster();
  if (cluster_id === undefined) throw notBootstrapped();
  const live = liveLock(views, context.now);
  if (live === undefined) throw new ArcticError('NOT_FOUND', 'nobody holds the cluster lock.');
  const broken = context.fence === undefined;
  if (!broken && context.fence !== live.fence) {
    throw new ArcticError(
      'NOT_FOUND',
      `lease ${context.fence} of the cluster lock has ended, so it cannot be released; ${live.holder} (${live.purpose}) ` +
        'holds the lock now. To force the release, omit the X-Arctic-Fence header, or run: arctic cluster unlock',
    );
  }
  return {
    events: [{ type: 'cluster.lock_released', entity: cluster_id, data: { fence: live.fence, broken } }],
    result: { broken },
  };
}
