/** The questions about a service. They are asked once this host is a member and knows the other peers. */
import { checkNetwork } from '../../events/cidr.ts';
import { coverageOf, type LocalNetwork } from '../../projections/desired/local-networks.ts';
import type { Peer, Service } from '../answers.ts';
import { printable } from '../terminal.ts';
import type { Plan, ServiceAnswer } from './answers.ts';
import type { Asker } from './ask.ts';
import { cidrFault, type Fault, freeName, insideFault } from './checks.ts';
import { checkedFlag, missing, refuseFlag, type World } from './world.ts';

export interface Surroundings {
  readonly peers: readonly Peer[];
  readonly services: readonly Service[];
  /** The directly connected networks of a peer, by default of this one; none if it cannot be asked. */
  networksOf(peerId?: string): Promise<readonly LocalNetwork[]>;
}

const NONE = { name: 'none: this host makes no service now', value: 'none' };
const HELP =
  "A service carries this site's traffic for a network to another peer, its exit, which delivers it.";

const ownServices = ({ peers, services }: Surroundings): readonly Service[] =>
  services.filter(({ source_peer_id }) =>
    peers.some(({ id, is_local }) => is_local && id === source_peer_id),
  );

const destinationsOf = ({ routes }: Service): readonly string[] =>
  routes.flatMap(({ dest_cidr }) => dest_cidr ?? []);

async function askTarget({ input, asker }: World, others: readonly Peer[]): Promise<Peer | undefined> {
  const choices = others.map(({ id, name, state }) => ({
    name: printable(state === 'unreachable' ? `${name}  (unreachable)` : name),
    value: id,
  }));
  const given = input.text('target-peer') ?? (others.length === 1 ? others[0]?.id : undefined);
  const wanted =
    given ??
    (await asker?.choose({ message: 'The service goes to', help: HELP, choices: [...choices, NONE] })) ??
    missing('the peer the service goes to', '--target-peer PEER');
  const target = others.find(({ id }) => id === wanted) ?? others.find(({ name }) => name === given);
  if (target !== undefined || given === undefined) return target;
  return refuseFlag(
    'target-peer',
    `there is no peer ${wanted}, only ${others.map(({ name }) => name).join(', ')}.`,
  );
}

/** Offers the networks that are routed to the target, and those that it reports and this host lacks. Empty: no service. */
async function askNetwork(asker: Asker, around: Surroundings, target: Peer): Promise<string> {
  const [own, theirs] = await Promise.all([
    around.networksOf(),
    target.state === 'active' ? around.networksOf(target.id) : [],
  ]);
  const offered = new Map<string, string>();
  for (const service of ownServices(around).filter(({ target_peer_id }) => target_peer_id === target.id))
    for (const cidr of destinationsOf(service).slice(0, 5))
      offered.set(cidr, `check service ${service.name}`);
  for (const one of theirs)
    if (!offered.has(one.cidr) && !own.some(({ cidr }) => cidr === one.cidr))
      offered.set(one.cidr, `on its ${one.interface}`);
  const message = printable(`Network behind ${target.name}`);
  if (offered.size > 0) {
    const choices = [...offered].map(([cidr, where]) => ({
      name: printable(`${cidr}  ${where}`),
      value: cidr,
    }));
    const isOnlyExit =
      ownServices(around).length === 0 && around.services.some((one) => one.source_peer_id === target.id);
    const chosen = await asker.choose({
      message,
      help: HELP,
      choices: [...choices, { name: 'another network', value: 'other' }, NONE],
      fallback: isOnlyExit ? NONE.value : undefined,
    });
    if (chosen !== 'other') return chosen === NONE.value ? '' : chosen;
  }
  const check = (text: string): Fault => {
    if (text === '') return undefined;
    const covered = coverageOf(own)({ source_cidr: null, dest_cidr: text }, [target.id]);
    const same = covered.find(({ cidr }) => cidr === text);
    return same ? `${text} is this host's own network, on ${same.interface}.` : cidrFault(text);
  };
  return asker.text({ message: `${message}, such as 10.2.0.0/16 (empty: no service):`, check });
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

/** A service from this peer, or a route of an existing service; null for neither. */
export async function askService(
  world: World,
  around: Surroundings,
  { onFailure, transport }: Pick<Plan, 'onFailure' | 'transport'>,
): Promise<ServiceAnswer | null> {
  const { input, asker } = world;
  const given = input.list('dest-cidr')?.join();
  const self = around.peers.find(({ is_local }) => is_local);
  const others = around.peers.filter((peer) => peer !== self);
  if (others.length === 0)
    return given === undefined ? null : refuseFlag('dest-cidr', 'a service needs another peer; use --join.');
  if (given === undefined && (asker === undefined || input.toggle('service') === false))
    return serviceToProve(around, input.text('prove') ?? '');

  const target = await askTarget(world, others);
  if (target === undefined) return null;
  const typed = given ?? (asker && (await askNetwork(asker, around, target)));
  if (given === undefined && !typed) return null;
  const networks = (typed ?? '').split(',').map((text) => {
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
      there.find((one) => destinationsOf(one).includes(destination)) ??
      there.find(({ on_failure }) => on_failure === (onFailure ?? on_failure));
    name =
      reused?.name ??
      freeName(
        name,
        around.services.map((service) => service.name),
      );
  }
  const existing = around.services.find((service) => service.name === name);
  if (existing === undefined)
    return { name, ...where, onFailure: onFailure ?? 'direct', ...(transport && { transport }) };
  if ((onFailure ?? existing.on_failure) !== existing.on_failure)
    refuseFlag(
      'on-failure',
      `service ${name} exists with '${existing.on_failure}'; 'arctic services update' changes it.`,
    );
  if ((input.text('transport') ?? existing.transport_type) !== existing.transport_type)
    refuseFlag(
      'transport',
      `service ${name} exists with '${existing.transport_type}'; 'arctic services update' changes it.`,
    );
  return { name, ...where, existed: true };
}
