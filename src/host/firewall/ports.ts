/** Finds ports of this host that are closed or open against the operator's intention. Pure. */
import type { KernelFacts, OwnPortFacts, PortRule } from '../../health/facts.ts';
import type { Link } from '../../kernel/contract.ts';
import { addressBits, equals } from '../../kernel/rule-walk/bits.ts';
import type { Host, Place } from '../../kernel/rule-walk/host.ts';
import { newPacket } from '../../kernel/rule-walk/packet.ts';
import { walk } from '../../kernel/rule-walk/walk.ts';
import { addressOf } from '../../reconcilers/network/addresses.ts';
import { walkHandshake } from './handshake.ts';
import { chainFacts, isFirewalld, ruleName } from './names.ts';
import { admitPeers } from './remedies.ts';
import {
  type CarriedRoute,
  endOf,
  networksOf,
  ownAddresses,
  type Port,
  sampleOf,
  walkFromTunnel,
} from './traffic.ts';

const INWARD = ['ingress', 'prerouting', 'input'] as const;

/** Gathers ports under the rule that concerns them. */
function createList() {
  const found = new Map<string, PortRule>();
  return {
    add(place: Place, { protocol, port }: Port, command?: string): void {
      const rule = ruleName(place);
      const ports = new Set(found.get(rule)?.ports).add(`${protocol.toUpperCase()} ${port}`);
      found.set(rule, { ...chainFacts(place), rule, ports: [...ports], ...(command && { command }) });
    },
    all: () => [...found.values()],
  };
}

/** The agent's ports that a peer certainly cannot reach. `from`: the peer's address, or a network that has it. */
export function closedInputs(
  host: Host,
  ports: readonly Port[],
  peers: readonly { readonly from: string; readonly arrival: Link }[],
): KernelFacts['closedInputs'] {
  const closed = createList();
  for (const { from, arrival } of peers) {
    const source = endOf(addressBits(from));
    const [first, ...others] = ownAddresses(host, source.address);
    for (const port of ports) {
      const kind = port.protocol === 'tcp' ? 'syn' : 'udp';
      const walkTo = ({ bits }: { readonly bits: string }) =>
        walk(host, INWARD, newPacket({ kind, source, destination: endOf(bits, port.port), arrival }));
      const { packet, refusals } = first ? walkTo(first) : {};
      const refusal = refusals?.at(-1);
      if (refusal && packet === undefined && others.every((one) => walkTo(one).packet === undefined))
        closed.add(refusal, port, admitPeers(host, refusal, arrival, ports));
    }
  }
  return closed.all();
}

/** Whether firewalld accepts any port of the address, from an interface where it refuses other destinations. */
function isOpenedByDestination(host: Host, address: string): boolean {
  const firewalld = { ...host, tables: host.tables.filter(isFirewalld) };
  const stranger = endOf(sampleOf('*'.repeat(address.length)));
  return ownAddresses(host, address).some(({ link }) => {
    const refuses = (to: string): boolean =>
      walk(
        firewalld,
        ['input'],
        newPacket({
          kind: 'syn',
          source: stranger,
          destination: endOf(to),
          arrival: link,
          tracking: 'tracked',
        }),
      ).refusals.length > 0;
    return !refuses(address) && refuses('?'.repeat(address.length));
  });
}

/** For the addresses of this host that a route covers. */
export function ownPorts(
  host: Host,
  routes: readonly CarriedRoute[],
  listening: readonly Port[],
): OwnPortFacts {
  const [undecided, tunnelled] = [createList(), createList()];
  const unguarded = new Set<string>();
  for (const route of routes) {
    const { from, to } = networksOf(route);
    for (const { bits, cidr } of ownAddresses(host, to).filter(({ bits }) => equals(bits, to))) {
      if (isOpenedByDestination(host, bits)) unguarded.add(addressOf(cidr));
      for (const port of route.side === 'exit' ? listening : []) {
        const known = { destination: endOf(bits, port.port), arrival: route.arrival ?? 'any' } as const;
        if (port.protocol === 'tcp') {
          const { packet, refusals } = walkHandshake(
            host,
            newPacket({ ...known, kind: 'syn', source: endOf(from) }),
          );
          for (const { doubt } of refusals) if (packet && doubt) undecided.add(doubt, port);
          continue;
        }
        const datagram = newPacket({ ...known, kind: 'udp', source: endOf(sampleOf(from)) });
        const direct = walk(host, INWARD, datagram);
        const refusal = direct.packet ? undefined : direct.refusals.at(-1);
        if (refusal && walkFromTunnel(host, INWARD, { ...datagram, wayBack: 'marked' }).packet)
          tunnelled.add(refusal, port);
      }
    }
  }
  return { undecided: undecided.all(), tunnelled: tunnelled.all(), unguarded: [...unguarded] };
}
