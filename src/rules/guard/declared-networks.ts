/**
 * The guard's rules for the clients that a service with `keep_source` declares. Their servers answer to the clients' own addresses,
 * through whichever exit they have a route to. That exit may never have seen the client, so these rules keep no state. Pure.
 */

import type { GuardedNetworks, GuardedServers } from '../../../projections/desired/contract.ts';
import type { IpFamily, NftChain, NftExpression, NftRule } from '../../kernel/contract.ts';
import {
  compare,
  goTo,
  IPPROTO_TCP,
  jumpTo,
  loadPayload,
  matchCtLabel,
  matchCtState,
  matchCtStatus,
  matchFamily,
  matchL4Protocol,
  matchLocalDestination,
  matchNoReversePath,
  outsideOfRange,
  portBytes,
  verdict,
} from '../../kernel/nft/expressions.ts';
import type { Cidr } from '../../vocabulary/brand.ts';
import { familyOf } from '../../vocabulary/net/cidr.ts';
import { choiceSuffix, isNarrowed, portRanges, protocolsOf } from '../../vocabulary/net/route-choice.ts';
import { networkSets } from '../shared/network-sets.ts';
import { isOriginal, matchSyn } from '../shared/packets.ts';
import { matchDestination } from '../shared/select.ts';
import { forwarded } from '../shared/shortcuts.ts';
import { LABEL } from '../state.ts';

/** A request, or an answer. */
type View = 'packet' | 'answer';
type Match = readonly NftExpression[];

/** Of exceptions, and of gaps between ports, because a rule has at most 128 expressions. Further ones are guarded too. */
const MAX_EXCEPTIONS = 16;
const drop = verdict('drop');
/** A segment in the middle of a connection that conntrack has never seen. */
const unknownSegment = [...matchL4Protocol(IPPROTO_TCP), ...matchSyn('!='), ...matchCtState('new')];

function matchPorts(ports: string | null | undefined, view: View): Match {
  const ranges = portRanges(ports).toSorted(([a], [b]) => a - b);
  const [first, last] = [ranges[0]?.[0], ranges.at(-1)?.[1]];
  if (first === undefined || last === undefined) return [];
  const gaps = ranges
    .slice(1, 1 + MAX_EXCEPTIONS)
    .map(([next], at) => [(ranges[at]?.[1] ?? 0) + 1, next - 1] as const)
    .filter(([from, to]) => from <= to);
  return [
    loadPayload('transport', view === 'packet' ? 2 : 0, 2),
    compare('>=', portBytes(first)),
    compare('<=', portBytes(last)),
    ...gaps.map(([from, to]) => outsideOfRange(portBytes(from), portBytes(to))),
  ];
}

/** One match for each protocol of a narrowed route. */
export function matchNarrowed(servers: GuardedServers, view: View): readonly Match[] {
  const { cidr, except_cidrs = [], ports } = servers;
  const addresses = [
    ...matchFamily(familyOf(cidr)),
    ...matchDestination(cidr, view),
    ...except_cidrs
      .filter((one) => familyOf(one) === familyOf(cidr))
      .slice(0, MAX_EXCEPTIONS)
      .flatMap((one) => matchDestination(one, view, '!=')),
  ];
  const protocols = protocolsOf(servers, familyOf(cidr));
  return protocols.length === 0
    ? [addresses]
    : protocols.map((one) => [...addresses, ...matchL4Protocol(one), ...matchPorts(ports, view)]);
}

const members = (networks: readonly Cidr[]) => networks.map((cidr) => ({ cidr }));

export function compileDeclared({
  clients = [],
  servers = [],
  has_other_exits,
}: Partial<GuardedNetworks> = {}) {
  const clientSets = networkSets('clients_in', members(clients));
  const serverSets = networkSets(
    'servers_in',
    servers.filter((one) => !isNarrowed(one)),
  );
  const ifServer = (view: View, then: Match): readonly NftRule[] => [
    ...serverSets.lookups(view === 'packet' ? 'dest' : 'source').map(({ name, match }) => ({
      comment: `the server is in ${name}`,
      expressions: [...match, ...then],
    })),
    ...servers.filter(isNarrowed).flatMap((one) =>
      matchNarrowed(one, view).map((match) => ({
        comment: `the server is in ${one.cidr}${choiceSuffix({ protocol: one.protocol })}`,
        expressions: [...match, ...then],
      })),
    ),
  ];
  const ifToClient = (comment: string, when: Match, then: NftExpression): readonly NftRule[] =>
    clientSets.lookups('dest').map(({ name, match }) => ({
      comment: `${comment}, ${name}`,
      expressions: [...when, ...match, then],
    }));

  /** The programs of this host need the list, because their other traffic to a client network must pass. */
  const needsNoNote = clientSets.lookups('source').flatMap((client) =>
    serverSets
      .lookups('dest')
      .filter(({ family }) => family === client.family)
      .map((server) => ({
        comment: `from ${client.name} to ${server.name}`,
        expressions: [
          ...client.match,
          ...server.match,
          ...matchCtStatus({ dnat: false }),
          ...matchLocalDestination('!='),
          verdict('return'),
        ],
      })),
  );
  const chains: readonly NftChain[] = [
    {
      name: 'note_undeclared',
      rules: [...needsNoNote, { comment: 'only the list guards it', expressions: [goTo('note_client')] }],
    },
    { name: 'to_declared', rules: ifServer('answer', [drop]) },
    { name: 'refuse_declared', rules: ifServer('answer', [goTo('rejection')]) },
    // Conntrack would take the reply for that of a direct connection.
    { name: 'from_other_exit', rules: ifServer('packet', [...matchNoReversePath(), drop]) },
  ];
  return {
    sets: [...clientSets.sets, ...serverSets.sets],
    chains,
    ifToServer: (then: NftExpression) => ifServer('packet', [then]),
    ifFromClient: clientSets.ifSource,
    /** Drops a packet for any declared client. */
    dropToClient: (comment: string, when: Match = []) => ifToClient(comment, when, drop),
    /** Drops a packet that a declared server has sent to a declared client. */
    dropAnswers: ifToClient('it may answer a declared client', forwarded, jumpTo('to_declared')),
    /**
     * For a packet that no engine has claimed. After a power cut or a pair's takeover this host lacks the connection, and `dropAnswers`
     * would let its sender retransmit for minutes.
     */
    resetUnknown: ifToClient(
      'an unknown connection with a declared client',
      [...forwarded, ...unknownSegment],
      jumpTo('refuse_declared'),
    ),
    /** For prerouting. Another exit may have decrypted a packet, whose reply would leave by the uplink. */
    checkArrival: (has_other_exits ? clientSets.lookups('source') : []).flatMap(({ name, match }) =>
      Object.entries({
        'a new flow': matchCtStatus({ confirmed: false }),
        'a flow that came out of a tunnel before': [...isOriginal, ...matchCtLabel(LABEL.opener)],
      }).map(([flow, when]) => ({
        comment: `${flow}, from ${name}`,
        expressions: [...when, ...match, jumpTo('from_other_exit')],
      })),
    ),
    /** Matches a packet that `checkArrival` leaves alone. */
    passesArrival: (family: IpFamily): Match => (has_other_exits ? clientSets.notSource(family) : []),
  };
}

export type Declared = ReturnType<typeof compileDeclared>;
