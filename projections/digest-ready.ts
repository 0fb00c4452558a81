import type { Log } from '../events/log/contract.ts';
import { atOnce } from '../events/slices.ts';
import type { Projections } from './runner.ts';

/** The routes of this many events are hashed in about 4 ms. */
const MOST_UNHASHED = 500;

/** Hashes changed routes in slices, before a heartbeat or a snapshot can ask for the digest. Returns the unsubscriber. */
export function keepDigestReady(
  log: Pick<Log, 'subscribe' | 'writes'>,
  projections: Pick<Projections, 'digesting'>,
): () => void {
  atOnce(projections.digesting());
  let unhashed = 0;
  return log.subscribe((events) => {
    unhashed += events.length;
    if (unhashed < MOST_UNHASHED) return;
    unhashed = 0;
    void log.writes.run(projections.digesting(), 'first');
  });
}
