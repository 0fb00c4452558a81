import { isDeepStrictEqual } from 'node:util';
import type {
  DefaultRoutes,
  DesiredFirewall,
  DesiredName,
  DesiredServices,
  DesiredState,
  DesiredTproxy,
  InnerNetwork,
  Protection,
} from '../../projections/desired/contract.ts';
import { declaredAt } from '../../projections/desired/declared-networks.ts';
import { DESIRED_NAMES } from '../../projections/desired/derive.ts';
import { firewallDigester, summaryOf } from '../../projections/desired/firewall-digest.ts';
import { sourcesDigest } from '../../projections/desired/kept-sources.ts';
import type { LocalNetwork } from '../../projections/desired/local-networks.ts';
import { memoLast } from '../../projections/desired/memo.ts';
import { sha256 } from '../../projections/digest.ts';
import type { Projections } from '../../projections/runner.ts';
import { atOnce, inSlices, type Work } from '../scheduling/slices.ts';
import type { Cidr } from '../vocabulary/brand.ts';
import { ADJUST, exitsOfEntry } from './adjust.ts';
import type { Desired, Detours, Observed, Queued } from './contract.ts';
import { CoveringRoutes } from './covering-routes.ts';
import { hubOf, withKept } from './hub.ts';
import { type Protected, protectionOf } from './protected-networks.ts';

export interface DesiredDeps {
  readonly projections: Pick<
    Projections,
    'desired' | 'desiredRoutes' | 'localPeer' | 'views' | 'hostViews' | 'bus'
  >;
  readonly detours: Observed<Detours>;
  readonly networks: Observed<readonly LocalNetwork[]>;
  readonly inner?: Observed<readonly InnerNetwork[]>;
  readonly guarded?: { readonly networks: Observed<Protected>; readonly defaults: Observed<DefaultRoutes> };
  readonly queued?: Observed<Queued>;
  /** A clone stops its services. */
  readonly isClone?: Observed<boolean>;
}

type Routes = Pick<DesiredFirewall, 'classes'> & Pick<DesiredTproxy, 'routes'>;

const NONE: readonly InnerNetwork[] = [];

const jsonDigest = (part: unknown): string => sha256(JSON.stringify(part));

const tproxyDigest = ({ entries, exits }: DesiredServices['tproxy']): string =>
  jsonDigest(
    [entries, exits].map((side) =>
      side.map((one) => ({ ...one, kept_sources: one.kept_sources && sourcesDigest(one.kept_sources) })),
    ),
  );

/** Gives the routes as of its last step. Callers that overlap advance the same work. */
function routesWork({ projections, networks }: DesiredDeps, covering: CoveringRoutes): () => Work<Routes> {
  const { localPeer } = projections;
  // Listed again only when a service of this host or a declared network changes.
  const configuredFor = memoLast((_own: DesiredServices['firewall'], _hasTable: boolean) => ({
    // A new array tells `covering` to read the declared networks again.
    services: [...projections.hostViews.services.list()],
    declared: declaredAt(projections.views.peers.list(), localPeer, projections.views.sites()),
  }));
  function* catchUp(): Work<Routes> {
    for (;;) {
      const { captured, exits } = yield* projections.desiredRoutes();
      const inputs = {
        captured,
        networks: networks.current(),
        ...configuredFor(projections.desired('firewall'), projections.views.sites().hasTable),
      };
      const classes = covering.classesFor(inputs);
      if (classes !== undefined) return { classes, routes: exits };
      yield* covering.follow(inputs);
    }
  }
  let paused: Work<Routes> | undefined;
  return function* () {
    for (;;) {
      const work = paused ?? catchUp();
      paused = undefined;
      const step = work.next();
      if (step.done) return step.value;
      paused = work;
      yield;
    }
  };
}

/** The configured state of the projections, adjusted to this host's observations. */
export function createDesired(deps: DesiredDeps): Desired {
  const { projections, detours, isClone, networks, guarded } = deps;
  const protectionFor = memoLast(protectionOf);
  const restrictsUplink = (): boolean => projections.desired('firewall').access?.uplink !== undefined;
  const covering = new CoveringRoutes();
  const routes = routesWork(deps, covering);

  /** A part without its routes, with its digest. A change of a route computes neither again. */
  function servicesOf<N extends DesiredName, Digest>(
    name: N,
    digestOf: (part: DesiredServices[N]) => Digest,
  ) {
    let last: { readonly part: DesiredServices[N]; readonly digest: Digest } | undefined;
    const adjust = memoLast(
      (
        _configured: DesiredServices[N],
        _tunnels: DesiredServices['iptun'] | undefined,
        _entries: DesiredServices['tproxy'] | undefined,
        _applies: boolean,
        stopped: boolean,
        now: Detours,
        inner: readonly InnerNetwork[],
        protection: Protection | undefined,
        queued: Queued,
        uplinks: readonly string[] | undefined,
      ) => {
        const part = ADJUST[name]((other) => projections.desired(other), {
          stopped,
          detours: now,
          inner,
          protection,
          queued,
          uplinks,
          clientNetworks: projections.views.peers.get(projections.localPeer)?.client_networks as
            | readonly Cidr[]
            | undefined,
        });
        // Most outages of a hub's branches change no rule, and another object would make the reconcilers compile all of them again.
        if (last === undefined || !isDeepStrictEqual(part, last.part))
          last = { part, digest: digestOf(part) };
        return last;
      },
    );
    return () =>
      adjust(
        projections.desired(name),
        name === 'interfaces' ? undefined : projections.desired('iptun'),
        name === 'firewall' ? projections.desired('tproxy') : undefined,
        projections.desired('firewall').applies_forward_rules === true,
        isClone?.current() ?? false,
        detours.current(),
        (name === 'firewall' && deps.inner?.current()) || NONE,
        name === 'firewall' && guarded
          ? protectionFor(guarded.networks.current(), guarded.defaults.current())
          : undefined,
        deps.queued?.current(),
        name === 'firewall' && restrictsUplink() ? guarded?.defaults.current().interfaces : undefined,
      );
  }

  const firewallServices = servicesOf('firewall', firewallDigester);
  /** A service that only the firewall has is stopped, and refuses the traffic of every peer. */
  const hasThirdParty = memoLast(
    ({ entries, exits }: DesiredServices['tproxy'], { services }: DesiredServices['firewall']) =>
      exits.some(
        (exit) =>
          services.length > entries.length ||
          entries.some((entry) => exitsOfEntry(entry).some((peer) => peer !== exit.peer_id)),
      ),
  );
  const firewall = memoLast(
    ({ part, digest }: ReturnType<typeof firewallServices>, captured: Routes['classes'], isHub: boolean) => {
      const classes = isHub ? withKept(captured, part.services, covering.list()) : captured;
      return { part: { ...part, classes }, digest: digest(classes) };
    },
  );
  const hub = memoLast(hubOf);
  const tproxyServices = servicesOf('tproxy', tproxyDigest);
  const tproxy = memoLast(({ part, digest }: ReturnType<typeof tproxyServices>, tables: Routes['routes']) => {
    const sources = [...new Set(part.exits.map(({ peer_id }) => peer_id))];
    return {
      part: { ...part, routes: tables },
      digest: jsonDigest([digest, sources.map((peer) => tables.get(peer)?.map(summaryOf))]),
    };
  });
  const current: { readonly [N in DesiredName]: () => { part: DesiredState[N]; digest: string } } = {
    interfaces: servicesOf('interfaces', jsonDigest),
    iptun: servicesOf('iptun', jsonDigest),
    firewall: () =>
      firewall(
        firewallServices(),
        atOnce(routes()).classes,
        hasThirdParty(projections.desired('tproxy'), projections.desired('firewall')),
      ),
    tproxy: () => tproxy(tproxyServices(), atOnce(routes()).routes),
  };

  return {
    catchUp: () => inSlices(routes()),
    part: (name) => current[name]().part,
    digest: (name) => current[name]().digest,
    hub() {
      const [{ part, digest }, { entries, exits }] = [current.firewall(), tproxyServices().part];
      return hub(part, entries, exits, digest);
    },
    coveringRoutes: () => covering.list(),
    onChanged(listener) {
      const allChanged = (): void => {
        for (const name of DESIRED_NAMES) listener(name);
      };
      projections.bus.on('changed', listener);
      const ends = [
        () => projections.bus.off('changed', listener),
        detours.onChanged(allChanged),
        networks.onChanged(() => listener('firewall')),
        deps.inner?.onChanged(() => listener('firewall')),
        guarded?.networks.onChanged(() => listener('firewall')),
        guarded?.defaults.onChanged(
          () => (guarded.networks.current().blocked.length > 0 || restrictsUplink()) && listener('firewall'),
        ),
        deps.queued?.onChanged(allChanged),
        isClone?.onChanged(allChanged),
      ];
      return () => {
        for (const end of ends) end?.();
      };
    },
  };
}
