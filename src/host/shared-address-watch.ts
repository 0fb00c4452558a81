/** Reports whether this gateway holds its site's shared address: after a start, and whenever the address comes or goes. */

import type { SiteView } from '../../projections/views.ts';
import type { Clock } from '../vocabulary/clock.ts';
import { canonicalIp } from '../vocabulary/net/uplinks.ts';
import type { HostWatch } from './watch.ts';

export interface SharedAddressDeps {
  readonly host: HostWatch;
  readonly clock: Pick<Clock, 'after'>;
  /** The site of this host. */
  readonly site: () => SiteView | undefined;
  /** False if no full member has taken the report. */
  readonly report: (isHeld: boolean) => Promise<boolean>;
  readonly logger: { debug(fields: object, text: string): void };
}

/** Between two reports, so that a flapping address writes at most one event a second. It doubles while reports fail. */
const PAUSE_MS = 1_000;
const MAX_PAUSE_MS = 4_000;

export function createSharedAddressWatch({ host, clock, site, report, logger }: SharedAddressDeps) {
  let unwatch: (() => void) | undefined;
  let cancel: (() => void) | undefined;
  let reported: string | undefined;
  let isBusy = false;
  let isDue = false;
  let failures = 0;

  function stateOf({ id, gateways, shared_address }: SiteView) {
    const isHeld = host
      .current()
      .addresses.some(({ cidr }) => canonicalIp(cidr.slice(0, cidr.indexOf('/'))) === shared_address);
    return { isHeld, state: `${id} ${gateways} ${isHeld}` };
  }

  /** Gives the time to pause. */
  async function check(own: SiteView): Promise<number> {
    try {
      const { isHeld, state } = stateOf(own);
      if (state === reported || unwatch === undefined) return 0;
      // A report without an answer may have been taken.
      reported = undefined;
      if (await report(isHeld)) {
        reported = state;
        failures = 0;
        return PAUSE_MS;
      }
    } catch (error) {
      logger.debug({ err: error }, 'could not report the shared address');
    }
    isDue = true;
    return Math.min(MAX_PAUSE_MS, PAUSE_MS * 2 ** failures++);
  }

  function review(): void {
    const own = unwatch && site();
    if (own?.shared_address == null || own.gateways.length < 2) {
      reported = undefined;
      return;
    }
    isDue = isBusy;
    if (isBusy) return;
    isBusy = true;
    void check(own).then((ms) => {
      if (unwatch === undefined) return;
      cancel = clock.after(ms, () => {
        isBusy = false;
        if (isDue) review();
      });
    });
  }

  return {
    /** The site may have changed. */
    review,
    current() {
      const own = site();
      const now = own && stateOf(own);
      return { holdsAddress: now?.isHeld === true, isReported: now !== undefined && now.state === reported };
    },
    start(): void {
      unwatch = host.subscribe(review);
      review();
    },
    stop(): void {
      unwatch?.();
      unwatch = undefined;
      cancel?.();
    },
  };
}
