/**
 * The TCP connections that the tunnel carries in place of the relay. They have the label `tunneled`, and meet the rules of all
 * other protocols. Pure.
 *
 * With `--forward-rules apply`, the relay writes a trial SYN into a peer's device before it dials for that peer
 * (src/native/relay/ends/trials.h). The trial takes the way of a tunneled SYN, and ends in a queue before it would leave.
 */

import type {
  IpFamily,
  NftChain,
  NftExpression,
  NftQueueKind,
  NftRule,
  NftSet,
} from '../../kernel/contract.ts';
import {
  goTo,
  jumpTo,
  loadMeta,
  lookupMap,
  matchCtLabel,
  matchCtLabels,
  matchFamily,
  matchMark,
  setCtLabel,
  storeCtMark,
  verdict,
} from '../../kernel/nft/expressions.ts';
import { queueTo } from '../../kernel/nft/queue.ts';
import {
  accept,
  dropRestoredMark,
  isOriginal,
  isReply,
  isTrial,
  matchKind,
  matchSyn,
  matchSynAck,
  tunneled,
} from '../shared/packets.ts';
import { FAMILIES } from '../shared/select.ts';
import { forwarded, intoTunnel, isOurs, outOfTunnel, tcp } from '../shared/shortcuts.ts';
import { tally, tallyMap } from '../shared/tally.ts';
import { LABEL, LOCAL_DELIVERY, MARK } from '../state.ts';
import { TUNNELS } from './twins.ts';

export interface TrialQueue {
  readonly kind: NftQueueKind;
  readonly number: number;
}

const [back, drop] = [verdict('return'), verdict('drop')];
const rule = (comment: string, ...expressions: readonly NftExpression[]): NftRule => ({
  comment,
  expressions,
});

/** Counts the tunneled connections that this host's clients have opened, by device. */
export const tunneledMap = (family: IpFamily): NftSet => tallyMap('tunneled', family, ['ifname']);

/** Most of the relay's TCP. A packet without conntrack matches no test of a label, and needs `onlyTunneled`. */
export const ofRelay: readonly NftExpression[] = [...tcp, ...matchCtLabel(LABEL.tunneled, false)];

/** Accepts TCP unless the tunnel carries it. */
export const onlyTunneled = rule('TCP', ...tcp, jumpTo('only_tunneled'));

/** For a packet out of a tunnel, before the capture sees it. */
export const admitConnection = rule('TCP', ...tcp, jumpTo('connection'));

/** For postrouting. */
export const checkSyn = rule('a forwarded SYN', ...forwarded, ...matchSyn('=='), jumpTo('forwarded_syn'));

/** For prerouting. */
export const routeTrial = rule('a trial', ...isTrial, ...outOfTunnel, goTo('trial'));

interface Connections {
  readonly trials: TrialQueue | undefined;
  /** For a packet of the relay. */
  readonly probe: readonly NftRule[];
  /** At a hub: leads a packet out of one tunnel into the next. */
  readonly onward: readonly NftRule[];
}

export function compileConnections({ trials, probe, onward }: Connections): {
  readonly sets: readonly NftSet[];
  readonly chains: readonly NftChain[];
} {
  const chains = [
    {
      name: 'connection',
      rules: [
        ...(trials ? [rule('a trial', ...isTrial, back)] : []),
        rule('a peer has begun it', ...isOriginal, ...setCtLabel(LABEL.tunneled), back),
        rule('a reply', ...isReply, back),
        rule('its replies would not find the tunnel', drop),
      ],
    },
    {
      name: 'only_tunneled',
      rules: [
        rule('for the relay', ...matchMark(LOCAL_DELIVERY.fwmark, LOCAL_DELIVERY.fwmask), goTo('delivering')),
        rule('the capture has chosen its tunnel', ...matchSyn('=='), ...matchKind(MARK.tunnel), accept),
        ...FAMILIES.map((family) =>
          rule(
            `count a connection of this site, ${family}`,
            ...matchSynAck,
            ...outOfTunnel,
            ...matchCtLabels([LABEL.tunneled], [LABEL.opener]),
            ...matchFamily(family),
            loadMeta('iifname'),
            ...tally(tunneledMap(family).name, family, 4),
          ),
        ),
        rule('tunneled', ...tunneled, back),
        rule('direct', accept),
      ],
    },
    { name: 'delivering', rules: [rule('probe it', jumpTo('captured')), rule('decided', accept)] },
    { name: 'captured', rules: probe },
    {
      // It leaves no note in a set, which would outlast it.
      name: 'trial',
      rules: [
        dropRestoredMark,
        rule('its tunnel', loadMeta('iifname'), lookupMap(TUNNELS), storeCtMark()),
        ...onward,
      ],
    },
    {
      name: 'forwarded_syn',
      rules: [
        ...(trials
          ? [
              rule(
                'a trial has passed',
                ...isTrial,
                ...outOfTunnel,
                queueTo(trials.kind, trials.number, false),
              ),
            ]
          : []),
        rule('tunneled', ...tunneled, back),
        rule('its next packets would not find the tunnel', ...intoTunnel, ...isOurs, drop),
      ],
    },
  ];
  return { sets: FAMILIES.map(tunneledMap), chains };
}
