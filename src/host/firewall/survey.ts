/** Gathers everything that doctor and setup say about the host's firewall. */

import type { Facts, KernelFacts } from '../../health/facts.ts';
import { networkOf } from '../../kernel/rt/cidr.ts';
import { addressOf } from '../../reconcilers/network/addresses.ts';
import { TABLE } from '../../rules/capture/table.ts';
import { routeOfKey } from '../../rules/shared/select.ts';
import type { Direction } from '../../vocabulary/closed-gateway.ts';
import { isWithin } from '../../vocabulary/net/route-choice.ts';
import { isOwnLink } from '../snapshot.ts';
import { crossingsOf, type Lan } from './crossings.ts';
import { offloadingRules, skippedRules } from './forward-rules.ts';
import { readLans } from './lans.ts';
import { closedLans, findObstacles } from './obstacles.ts';
import { openingsOf } from './openings.ts';
import { closedInputs, ownPorts } from './ports.ts';
import { createFirewallReader, type FirewallDeps } from './reader.ts';
import type { CarriedRoute, Port } from './traffic.ts';
import { missedTranslations } from './translations.ts';

/** Each route is evaluated against every rule, so the number is limited. */
const MOST_ROUTES = 500;

export interface SurveyOptions {
  readonly ports: { readonly api: number; readonly carrier: number; readonly tunnel: number };
  /** Stands for the way to the peers while their addresses are unknown. */
  readonly parentInterface: string | undefined;
  /** IP addresses. */
  readonly peers?: readonly string[];
  readonly listening?: readonly Port[];
  /** The LAN interfaces that the operator has chosen for the remedies. */
  readonly chosenLans?: readonly string[] | undefined;
  /** Asked for only on a host with rules. Without it, only the agent's ports are checked. */
  readonly configuration?: () => Promise<Configuration>;
}

/** The facts about this peer that are not in its kernel. */
export interface Configuration {
  readonly name?: string | undefined;
  readonly appliesForwardRules?: boolean;
  /** This host dials its peers, and needs no open port. */
  readonly onlyDials?: boolean;
  /** Only for the gateway of a site. */
  readonly siteNetworks?: readonly string[] | undefined;
  /** `routes` has those that enter here, so they are not read from the kernel. */
  readonly hasEntryRoutes?: boolean;
  readonly routes: readonly (CarriedRoute & { readonly entryAddress?: string | undefined })[];
}

export interface Survey
  extends Required<
    Pick<Facts, 'bypassedRules' | 'closedLans' | 'offloadingRules' | 'missedTranslations' | 'ownPorts'>
  > {
  readonly kernel: Pick<KernelFacts, 'closedInputs' | 'obstacles'>;
  /** The obstacles leave no way for a client's TCP in these directions. */
  readonly closed: readonly Direction[];
  /** The remedies have a placeholder for these interfaces. */
  readonly undecidedLans: readonly string[];
  /** The remedies leave these interfaces closed. */
  readonly isolatedLans: readonly string[];
  /** Parts that were not checked. */
  readonly gaps: readonly string[];
}

/** Stands for the other sites on a host without routes. */
const FAR_NETWORK = '198.18.0.0/15';

/** A host without a LAN will be a hub if it has a site, and otherwise an exit. */
function futureRoutes(lans: readonly Lan[], isGateway: boolean): Configuration['routes'] {
  const near = lans.length > 0 ? lans.map(({ cidr }) => cidr) : [isGateway ? FAR_NETWORK : '0.0.0.0/0'];
  return [
    { side: 'entry', source_cidr: null, dest_cidr: FAR_NETWORK },
    ...near.map((dest_cidr) => ({ side: 'exit' as const, source_cidr: null, dest_cidr })),
  ];
}

export async function surveyFirewall(options: SurveyOptions, deps: FirewallDeps): Promise<Survey> {
  const { nft, rt } = deps.kernel;
  const firewall = createFirewallReader({ elements: true }, deps);
  const { tables, links, addresses } = await firewall((host) => host);
  const parent = links.find(({ name }) => name === options.parentInterface);

  /** That of the prefix's first address; undefined when the prefix also covers the network of another interface. */
  async function interfaceTo(cidr: string | null | undefined) {
    if (cidr == null) return undefined;
    const [first = '', length] = cidr.split('/');
    const way = await rt.routeTo(first);
    const split =
      length !== undefined &&
      addresses.some(
        (one) =>
          one.cidr.includes(':') === cidr.includes(':') &&
          one.linkIndex !== way?.oif &&
          networkOf(`${addressOf(one.cidr)}/${length}`) === cidr,
      );
    return split || way?.type === 'local' ? undefined : links.find(({ index }) => index === way?.oif);
  }

  async function capturedRoutes(): Promise<Configuration['routes']> {
    const { table } = await nft.readTable(TABLE.family, TABLE.name);
    return (table?.sets ?? [])
      .flatMap(({ name, elements }) =>
        elements.slice(0, MOST_ROUTES + 1).flatMap(({ key }) => routeOfKey(name, key) ?? []),
      )
      .map((route) => ({ ...route, side: 'entry' }));
  }

  const configuration = tables.length === 0 ? undefined : await options.configuration?.();
  const { name = 'PEER', appliesForwardRules: applies = false, siteNetworks } = configuration ?? {};
  const captured = configuration && !configuration.hasEntryRoutes ? await capturedRoutes() : [];
  const all = [...captured, ...(configuration?.routes ?? [])];
  const isOfSite = (cidr: string | null) => cidr !== null && siteNetworks?.some((own) => isWithin(cidr, own));
  const routes = await Promise.all(
    all.slice(0, MOST_ROUTES).map(async (route) => ({
      ...route,
      arrival:
        route.side === 'entry'
          ? await interfaceTo(route.source_cidr)
          : ((await interfaceTo(route.entryAddress)) ?? parent),
      // The default route must not make the uplink count as a LAN.
      departure: isOfSite(route.dest_cidr) ? undefined : await interfaceTo(route.dest_cidr),
    })),
  );
  const ways = options.peers?.length
    ? await Promise.all(options.peers.map(async (from) => ({ from, arrival: await interfaceTo(from) })))
    : [{ from: '0.0.0.0/0', arrival: parent }];
  const peers = ways.flatMap(({ from, arrival }) => (arrival ? [{ from, arrival }] : []));
  const toPeers = peers.map(({ arrival }) => arrival.name);
  const lans = configuration ? await readLans(rt, siteNetworks, toPeers) : [];
  // Without a site, a route takes the clients of every interface.
  const everywhere = links
    .filter((link) => !isOwnLink(link) && addresses.some(({ linkIndex }) => linkIndex === link.index))
    .flatMap((link) => ['0.0.0.0/0', '::/0'].map((cidr) => ({ link, cidr })));
  const expected =
    routes.length > 0 || !configuration ? routes : futureRoutes(lans, siteNetworks !== undefined);
  const crossings = crossingsOf(expected, lans, parent);
  const { api, carrier, tunnel } = options.ports;
  const ports: readonly Port[] = [
    { protocol: 'tcp', port: api },
    { protocol: 'tcp', port: carrier },
    { protocol: 'udp', port: carrier },
    { protocol: 'udp', port: tunnel },
  ];
  // The listener for captured connections is no server.
  const servers = (options.listening ?? []).filter(({ port }) => port !== (carrier ^ 1));
  // The tunnel has a socket on its port for each path.
  const listening = [...new Map(servers.map((one) => [`${one.protocol} ${one.port}`, one])).values()];
  return firewall((host) => {
    const openings = openingsOf(host, lans, crossings, options.chosenLans);
    const { obstacles, closed } = findObstacles(host, {
      name,
      applies,
      routes: expected,
      crossings,
      openings,
    });
    const skipping = [
      ...crossingsOf(routes, siteNetworks ? lans : everywhere, parent).filter(
        ({ route }) => route.side === 'entry',
      ),
      ...crossingsOf(routes, lans, parent).filter(({ route }) => route.side === 'exit'),
    ];
    return {
      kernel: { closedInputs: configuration?.onlyDials ? [] : closedInputs(host, ports, peers), obstacles },
      closed,
      undecidedLans: openings.undecided,
      isolatedLans: openings.closed,
      bypassedRules: applies ? [] : skippedRules(host, skipping),
      closedLans: applies && siteNetworks && obstacles.length === 0 ? closedLans(host, lans, crossings) : [],
      offloadingRules: offloadingRules(host),
      missedTranslations: missedTranslations(host, routes),
      ownPorts: ownPorts(host, routes, listening),
      gaps: all.length > MOST_ROUTES ? [`firewall: only the first ${MOST_ROUTES} routes were checked`] : [],
    };
  });
}
