/**
 * Finds the settings of this host that still have an unsafe default of 1.11, and judges whether the safe value could cut traffic.
 * The check before an upgrade and the upgraded agent ask the same question.
 */
import { lookup } from 'node:dns/promises';
import { isIPv6 } from 'node:net';
import { namedExits } from '../../projections/desired/relevant.ts';
import { isDefault, isPrivate } from '../../projections/desired/site-networks.ts';
import { matchesOf } from '../../projections/sites/matches.ts';
import type { PeerView, ServiceView, Views } from '../../projections/views.ts';
import type { Kernel, Route } from '../kernel/contract.ts';
import { isOwnRoute } from '../reconcilers/ownership.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import type { Clock } from '../vocabulary/clock.ts';
import { splitAddress } from '../vocabulary/net/address.ts';
import { networkIndex } from '../vocabulary/net/network-index.ts';
import { destinationOf } from '../vocabulary/net/route-choice.ts';
import type { OldDefault, OldDefaultsInput } from './contract.ts';
import { surveyFirewall } from './firewall/survey.ts';

interface Deps {
  readonly kernel: Pick<Kernel, 'nft' | 'rt' | 'otherFilters' | 'features' | 'sysctl'>;
  readonly clock: Pick<Clock, 'monotonic'>;
}

async function ipOf(peer: PeerView | undefined): Promise<string | undefined> {
  return peer && (await lookup(splitAddress(peer.address).host).catch(() => undefined))?.address;
}

/** A bypass to a private network reaches no server if it leaves by the router that leads to an exit on the internet. */
async function bypassRisk(
  views: Views,
  service: ServiceView,
  specific: readonly Route[],
  { kernel: { rt } }: Deps,
): Promise<string | undefined> {
  if (service.requires_interface) return 'its interface takes traffic for any destination';
  const networks = [...new Set(matchesOf(views, service.id).map(destinationOf))];
  if (networks.length === 0) return undefined;
  const open = networks.find((network) => !isPrivate(network));
  if (open !== undefined) return `${open} is public`;
  const { overlaps } = networkIndex(networks);
  const own = specific.find(({ destination }) => overlaps(destination));
  if (own !== undefined) return `this host has a route to ${own.destination}`;
  const exit = await ipOf(views.peers.get(service.target_peer_id));
  if (exit === undefined) return "its exit's address is unknown";
  const outward = await rt.routeTo(exit);
  if (outward?.gateway === undefined || isPrivate(`${exit}/${isIPv6(exit) ? 128 : 32}`))
    return `a private network leads to its exit at ${exit}, and may lead to its servers`;
  for (const network of networks) {
    const way = await rt.routeTo(network.slice(0, network.indexOf('/')));
    const isSameRouter = way?.gateway === outward.gateway || network.includes(':') !== isIPv6(exit);
    if (way !== undefined && !(way.oif === outward.oif && isSameRouter))
      return `this host reaches ${network} by another router than its exit`;
  }
  return undefined;
}

async function carriedRoutes(views: Views, self: PeerId) {
  const routes = [];
  for (const service of views.services.list()) {
    const side = service.source_peer_id === self ? ('entry' as const) : ('exit' as const);
    if (side === 'exit' && !namedExits(service).includes(self)) continue;
    const entryAddress = side === 'exit' ? await ipOf(views.peers.get(service.source_peer_id)) : undefined;
    const all = service.requires_interface ? [{ source_cidr: null, dest_cidr: '0.0.0.0/0' }] : [];
    for (const route of [...all, ...matchesOf(views, service.id)])
      routes.push({ ...route, side, entryAddress });
  }
  return routes;
}

/** Stands for the clients of a route without a source. Only a default route leads to this address of RFC 5737. */
const ANY_CLIENT = '192.0.2.1/32';

/** A forwarded SYN has its client's address, and `rp_filter` drops it on a host without a route to that address. */
async function filtersClients(sources: readonly string[], { kernel }: Deps): Promise<boolean> {
  if (((await kernel.sysctl.read('net.ipv4.conf.all.rp_filter')) ?? '0') === '0') return false;
  for (const source of new Set(sources))
    if (!source.includes(':') && (await kernel.rt.routeTo(source.replace(/\/.*/, ''))) === undefined)
      return true;
  return false;
}

async function applyRisk(input: OldDefaultsInput, self: PeerView, deps: Deps): Promise<string | undefined> {
  const routes = await carriedRoutes(input.views, self.id);
  if (routes.length === 0) return undefined;
  const { tun, ctLabels } = await deps.kernel.features();
  if (!tun || !ctLabels) return 'its kernel lacks TUN devices or conntrack labels';
  if ((await deps.kernel.sysctl.read('net.ipv4.ip_forward')) === '0') return 'forwarding is off';
  const clients = routes
    .filter(({ side, dest_cidr }) => side === 'exit' && !dest_cidr?.includes(':'))
    .map(({ source_cidr }) => source_cidr ?? ANY_CLIENT);
  if (await filtersClients(clients, deps))
    return 'rp_filter is on, and this host may have no route to the clients';
  const siteNetworks = self.site_id === undefined ? undefined : (self.client_networks ?? []);
  const surveyWith = (appliesForwardRules: boolean) =>
    surveyFirewall(
      { ...input, configuration: async () => ({ appliesForwardRules, siteNetworks, routes }) },
      deps,
    );
  const { bypassedRules, missedTranslations, gaps } = await surveyWith(false);
  const [chain] = [...bypassedRules, ...missedTranslations, ...(await surveyWith(true)).kernel.obstacles];
  return chain ? `the chain ${chain.chain} of table ${chain.table} may block or redirect it` : gaps[0];
}

/** A value that an event states was somebody's choice, and is left out. */
export async function findOldDefaults(input: OldDefaultsInput, deps: Deps): Promise<readonly OldDefault[]> {
  const { log, views } = input;
  const self = views.peers.get(log.origin);
  if (self === undefined) return [];
  const isStated = (entity: string, field: OldDefault['field']): boolean =>
    log
      .read({ entity, types: ['service.created', 'service.updated', 'peer.forward_rules_set'] })
      .some(({ data }) => field in data);
  const bypassing = views.services
    .list()
    .filter((one) => one.source_peer_id === self.id && one.on_failure === 'direct')
    .filter(({ id }) => !isStated(id, 'on_failure'));
  const specific = (bypassing.length > 0 ? await deps.kernel.rt.routes() : []).filter(
    (route) => route.type === 'unicast' && !isOwnRoute(route) && !isDefault(route.destination),
  );
  const found: OldDefault[] = [];
  for (const service of bypassing) {
    const isLocked = service.locked === true && self.role === 'limited';
    const risk = isLocked ? 'it is locked' : await bypassRisk(views, service, specific, deps);
    found.push({ field: 'on_failure', id: service.id, name: service.name, risk });
  }
  if (self.forward_rules !== 'apply' && !isStated(self.id, 'forward_rules'))
    found.push({
      field: 'forward_rules',
      id: self.id,
      name: self.name,
      risk: await applyRisk(input, self, deps),
    });
  return found;
}
