/** Gathers everything that doctor and setup say about the host's firewall. */
import type { BypassedRule, KernelFacts, OwnPortFacts } from '../../health/facts.ts';
import { networkOf } from '../../kernel/rt/cidr.ts';
import { addressOf } from '../../reconcilers/network/addresses.ts';
import { TABLE } from '../../rules/capture/table.ts';
import { routeOfKey } from '../../rules/shared/select.ts';
import { bypassedRules } from './forward-rules.ts';
import { obstacles } from './obstacles.ts';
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
  /** The routes that are not in this host's kernel. Asked for only on a host with rules. */
  readonly otherRoutes?: () => Promise<
    readonly (CarriedRoute & { readonly entryAddress?: string | undefined })[]
  >;
}

export interface Survey {
  readonly kernel: Pick<KernelFacts, 'closedInputs' | 'obstacles'>;
  readonly bypassedRules: readonly BypassedRule[];
  readonly missedTranslations: readonly BypassedRule[];
  readonly ownPorts: OwnPortFacts;
  /** Parts that were not checked. */
  readonly gaps: readonly string[];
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

  async function allRoutes(): ReturnType<NonNullable<SurveyOptions['otherRoutes']>> {
    const { table } = await nft.readTable(TABLE.family, TABLE.name);
    const captured = (table?.sets ?? []).flatMap(({ name, elements }) =>
      elements.slice(0, MOST_ROUTES + 1).flatMap(({ key }) => routeOfKey(name, key) ?? []),
    );
    return [
      ...captured.map((route) => ({ ...route, side: 'entry' as const })),
      ...((await options.otherRoutes?.()) ?? []),
    ];
  }

  const all = tables.length === 0 ? [] : await allRoutes();
  const routes = await Promise.all(
    all.slice(0, MOST_ROUTES).map(async (route) => ({
      ...route,
      arrival:
        route.side === 'entry'
          ? await interfaceTo(route.source_cidr)
          : ((await interfaceTo(route.entryAddress)) ?? parent),
      departure: await interfaceTo(route.dest_cidr),
    })),
  );
  const ways = options.peers?.length
    ? await Promise.all(options.peers.map(async (from) => ({ from, arrival: await interfaceTo(from) })))
    : [{ from: '0.0.0.0/0', arrival: parent }];
  const peers = ways.flatMap(({ from, arrival }) => (arrival ? [{ from, arrival }] : []));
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
  return firewall((host) => ({
    kernel: {
      closedInputs: closedInputs(host, ports, peers),
      obstacles: obstacles(host, routes),
    },
    bypassedRules: bypassedRules(host, routes),
    missedTranslations: missedTranslations(host, routes),
    ownPorts: ownPorts(host, routes, listening),
    gaps: all.length > MOST_ROUTES ? [`firewall: only the first ${MOST_ROUTES} routes were checked`] : [],
  }));
}
