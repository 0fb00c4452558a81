/** The questions about a service. They are asked once this host is a member and knows the other peers. */

import type { LocalNetwork } from '../../projections/desired/local-networks.ts';
import { namedExits } from '../../projections/desired/relevant.ts';
import { checkNetwork } from '../../src/vocabulary/net/cidr.ts';
import { isWithin } from '../../src/vocabulary/net/route-choice.ts';
import { freeName } from '../../src/vocabulary/text/free-name.ts';
import { reachText } from '../../src/vocabulary/text/role-text.ts';
import type { Peer, Service } from '../answers.ts';
import { printable } from '../output/terminal.ts';
import type { Plan, ServiceAnswer } from './answers.ts';
import type { Asker } from './ask.ts';
import { cidrFault, type Fault, insideFault, networksIn } from './checks.ts';
import { offersOf, ownNetwork, type Sites } from './far-networks.ts';
import { checkedFlag, missing, refuseFlag, type World } from './world.ts';

export interface Surroundings {
  readonly peers: readonly Peer[];
  readonly services: readonly Service[];
  /** The peer that this host has just joined through. */
  readonly member?: string | undefined;
  /** The attached networks of a peer, by default of this one; none if it cannot be asked. */
  networksOf(peerId?: string): Promise<readonly LocalNetwork[]>;
}

const NONE = { name: 'none: do not create a service now', value: 'none' };
const HELP =
  "A service carries traffic from this site to a remote network. The remote site's peer is called the exit.";

/** More would not fit a line. */
const MOST_CHECKED = 2;

const selfOf = ({ peers }: Surroundings): Peer | undefined => peers.find(({ is_local }) => is_local);

const ownServices = ({ peers, services }: Surroundings): readonly Service[] =>
  services.filter(({ source_peer_id }) =>
    peers.some(({ id, is_local }) => is_local && id === source_peer_id),
  );

export const destinationsOf = ({ routes }: Service): readonly string[] =>
  routes.flatMap((route) => route.matches ?? [route]).flatMap(({ dest_cidr }) => dest_cidr ?? []);

/** A host that is only an exit needs no service of its own. */
const isOnlyExit = (around: Surroundings): boolean =>
  ownServices(around).length === 0 &&
  around.services.some((one) => namedExits(one).includes(selfOf(around)?.id ?? ''));

/** The exit of this host's services, else the most used exit, else the member that it has joined through. */
function likelyExit(around: Surroundings, others: readonly Peer[]): string | undefined {
  const count = (services: readonly Service[], { id }: Peer) =>
    services.filter(({ target_peer_id }) => target_peer_id === id).length;
  const [best] = others.toSorted(
    (a, b) =>
      Number(b.state === 'active') - Number(a.state === 'active') ||
      count(ownServices(around), b) - count(ownServices(around), a) ||
      count(around.services, b) - count(around.services, a) ||
      Number(b.id === around.member) - Number(a.id === around.member),
  );
  return isOnlyExit(around) ? NONE.value : best?.id;
}

async function askTarget(
  { input, asker }: World,
  around: Surroundings,
  others: readonly Peer[],
): Promise<Peer | undefined> {
  const choices = others.map(({ id, name, state }) => ({
    name: printable(state === 'unreachable' ? `${name}  (unreachable)` : name),
    value: id,
  }));
  const given = input.text('target-peer') ?? (others.length === 1 ? others[0]?.id : undefined);
  const wanted =
    given ??
    (await asker?.choose({
      flag: 'target-peer',
      message: 'Exit of the service',
      help: HELP,
      choices: [...choices, NONE],
      fallback: likelyExit(around, others),
    })) ??
    missing('the exit of the service', '--target-peer PEER');
  const named = others.filter(({ name }) => name === given);
  const target =
    others.find(({ id }) => id === wanted) ?? named.find(({ state }) => state === 'active') ?? named.at(-1);
  if (target !== undefined || given === undefined) return target;
  return refuseFlag(
    'target-peer',
    `there is no peer ${wanted}; available peers: ${others.map(({ name }) => name).join(', ')}.`,
  );
}

export async function sitesOf(around: Surroundings, target: string): Promise<Sites> {
  const isSilent = around.peers.some(({ id, state }) => id === target && state === 'unreachable');
  const [own, theirs] = await Promise.all([around.networksOf(), isSilent ? [] : around.networksOf(target)]);
  return { self: selfOf(around)?.id ?? '', own, theirs, routed: ownServices(around).flatMap(destinationsOf) };
}

/** Offers the networks that are routed to the target, and its own. Gives networks with commas between them; empty: no service. */
async function askNetwork(asker: Asker, around: Surroundings, target: Peer): Promise<string> {
  const sites = await sitesOf(around, target.id);
  const reach = selfOf(around)?.reach;
  const isReached = (cidr: string): boolean => reach?.some((network) => isWithin(cidr, network)) ?? true;
  const offers = [
    ...ownServices(around)
      .filter(({ target_peer_id }) => target_peer_id === target.id)
      .map((one) => ({
        cidrs: [...new Set(destinationsOf(one))].slice(0, MOST_CHECKED),
        where: `check service ${one.name}`,
        isLikely: true,
      }))
      .filter(({ cidrs }) => cidrs.length > 0),
    ...offersOf(sites)
      .map((offer) => ({ ...offer, cidrs: offer.cidrs.filter(isReached) }))
      .filter(({ cidrs }) => cidrs.length > 0),
  ];
  const message = printable(`Network behind ${target.name}`);
  if (offers.length > 0) {
    const choices = offers.map(({ cidrs, where }) => ({
      name: printable(`${cidrs.join(', ')}  ${where}`),
      value: cidrs.join(),
    }));
    const likely = offers.find(({ isLikely }) => isLikely)?.cidrs.join();
    const chosen = await asker.choose({
      flag: 'dest-cidr',
      message,
      help: HELP,
      choices: [...choices, { name: 'another network', value: 'other' }, NONE],
      fallback: isOnlyExit(around) ? NONE.value : (likely ?? 'other'),
    });
    if (chosen !== 'other') return chosen === NONE.value ? '' : chosen;
  }
  const beyondReach = (cidr: string): Fault =>
    isReached(cidr) ? undefined : `This host is a limited member that ${reachText(reach ?? [])}.`;
  const faultOf = (cidr: string): Fault => {
    const same = ownNetwork(sites, cidr, target.id);
    return same
      ? `${cidr} is this host's own network, on ${same.interface}.`
      : (cidrFault(cidr) ?? beyondReach(cidr));
  };
  const check = (text: string): Fault =>
    text === '' ? undefined : networksIn(text).map(faultOf).find(Boolean);
  return asker.text({
    flag: 'dest-cidr',
    message: `${message}, such as 10.2.0.0/16 (empty: no service):`,
    check,
  });
}

/** With `--prove` alone: the service of this host that covers the address. */
function serviceToProve(around: Surroundings, prove: string): ServiceAnswer | null {
  for (const service of ownServices(around)) {
    const destination = destinationsOf(service).find((cidr) => insideFault(prove, cidr) === undefined);
    const target = around.peers.find(({ id }) => id === service.target_peer_id);
    if (destination !== undefined && target !== undefined)
      return {
        name: service.name,
        target: target.id,
        targetName: target.name,
        destination,
        prove,
        existed: true,
      };
  }
  return null;
}

/** The service of a host that cannot be a site of its own. `gateways`: those of the hub. */
export function oneWayService(
  world: World,
  around: Surroundings,
  { site, onFailure = 'reject', transport = 'auto', keepSource }: Plan,
  gateways: readonly string[],
): ServiceAnswer {
  const given = world.input.text('target-peer');
  const exits = around.peers.filter(
    ({ id, name }) => gateways.includes(id) && [undefined, id, name].includes(given),
  );
  const target =
    exits.find(({ state }) => state === 'active') ??
    exits[0] ??
    refuseFlag('target-peer', `the exit must be a gateway of ${site?.name}.`);
  const named = world.input.text('service-name');
  const existing = ownServices(around).find(
    (one) => one.target_peer_id === target.id && one.name === (named ?? one.name),
  );
  const destination = site?.networks.join() ?? '';
  return {
    name:
      named ??
      existing?.name ??
      freeName(
        `${selfOf(around)?.name}-${target.name}`.slice(0, 63),
        around.services.map(({ name }) => name),
      ),
    target: target.id,
    targetName: target.name,
    destination,
    destSite: site?.name,
    prove: checkedFlag(world, 'prove', (text) => insideFault(text, destination)),
    ...(existing ? { existed: true } : { onFailure, transport, ...(keepSource && { keepSource }) }),
  };
}

/** A service from this peer, or a route of an existing service; null for neither. */
export async function askService(
  world: World,
  around: Surroundings,
  { onFailure, transport, keepSource }: Pick<Plan, 'onFailure' | 'transport' | 'keepSource'>,
): Promise<ServiceAnswer | null> {
  const { input, asker } = world;
  const given = input.list('dest-cidr')?.join();
  const self = selfOf(around);
  const others = around.peers.filter((peer) => peer !== self);
  if (others.length === 0)
    return given === undefined ? null : refuseFlag('dest-cidr', 'a service needs another peer; use --join.');
  if (given === undefined && (asker === undefined || input.toggle('service') === false))
    return serviceToProve(around, input.text('prove') ?? '');

  const target = await askTarget(world, around, others);
  if (target === undefined) return null;
  const typed = given ?? (asker && (await askNetwork(asker, around, target)));
  if (given === undefined && !typed) return null;
  const networks = networksIn(typed ?? '').map((text) => {
    const network = checkNetwork(text);
    return 'cidr' in network ? network.cidr : refuseFlag('dest-cidr', `${network.fault}.`);
  });
  const destination = [...new Set(networks)].join();
  const prove = checkedFlag(world, 'prove', (text) => insideFault(text, destination));
  const where = { target: target.id, targetName: target.name, destination, prove };

  let name = input.text('service-name') ?? `${self?.name ?? 'service'}-${target.name}`.slice(0, 63);
  if (asker !== undefined && input.text('service-name') === undefined) {
    const there = ownServices(around).filter(({ target_peer_id }) => target_peer_id === target.id);
    const reused =
      there.find((one) => networks.every((cidr) => destinationsOf(one).includes(cidr))) ??
      there.find(({ on_failure }) => on_failure === (onFailure ?? on_failure));
    name =
      reused?.name ??
      freeName(
        name,
        around.services.map((service) => service.name),
      );
  }
  const existing = around.services.find((service) => service.name === name);
  if (existing === undefined) {
    return {
      name,
      ...where,
      onFailure: onFailure ?? 'reject',
      ...(transport && { transport }),
      ...(keepSource && { keepSource }),
    };
  }
  if (keepSource && !existing.keep_source)
    refuseFlag(
      'keep-source',
      `service ${name} already exists without this setting. To change an existing service, use 'arctic services update'.`,
    );
  if ((onFailure ?? existing.on_failure) !== existing.on_failure)
    refuseFlag(
      'on-failure',
      `service ${name} already exists, with on_failure set to '${existing.on_failure}'. To change an existing service, use 'arctic services update'.`,
    );
  if ((input.text('transport') ?? existing.transport_type) !== existing.transport_type)
    refuseFlag(
      'transport',
      `service ${name} already exists, with the transport '${existing.transport_type}'. To change an existing service, use 'arctic services update'.`,
    );
  return { name, ...where, existed: true };
}
