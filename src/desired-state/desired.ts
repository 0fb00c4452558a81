import type { Clock } from '../../events/clock.ts';
import type { Log } from '../../events/log/contract.ts';
import type { DesiredName, DesiredState } from '../../projections/desired/contract.ts';
import { DESIRED_NAMES, desiredDigest } from '../../projections/desired/derive.ts';
import type { LocalNetwork } from '../../projections/desired/local-networks.ts';
import type { Projections } from '../../projections/runner.ts';
import type { Views } from '../../projections/views.ts';
import { licenseStateAt } from '../commands/license-state.ts';
import { ADJUST } from './adjust.ts';
import type { Desired, Detours, Observed } from './contract.ts';
import { trackCoveringRoutes } from './covering-routes.ts';

export interface DesiredDeps {
  readonly clock: Pick<Clock, 'now'>;
  readonly log: Pick<Log, 'subscribe'>;
  readonly projections: Pick<Projections, 'desired' | 'firewallChanges' | 'views' | 'bus'>;
  readonly detours: Observed<Detours>;
  readonly networks: Observed<readonly LocalNetwork[]>;
  /** A clone stops its services, as a suspended license does. */
  readonly isClone?: Observed<boolean>;
}

export function isSuspended(views: Pick<Views, 'license'>, now: number): boolean {
  const license = views.license();
  return license !== undefined && licenseStateAt(license.expires_at, now) === 'suspended';
}

interface Made<N extends DesiredName> {
  /** The part is made again when one of these is another object. */
  readonly inputs: readonly unknown[];
  readonly part: DesiredState[N];
  digest?: string;
}

/** The configured state of the projections, adjusted to the license and to this host's observations. */
export function createDesired({ clock, log, projections, detours, isClone, networks }: DesiredDeps): Desired {
  const coveringRoutes = trackCoveringRoutes(projections, networks);
  const cache = new Map<DesiredName, Made<DesiredName>>();

  function current<N extends DesiredName>(name: N): Made<N> {
    const now = {
      suspended: isClone?.current() || isSuspended(projections.views, clock.now()),
      detours: detours.current(),
      coveringRoutes,
    };
    const inputs = [projections.desired(name), now.suspended, now.detours, networks.current()];
    const known = cache.get(name) as Made<N> | undefined;
    if (known?.inputs.every((input, at) => input === inputs[at])) return known;
    const made = { inputs, part: ADJUST[name]((other) => projections.desired(other), now) };
    cache.set(name, made);
    return made;
  }

  return {
    part: (name) => current(name).part,
    digest(name) {
      const made = current(name);
      made.digest ??= desiredDigest(name, made.part);
      return made.digest;
    },
    firewallChanges: (since) => projections.firewallChanges(since),
    coveringRoutes,
    onChanged(listener) {
      const allChanged = (): void => {
        for (const name of DESIRED_NAMES) listener(name);
      };
      projections.bus.on('changed', listener);
      const ends = [
        () => projections.bus.off('changed', listener),
        detours.onChanged(allChanged),
        networks.onChanged(() => listener('firewall')),
        isClone?.onChanged(allChanged),
        log.subscribe((events) => {
          if (events.some(({ type }) => type === 'license.state_changed')) allChanged();
        }),
      ];
      return () => {
        for (const end of ends) end?.();
      };
    },
  };
}
