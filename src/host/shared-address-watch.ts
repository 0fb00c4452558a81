/**
 * Reports whether this gateway holds its site's shared address: after a start, and whenever the address comes or goes. Other sites follow
 * the last claim. So a gateway that its partner has overruled claims the address again if the LAN's hosts answer it, and the partner doesn't.
 */

import type { SiteView } from '../../projections/views.ts';
import { createReclaimTimer } from '../health/reclaim.ts';
import type { Kernel } from '../kernel/contract.ts';
import type { Clock } from '../vocabulary/clock.ts';
import { addressBeside, createLanSurvey, ipOf } from './shared-lan.ts';
import type { HostWatch } from './watch.ts';

export interface SharedAddressDeps {
  readonly host: HostWatch;
  readonly kernel: Pick<Kernel, 'neighbors' | 'probeLan'>;
  readonly clock: Pick<Clock, 'after' | 'monotonic'>;
  /** The site of this host. */
  readonly site: () => SiteView | undefined;
  /** The log says that this gateway claimed the address last. */
  readonly isActive: () => boolean;
  /** False if no full member has taken the report. */
  readonly report: (isHeld: boolean) => Promise<boolean>;
  readonly logger: { debug(fields: object, text: string): void };
}

/** Between two reports, so that a flapping address writes at most one event a second. It doubles while reports fail. */
const PAUSE_MS = 1_000;
const MAX_PAUSE_MS = 4_000;
/** Between two probes of the LAN. */
const PROBE_EVERY_MS = 2_000;

export function createSharedAddressWatch(deps: SharedAddressDeps) {
  const { host, clock, site, isActive, report, logger } = deps;
  const survey = createLanSurvey(deps.kernel);
  const reclaim = createReclaimTimer();
  let isCutOff = false;
  let unwatch: (() => void) | undefined;
  let cancel: (() => void) | undefined;
  let reported: string | undefined;
  let isBusy = false;
  let isDue = false;
  let failures = 0;

  function stateOf({ id, gateways, shared_address }: SiteView) {
    const isHeld = host.current().addresses.some((one) => ipOf(one) === shared_address);
    return { isHeld, state: `${id} ${gateways} ${shared_address} ${isHeld}` };
  }

  /** Gives the time to pause. */
  async function check(own: SiteView, shared: string): Promise<number> {
    try {
      const { isHeld, state } = stateOf(own);
      const isOverruled = state === reported && isHeld && !isActive();
      const lan = isOverruled ? await survey(host.current(), shared) : undefined;
      isCutOff = lan === 'nobody';
      if (unwatch === undefined || (state === reported && !isOverruled)) return 0;
      if (isOverruled) {
        isDue = true;
        // The address or the log may have changed during the probe.
        if (isActive() || !stateOf(own).isHeld) return 0;
        if (!reclaim.isDue(clock.monotonic()) || lan !== 'hosts') return PROBE_EVERY_MS;
      }
      // A report without an answer may have been taken.
      reported = undefined;
      if (await report(isHeld)) {
        reported = state;
        failures = 0;
        if (isHeld) reclaim.claimed(clock.monotonic());
        // The partner may overrule the claim before this host has seen it in the log.
        isDue ||= isHeld;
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
    void check(own, own.shared_address).then((ms) => {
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
      const [holdsAddress, shared] = [now?.isHeld === true, own?.shared_address];
      return {
        holdsAddress,
        isReported: now !== undefined && now.state === reported,
        hasLan: holdsAddress || (shared != null && addressBeside(host.current(), shared) !== undefined),
        isCutOff: holdsAddress && isCutOff,
      };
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
