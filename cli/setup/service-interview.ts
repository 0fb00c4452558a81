/** The questions about a service. They are asked once this host is a member and knows the other peers. */
import { checkNetwork } from '../../events/cidr.ts';
import { coverageOf, type LocalNetwork } from '../../projections/desired/local-networks.ts';
import type { Peer, Service } from '../answers.ts';
import { printable } from '../terminal.ts';
import type { ServiceAnswer } from './answers.ts';
import { freeName } from './carry-out.ts';
import { cidrFault, type Fault, insideFault } from './checks.ts';
import { missing, refuseFlag, type World } from './interview.ts';

export interface Surroundings {
  readonly peers: readonly Peer[];
  readonly services: readonly Service[];
  /** The directly connected networks of a peer, by default of this one; none if it cannot be asked. */
  networksOf(peerId?: string): Promise<readonly LocalNetwork[]>;
}

async function askTarget({ input, asker }: World, others: readonly Peer[]): Promise<Peer> {
  const wanted =
    input.text('target-peer') ??
    (others.length === 1 ? others[0]?.id : undefined) ??
    (await asker?.choose({
      message: 'The service goes to',
      choices: others.map(({ id, name, state }) => ({
        name: state === 'unreachable' ? `${name}  (unreachable)` : name,
        value: id,
      })),
    })) ??
    missing('the peer the service goes to', '--target-peer PEER');
  return (
    others.find(({ id, name }) => id === wanted || name === wanted) ??
    refuseFlag(
      'target-peer',
      `there is no peer ${wanted}, only ${others.map(({ name }) => name).join(', ')}.`,
    )
  );
}

/** Offers the networks that the target reports of itself, except those that this host is connected to as well. */
async function askNetwork({ input, asker }: World, around: Surroundings, target: Peer): Promise<string> {
  const given = input.list('dest-cidr')?.join();
  if (given !== undefined || asker === undefined) return given ?? '';
  const [own, theirs] = await Promise.all([
    around.networksOf(),
    target.state === 'active' ? around.networksOf(target.id) : [],
  ]);
  const offered = new Map(
    theirs
      .filter(({ cidr }) => !own.some((one) => one.cidr === cidr))
      .map((one) => [one.cidr, one.interface]),
  );
  const message = `Network behind ${target.name}`;
  if (offered.size > 0) {
    const choices = [...offered].map(([cidr, device]) => ({
      name: printable(`${cidr}  on its ${device}`),
      value: cidr,
    }));
    const chosen = await asker.choose({
      message,
      choices: [...choices, { name: 'another network', value: 'other' }],
    });
    if (chosen !== 'other') return chosen;
  }
  const check = (text: string): Fault => {
    const covered = coverageOf(own)({ source_cidr: null, dest_cidr: text }, [target.id]);
    const same = covered.find(({ cidr }) => cidr === text);
    return same ? `${text} is this host's own network, on ${same.interface}.` : cidrFault(text);
  };
  return asker.text({ message: `${message}, such as 10.2.0.0/16:`, check });
}

async function askOnFailure({ input, asker }: World, target: Peer): Promise<'direct' | 'reject'> {
  const answer =
    input.text('on-failure') ??
    (await asker?.choose({
      message: `While ${target.name} is unreachable`,
      choices: [
        { name: 'send the traffic directly, NOT encrypted', value: 'direct' },
        { name: 'refuse the traffic', value: 'reject' },
      ],
    }));
  return answer === 'reject' ? answer : 'direct';
}

/** A service from this peer, or one more route of an existing service; null for neither. */
export async function askService(
  world: World,
  around: Surroundings,
  proposed: boolean,
): Promise<ServiceAnswer | null> {
  const { input, asker } = world;
  const flagged = input.list('dest-cidr') !== undefined;
  const self = around.peers.find(({ is_local }) => is_local);
  const others = around.peers.filter((peer) => peer !== self);
  const own = around.services.filter(({ source_peer_id }) => source_peer_id === self?.id);
  if (others.length === 0)
    return flagged ? refuseFlag('dest-cidr', 'a service needs another peer; use --join.') : null;
  const wanted =
    flagged ||
    (input.toggle('service') !== false &&
      (await asker?.confirm({
        message:
          own.length === 0
            ? 'Make a first service from this peer now?'
            : 'Accelerate another network from this peer?',
        help: 'A service carries the traffic for a network from this peer to another one, its exit, which delivers it.',
        fallback: proposed && own.length === 0,
      })));
  if (!wanted) return null;

  const target = await askTarget(world, others);
  const networks = (await askNetwork(world, around, target)).split(',').map((text) => {
    const network = checkNetwork(text);
    return 'cidr' in network ? network.cidr : refuseFlag('dest-cidr', `${network.fault}.`);
  });
  const destination = [...new Set(networks)].join();
  const where = { target: target.id, targetName: target.name, destination };
  let name = input.text('service-name') ?? `${self?.name ?? 'service'}-${target.name}`.slice(0, 63);
  const taken = around.services.map((service) => service.name);
  if (asker !== undefined && input.text('service-name') === undefined) {
    const existing = own.find(({ target_peer_id }) => target_peer_id === target.id);
    const reused =
      existing &&
      (await asker.confirm({ message: `Add it to the existing service ${existing.name}?`, fallback: true }));
    name = reused ? existing.name : freeName(name, taken);
  }
  const existing = around.services.find((service) => service.name === name);
  if (existing === undefined) return { name, ...where, onFailure: await askOnFailure(world, target) };
  if ((input.text('on-failure') ?? existing.on_failure) !== existing.on_failure)
    refuseFlag(
      'on-failure',
      `service ${name} exists with '${existing.on_failure}'; 'arctic services update' changes it.`,
    );
  return { name, ...where, existed: true };
}

/** An address behind the service to prove it with; null for none. */
export async function askProof({ input, asker }: World, service: ServiceAnswer): Promise<string | null> {
  const given = input.text('prove');
  if (given !== undefined) {
    const fault = insideFault(given, service.destination);
    return fault === undefined ? given : refuseFlag('prove', fault);
  }
  const answer = await asker?.text({
    message: 'Prove it with a connection to',
    help: `ADDRESS:PORT of a server in ${service.destination}. Leave it empty to skip the test.`,
    check: (text): Fault => (text === '' ? undefined : insideFault(text, service.destination)),
  });
  return answer || null;
}
