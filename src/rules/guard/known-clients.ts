/**
 * The guard's record of the clients whose address a server behind this exit has seen. Pure.
 *
 * Most servers see the exit's address, so their answers end here when conntrack forgets the flow. A program on the exit and the server
 * of a transparent service answer to the client itself. Unless the clients' networks are declared (declared-networks.ts), the
 * routes cannot tell those answers from the site's other traffic. So the guard keeps these clients in sets of its own.
 */

import type { IpFamily, NftChain, NftExpression, NftRule, NftSet, NftTable } from '../../kernel/contract.ts';
import {
  compare,
  goTo,
  hostWord,
  IPPROTO_TCP,
  jumpTo,
  loadCt,
  loadImmediate,
  loadMeta,
  loadPayload,
  loadSocket,
  lookupSet,
  matchCtLabel,
  matchCtState,
  matchCtStatus,
  matchFamily,
  matchL4Protocol,
  matchLocalSource,
  matchMark,
  notInSet,
  renewInSet,
  storeCtMark,
  verdict,
} from '../../kernel/nft/expressions.ts';
import { hooked } from '../hooks.ts';
import {
  accept,
  devicesSet,
  isOriginal,
  isReply,
  matchSyn,
  notAnError,
  sentByThisHost,
} from '../shared/packets.ts';
import { ADDRESSES, FAMILIES, ICMP, ifIcmpError, loadAddress } from '../shared/select.ts';
import { intoTunnel, notOutOfTunnel, otherThanTcp, outOfTunnel } from '../shared/shortcuts.ts';
import { LABEL, MARK, timedSet } from '../state.ts';
import type { Declared } from './declared-networks.ts';

/** By set: the key behind the client's address. The ports are those of UDP. */
const RECORDS = {
  clients: [],
  protocols: ['inet_proto'],
  server_ports: ['inet_service'],
  client_ports: ['inet_service'],
} as const;
type RecordName = keyof typeof RECORDS;
type Sender = 'client' | 'server';

const setName = (record: RecordName, family: IpFamily): string => `${record}_${family}`;
export const LASTING_CLIENT_SETS = FAMILIES.flatMap((family) =>
  (['clients', 'protocols', 'server_ports'] as const).map((record) => setName(record, family)),
);

/** The tunnels to the entries of services with `reject`. */
const ENTRIES = 'entries';
export const fromEntry = [...outOfTunnel, loadMeta('iifname'), lookupSet(ENTRIES)];
const udp = matchL4Protocol(17);
const notUdp = [loadMeta('l4proto'), compare('!=', '11')];
const tcp = matchL4Protocol(IPPROTO_TCP);
const back = verdict('return');

function loadKey(record: RecordName, family: IpFamily, sender: Sender): readonly NftExpression[] {
  const words = ADDRESSES[family].length / 4;
  const address = [...matchFamily(family), loadAddress(family, sender === 'client' ? 'source' : 'dest')];
  if (record === 'clients') return address;
  if (record === 'protocols') return [...address, loadMeta('l4proto', words)];
  return [...udp, ...address, loadPayload('transport', record === `${sender}_ports` ? 0 : 2, 2, words)];
}

const forEachSet = (
  records: readonly RecordName[],
  sender: Sender,
  act: (set: string, key: readonly NftExpression[]) => readonly NftExpression[],
): readonly NftRule[] =>
  records.flatMap((record) =>
    FAMILIES.map((family) => ({
      comment: `${record}, ${family}`,
      expressions: act(setName(record, family), loadKey(record, family, sender)),
    })),
  );

const NO_ROOM: NftRule = {
  comment: 'no room: the answer could not be held back',
  expressions: [verdict('drop')],
};

function noteChain(name: string, sender: Sender): NftChain {
  const rulesOf = (family: IpFamily): readonly NftRule[] => {
    const renew = (
      record: RecordName,
      when: readonly NftExpression[] = [],
      ...then: readonly NftExpression[]
    ) => ({
      comment: `${record}, ${family}`,
      expressions: [
        ...when,
        ...loadKey(record, family, sender),
        renewInSet(setName(record, family)),
        ...then,
      ],
    });
    // The shortcuts look only at `clients`, so no client passes without a key there.
    const client = renew('clients').expressions;
    return [
      // All the traffic of a site with `keep_source` passes here, and its ports would soon fill the sets.
      renew('protocols', [...matchCtLabel(LABEL.kept), ...client], back),
      renew('protocols', [...notUdp, ...client], back),
      renew('client_ports', client),
      renew('server_ports', client, back),
    ];
  };
  return { name, rules: [...FAMILIES.flatMap(rulesOf), NO_ROOM] };
}
/** While the sets are copied into a new table, a further key would be lost. */
export const ONLY_KNOWN_CLIENTS: NftChain = {
  name: 'note_client',
  rules: [
    ...forEachSet(['client_ports', 'protocols'], 'client', (set, key) => [...key, lookupSet(set), back]),
    { comment: 'the table is being replaced', expressions: [verdict('drop')] },
  ],
};

/** The size of a set. */
const MAX_CLIENTS = 65_535;

/** The shortcuts look only at `clients`. Agents up to 1.9 let a key there expire while they renewed the client's other keys. */
export function withAllClients(table: NftTable): NftTable {
  const sets = table.sets.map((set) => {
    const family = FAMILIES.find((one) => set.name === setName('clients', one));
    if (family === undefined) return set;
    const addresses = (['protocols', 'server_ports', 'client_ports', 'clients'] as const)
      .flatMap((record) => table.sets.find(({ name }) => name === setName(record, family))?.elements ?? [])
      .map(({ key }) => key.slice(0, 2 * ADDRESSES[family].length));
    return { ...set, elements: [...new Set(addresses)].slice(0, MAX_CLIENTS).map((key) => ({ key })) };
  });
  return { ...table, sets };
}

const note = jumpTo('note_client');

/** Prerouting. Nothing masquerades such a packet. */
export const noteUntracked: NftRule = {
  comment: 'a client without conntrack',
  expressions: [...matchCtState('invalid', 'untracked'), ...fromEntry, note],
};

/** Prerouting. A conntrack helper reads this flow, and may let the server begin another one to the client's own address. */
const noteHelped: NftRule = {
  comment: 'a client of a helper',
  expressions: [
    loadCt('helper'),
    compare('!=', '00'.repeat(16)),
    ...fromEntry,
    ...isOriginal,
    jumpTo('note_helped'),
  ],
};

/** For TCP that the agent sends from another's address. Only a dial has no service in its mark. */
export const noteDial: readonly NftRule[] = [
  {
    comment: 'a transparent dial',
    expressions: [...matchMark(MARK.own, MARK.dialMask), jumpTo('note_undeclared')],
  },
  {
    comment: 'dialed with the address of a client',
    expressions: [
      ...matchMark(MARK.own, MARK.dialMask),
      ...isOriginal,
      loadCt('mark'),
      compare('==', hostWord(0)),
      loadImmediate(hostWord(MARK.dialed)),
      storeCtMark(),
    ],
  },
];

/** For a packet that answers nothing, as far as conntrack knows. It is dropped if it may answer a known client. */
export const checkClients: NftRule = { comment: 'to a known client', expressions: [jumpTo('to_client')] };

/** `checkClients` drops no such packet. */
export const notToKnownClient = (family: IpFamily): readonly NftExpression[] => [
  loadAddress(family, 'dest'),
  notInSet(setName('clients', family)),
];

/** These packets cannot be answers. */
export const passOpeners: readonly NftRule[] = [
  { comment: 'a new connection', expressions: [...tcp, ...matchSyn('=='), back] },
  ...FAMILIES.map((family) => ({
    comment: `a ping, ${family}`,
    expressions: [
      ...matchL4Protocol(ICMP[family].protocol),
      loadPayload('transport', 0, 1),
      compare('==', ICMP[family].echoRequest),
      back,
    ],
  })),
];

const toClient = (declared: Declared): NftChain => ({
  name: 'to_client',
  rules: [
    ...declared.dropToClient('a helper expects it', matchCtStatus({ expected: true })),
    ...forEachSet(['clients'], 'server', (set, key) => [
      ...matchCtStatus({ expected: true }),
      ...key,
      lookupSet(set),
      verdict('drop'),
    ]),
    { comment: 'a direct connection', expressions: [...tcp, ...matchCtState('established'), back] },
    ...passOpeners,
    ...FAMILIES.flatMap((family) => ifIcmpError(family, [goTo('error_to_client')])),
    ...declared.dropAnswers,
    ...forEachSet(['server_ports', 'client_ports', 'protocols'], 'server', (set, key) => [
      ...key,
      lookupSet(set),
      ...key,
      renewInSet(set),
      goTo('held_back'),
    ]),
  ],
});

/** For input. */
export const noteOwnClients: readonly NftRule[] = [
  { comment: 'other protocols', expressions: [...fromEntry, ...isOriginal, ...notUdp, note] },
  {
    comment: 'UDP with a socket: a port scan fills no set',
    expressions: [...fromEntry, ...isOriginal, ...udp, loadSocket('transparent'), compare('<=', '01'), note],
  },
];

/** For postrouting. The client of a stream may be silent. */
export const noteOwnStream: NftRule = {
  comment: 'a stream from this host',
  expressions: [
    ...sentByThisHost,
    ...intoTunnel,
    loadMeta('oifname'),
    lookupSet(ENTRIES),
    ...otherThanTcp,
    ...isReply,
    ...notAnError,
    jumpTo('note_answer'),
  ],
};

/** `masqueraded`: the rules for a request that leaves with an address of this host. */
export const knownClientChains = (
  masqueraded: readonly NftRule[],
  declared: Declared,
): readonly NftChain[] => [
  {
    ...hooked('guard', 'behind_nat'),
    rules: [
      { comment: 'out of no tunnel', expressions: [...notOutOfTunnel, accept] },
      {
        comment: 'not masqueraded',
        expressions: [
          ...isOriginal,
          ...fromEntry,
          ...notAnError,
          ...matchLocalSource('!='),
          goTo('note_undeclared'),
        ],
      },
      { comment: 'a reply', expressions: [...isReply, accept] },
      ...masqueraded,
    ],
  },
  { name: 'helped', rules: [noteHelped] },
  {
    name: 'note_helped',
    rules: [...forEachSet(['clients'], 'client', (set, key) => [...key, renewInSet(set), back]), NO_ROOM],
  },
  noteChain('note_client', 'client'),
  noteChain('note_answer', 'server'),
  toClient(declared),
  ...declared.chains,
  {
    name: 'held_back',
    rules: [
      ...forEachSet(['clients'], 'server', (set, key) => [...key, renewInSet(set)]),
      { comment: 'it may answer that client', expressions: [verdict('drop')] },
    ],
  },
  {
    name: 'error_to_client',
    rules: [
      { comment: 'about a direct flow', expressions: [...matchCtState('related'), back] },
      ...declared.dropToClient('it may quote a declared client'),
      ...forEachSet(['clients'], 'server', (set, key) => [...key, lookupSet(set), verdict('drop')]),
    ],
  },
];

/** `tunnels`: the marks of the entries. */
export const knownClientSets = (tunnels: readonly number[]): readonly NftSet[] => [
  devicesSet(ENTRIES, tunnels),
  ...(Object.keys(RECORDS) as RecordName[]).flatMap((record) =>
    FAMILIES.map((family) => timedSet(record, family, [`${family}_addr`, ...RECORDS[record]])),
  ),
];
