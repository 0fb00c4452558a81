/** Compares two fates of the same traffic. Pure. */
import type { EffectKind, Fate } from '../../src/vocabulary/effect.ts';

/** The hosts that the traffic passes after its entry. */
const pathOf = ({ hops }: Fate): string =>
  hops.map(({ exits: [exit] }) => (exit ? `${exit.id} ` : '')).join('');

const failoverOf = ({ hops }: Fate): string =>
  hops
    .map(({ exits, on_failure, use_standby }) => [on_failure, use_standby, ...exits.map(({ id }) => id)])
    .join(' ');

const isGuarded = ({ hops }: Fate): boolean => hops.every(({ on_failure }) => on_failure === 'reject');

/** Undefined if the fates are alike. Another service to the same exit makes no difference. */
export function kindOf(before: Fate, after: Fate): EffectKind | undefined {
  if (after.outcome === 'refused') return before.outcome === 'refused' ? undefined : 'refused';
  if (after.outcome === 'direct' && before.denied_by && before.hops.length === 0) return 'allowed';
  if (after.outcome === 'direct') return before.outcome === 'direct' ? undefined : 'unencrypted';
  if (before.outcome === 'direct') return 'carried';
  const [was, is] = [pathOf(before), pathOf(after)];
  // A hub that carried the traffic on, or refused it, now lets it go.
  if (after.hops.length < before.hops.length && was.startsWith(is)) return 'unencrypted';
  if (before.outcome === 'refused') return 'carried';
  const losesReject = before.hops.some(
    ({ on_failure }, at) => on_failure === 'reject' && after.hops[at]?.on_failure === 'direct',
  );
  if (losesReject) return 'unguarded';
  if (is !== was && is.startsWith(was)) return 'carried';
  if (isGuarded(before) && !isGuarded(after)) return 'unguarded';
  if (was !== is) return 'moved';
  return failoverOf(before) === failoverOf(after) ? undefined : 'failover';
}
