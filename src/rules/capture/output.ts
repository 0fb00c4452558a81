import type { NftChain, NftRule } from '../../kernel/contract.ts';
import {
  goTo,
  loadCt,
  loadSocket,
  matchCtLabel,
  matchLocalDestination,
  matchLocalSource,
  matchMark,
  setCtLabel,
  setMark,
  storeCtMark,
  storeMeta,
} from '../../kernel/nft/expressions.ts';
import { hooked } from '../hooks.ts';
import {
  accept,
  carried,
  fromAgentSocket,
  hasSocket,
  isReply,
  markSent,
  matchAccepted,
  matchClaimed,
  matchCtKind,
  matchKind,
  matchSyn,
  newByFamily,
  notDelivered,
  onlySyn,
  onlyTcp,
  redirected,
  tunneled,
} from '../shared/packets.ts';
import { byFamily } from '../shared/select.ts';
import { isOurs } from '../shared/shortcuts.ts';
import { LABEL, MARK } from '../state.ts';
import { noteRepeatedSyn } from './late-answers.ts';
import { linkShortcut, sentShortcuts } from './shortcuts.ts';
import { ifSignedSyn, spillOwnRepeat, spillRules } from './spill.ts';

const hasOwnMark = matchMark(MARK.arrived, MARK.ownMask);

const dialsAsClient = [...matchSyn('=='), ...fromAgentSocket, ...matchLocalSource('!=')];
/**
 * A connection that speaks as the client to a server on this very host: both ends are here, so the answers must not leave for
 * the client. They do not come in anywhere either: nothing but conntrack knows them in output.
 */
const dialsThisHost = [...dialsAsClient, ...matchLocalDestination()];
/** The replies then need no lookup of their socket in prerouting. */
const noteOwnSyn: NftRule = {
  comment: 'the agent begins a connection',
  expressions: [...matchSyn('=='), ...hasOwnMark, ...matchLocalSource('=='), ...setCtLabel(LABEL.opened)],
};
const toEngineSocket = setMark(MARK.divert | MARK.sent);
const transparentDials: readonly NftRule[] = [
  {
    // The tunnel's table withholds an answer that misses the engine's socket (tunnel/way-back.ts).
    comment: 'a dial with the address of a client',
    expressions: [...dialsAsClient, ...setCtLabel(LABEL.opener)],
  },
  {
    comment: 'as a client to a server on this host',
    expressions: [...dialsThisHost, ...toEngineSocket, storeCtMark(), accept],
  },
];
const answersFromThisHost: readonly NftRule[] = Object.entries({
  mark: matchCtKind(MARK.divert | MARK.sent),
  label: [...matchCtLabel(LABEL.opener), ...isReply],
}).map(([by, noted]) => ({
  comment: `answers of servers on this host to such clients, by ${by}`,
  expressions: [...noted, ...toEngineSocket, accept],
}));

/** The start of output: connections of this host that are captured already. `more` follows the rule for the engine's replies. */
export const openInOutput = (transparentExit: boolean, more: readonly NftRule[] = []): readonly NftRule[] => [
  onlyTcp,
  {
    // The mark of another program could send them out of an uplink.
    comment: 'replies of the engine keep their mark',
    expressions: [
      ...hasSocket,
      ...matchAccepted(loadSocket('mark')),
      loadSocket('mark'),
      storeMeta('mark'),
      accept,
    ],
  },
  ...more,
  { comment: 'the tunnel carries it', expressions: [...tunneled, accept] },
  ...(transparentExit ? [...transparentDials, ...answersFromThisHost] : []),
  {
    comment: 'replies of the engine without a full socket',
    expressions: [...isReply, ...hasOwnMark, accept],
  },
  {
    comment: 'the same, with another mark',
    expressions: [...isReply, ...carried, ...setMark(MARK.own), accept],
  },
  {
    comment: 'captured connections go on',
    expressions: [...matchCtKind(MARK.service | MARK.sent), loadCt('mark'), storeMeta('mark'), accept],
  },
  {
    comment: 'the same, where another program writes connection marks',
    expressions: [...carried, ...setMark(MARK.service | MARK.sent), accept],
  },
  { comment: 'sockets of the agent', expressions: [...hasOwnMark, accept] },
  { comment: 'sockets of the agent, with another mark', expressions: [...fromAgentSocket, accept] },
];

export const outputChain = (
  ipv4Only: boolean,
  transparentExit: boolean,
  copies: readonly NftRule[],
): NftChain => ({
  ...hooked('capture', 'output'),
  rules: [
    linkShortcut,
    ...openInOutput(transparentExit, [...sentShortcuts, ...copies, noteOwnSyn, ...spillOwnRepeat]),
    onlySyn,
    ...notDelivered(ipv4Only),
    ...ifSignedSyn,
    redirected,
    ...newByFamily,
    ...spillRules,
    { comment: 'a repeated SYN', expressions: [...matchKind(MARK.service), ...noteRepeatedSyn] },
    { comment: 'carried', expressions: [...matchKind(MARK.service), ...setCtLabel(LABEL.carried)] },
    {
      comment: 'claimed by a route',
      expressions: [...matchKind(MARK.service), ...markSent, storeCtMark()],
    },
  ],
});

/**
 * The mark of another program may choose the uplink for the agent's own packets. If a route covers their destination, they then
 * get the agent's mark back, or the guard and the counts would take them for a service's. This chain does not route again.
 */
export const agentChains = (then: readonly NftRule[]): readonly NftChain[] => [
  {
    ...hooked('capture', 'agent'),
    rules: [
      { comment: 'with our mark', expressions: [...isOurs, accept] },
      { comment: 'with another mark', expressions: [...fromAgentSocket, goTo('covered')] },
      ...then,
    ],
  },
  {
    name: 'covered',
    rules: [...byFamily, { comment: 'under a route', expressions: [...matchClaimed, ...setMark(MARK.own)] }],
  },
];
