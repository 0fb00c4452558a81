/** Follows the host's inner networks (desired-state/inner-networks.ts), and remembers them across a boot. */

import { isIP } from 'node:net';
import { isDeepStrictEqual } from 'node:util';
import type { DefaultRoutes } from '../../projections/desired/contract.ts';
import { serversOf } from '../../projections/desired/guarded-routes.ts';
import { relevantServices } from '../../projections/desired/relevant.ts';
import { hiddenNetworks } from '../../projections/sites/mappings.ts';
import type { Views } from '../../projections/views.ts';
import {
  type Declared,
  defaultRoutes,
  innerNetworks,
  type KnownNetwork,
  type Routing,
  unknownNetworks,
  unroutedNetworks,
} from '../desired-state/inner-networks.ts';
import { lostLans, NO_LOST_LANS } from '../desired-state/lost-lans.ts';
import { observed } from '../desired-state/observed.ts';
import type { HostSnapshot } from '../host/snapshot.ts';
import type { Cidr, PeerId } from '../vocabulary/brand.ts';
import { splitAddress } from '../vocabulary/net/address.ts';
import { networkIndex } from '../vocabulary/net/network-index.ts';
import { uplinksOf } from '../vocabulary/net/uplinks.ts';

type Picture = Routing & { readonly snapshot?: Pick<HostSnapshot, 'links'> };

export interface InnerNetworkDeps {
  readonly memory: { get(): string | undefined; set(text: string): Promise<unknown> };
  readonly views: Views;
  readonly localPeer: PeerId;
  readonly logger: { warn(fields: object, text: string): void };
}

/** `delivered`: the destinations of the services with `reject` that end here, unless this host carries them on as a hub. */
function declaredFor(views: Views, local: PeerId): Declared & Record<'site' | 'delivered', readonly Cidr[]> {
  const self = views.peers.get(local);
  const { guarded, entries, refusing } = relevantServices(views, local);
  const carriedOn = guarded.length > 0 ? [...entries, ...refusing] : [];
  const onward = networkIndex(serversOf(views, carriedOn).map(({ cidr }) => cidr));
  const servers = serversOf(views, guarded).map(({ cidr }) => cidr);
  return {
    uplinks: uplinksOf(self ?? {}).map(({ device }) => device),
    peers: views.peers.list().flatMap(({ id, address }) => {
      const { host } = splitAddress(address);
      return id === local || isIP(host) === 0 ? [] : `${host.split('%')[0]}/${isIP(host) === 4 ? 32 : 128}`;
    }),
    networks: [
      ...((self?.client_networks ?? []) as readonly Cidr[]),
      ...hiddenNetworks(views.sites().get(self?.site_id)),
      ...servers.filter((cidr) => !onward.has(cidr)),
    ],
    isGateway: self?.site_id !== undefined,
    site: (self?.site_id === undefined ? [] : (self.client_networks ?? [])) as readonly Cidr[],
    delivered: servers.filter((cidr) => !onward.covers(cidr)),
  };
}

export function createInnerNetworks({ memory, views, localPeer, logger }: InnerNetworkDeps) {
  const networks = observed<readonly KnownNetwork[]>(JSON.parse(memory.get() ?? '[]'));
  const defaults = observed<DefaultRoutes>({ interfaces: [], routed: [] });
  const lost = observed(NO_LOST_LANS);
  let unknown: readonly Cidr[] = [];
  let unrouted: readonly Cidr[] = [];
  let last: { readonly routing: Picture; readonly declared: Declared } | undefined;
  let saving = Promise.resolve();

  const report = (error: unknown): void =>
    logger.warn({ err: error }, 'could not record the internal networks of this host');

  async function save(): Promise<void> {
    const text = JSON.stringify(networks.current());
    if (text !== (memory.get() ?? '[]')) await memory.set(text);
  }

  function derive(routing: Picture): void {
    const declared = declaredFor(views, localPeer);
    if (routing === last?.routing && isDeepStrictEqual(declared, last.declared)) return;
    const { hops } = routing;
    const found = innerNetworks(networks.current(), routing, declared);
    last = { routing, declared };
    unrouted = unroutedNetworks(declared.site, found, hops);
    unknown = unknownNetworks(declared.delivered, found, hops).filter((cidr) => !unrouted.includes(cidr));
    lost.set(lostLans(declared.site, unrouted, found, { hops, links: routing.snapshot?.links ?? [] }));
    networks.set(found);
    defaults.set(defaultRoutes(defaults.current(), found, hops, declared));
    saving = saving.then(save).catch(report);
  }

  return {
    networks,
    defaults,
    lostLans: lost,
    /** The destinations for which this exit has only a default route. */
    unknown: () => unknown,
    /** The networks of this site that the guard blocks, because they have no route. */
    unrouted: () => unrouted,
    /** By default it uses the last routes, so that the guard gets its uplinks in the same pass as a new service's rules. */
    follow(routing = last?.routing): void {
      try {
        if (routing) derive(routing);
      } catch (error) {
        report(error);
      }
    },
    saved: (): Promise<void> => saving,
  };
}
