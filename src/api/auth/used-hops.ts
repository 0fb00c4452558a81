/** Makes each signed request of a limited member count once, also across a restart of this agent. */

import type { Log } from '../../../events/log/contract.ts';
import { calling } from '../../scheduling/slices.ts';
import type { Clock } from '../../vocabulary/clock.ts';
import { MAX_SKEW_MS } from '../../vocabulary/time/hlc.ts';
import type { SignedHop } from './hop.ts';

/** The stored time runs this far ahead, so that a burst of changes writes it once. No restart is faster. */
const LEAD_MS = 500;

interface Site {
  /** A change that is dated up to this time may have been served before the start. */
  readonly floor: number;
  stored: number;
  /** Each with the time at which it is too old anyway, roughly in that order. */
  readonly used: Map<string, number>;
}

export function createUsedHops({ log, clock }: { log: Pick<Log, 'meta' | 'writes'>; clock: Clock }) {
  const sites = new Map<string, Site>();
  const keyOf = (site: string): string => `site_requests_until ${site}`;

  function siteOf(id: string): Site {
    const known = sites.get(id);
    if (known !== undefined) return known;
    const floor = Number(log.meta.get(keyOf(id)) ?? 0);
    // A clock that was far ahead must not lock the site out.
    const stored = floor > clock.now() + 2 * MAX_SKEW_MS ? 0 : floor;
    const site = { floor: stored, stored, used: new Map() };
    sites.set(id, site);
    return site;
  }

  return {
    has({ from, id, at }: SignedHop, isChange: boolean): boolean {
      const { used, floor } = siteOf(from);
      return used.has(id) || (isChange && at <= floor);
    },
    /** `has` is true from this tick on. Rejects if the log cannot be written. */
    async add({ from, id, at }: SignedHop, isChange: boolean): Promise<void> {
      const site = siteOf(from);
      for (const [old, until] of site.used) {
        if (until >= clock.now()) break;
        site.used.delete(old);
      }
      site.used.set(id, at + MAX_SKEW_MS);
      if (!isChange || at <= site.stored) return;
      await log.writes.run(
        calling(() => {
          if (at <= site.stored) return;
          log.meta.set(keyOf(from), String(at + LEAD_MS));
          site.stored = at + LEAD_MS;
        }),
        'last',
      );
    },
  };
}
