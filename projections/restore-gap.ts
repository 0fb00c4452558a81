import type { Position } from '../events/brand.ts';
import type { ArcticEvent } from '../events/envelope.ts';
import type { LogReader } from '../events/log/contract.ts';

/**
 * The restore that makes an observation worthless for a later moment: the local events between the backup and the restore are
 * lost, so anything may have happened since.
 */
export function restoreAfter(
  log: Pick<LogReader, 'pages'>,
  observed: Position,
  moment: { readonly position: Position; readonly ms: number },
): ArcticEvent<'log.restored'> | undefined {
  const until = (moment.position + 1) as Position;
  const [event] = log.pages({ types: ['log.restored'], after: observed, until, limit: 1 }).next().value ?? [];
  if (event?.type !== 'log.restored') return undefined;
  return event.position < until || moment.ms > Date.parse(event.data.backup_created_at) ? event : undefined;
}
