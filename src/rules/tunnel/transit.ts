/**
 * The rules of a hub: a packet out of one tunnel that matches a route goes into that route's tunnel, with its client's address.
 * src/desired-state/hub.ts has the same rules for TCP. Pure.
 *
 * The conntrack mark names the tunnel that the flow came from. A packet without conntrack is not carried on, because its answers
 * would not find the way back.
 */

import type { NftChain, NftRule, NftSet } from '../../kernel/contract.ts';
import { hostWord, loadCt, loadMeta, lookupSet, setMark, storeMeta } from '../../kernel/nft/expressions.ts';
import {
  accept,
  isReply,
  markSent,
  matchCtKind,
  matchKind,
  onLinkOnly,
  redirected,
  sentByThisHost,
} from '../shared/packets.ts';
import {
  classify,
  describeClass,
  type Lookup,
  matchDestination,
  peekClass,
  type View,
} from '../shared/select.ts';
import { MARK } from '../state.ts';

export const TRANSIT = 'transit';
/** Each tunnel's mark twice. */
const SAME = 'same_tunnel';

const cameByTunnel = matchCtKind(MARK.tunnel);

export const transitSet = (tunnels: readonly number[]): NftSet => ({
  name: SAME,
  keyTypes: ['mark', 'mark'],
  elements: tunnels.map((mark) => ({ key: hostWord(mark).repeat(2) })),
});

/** For a packet out of a tunnel, and for this host's error about the answer to one. It accepts every packet. */
export const transitChain: NftChain = {
  name: TRANSIT,
  rules: [
    {
      comment: 'answers return to the first tunnel',
      expressions: [...isReply, ...cameByTunnel, loadCt('mark'), storeMeta('mark'), accept],
    },
    { comment: 'answers to this site', expressions: [...isReply, accept] },
    redirected,
    ...onLinkOnly,
    { ...classify, expressions: [...cameByTunnel, ...classify.expressions] },
    {
      // Two sites may have wide routes to each other.
      comment: 'the route leads back',
      expressions: [loadMeta('mark'), loadCt('mark', 1), lookupSet(SAME), ...setMark(0), accept],
    },
    {
      comment: 'sent by this host',
      expressions: [...sentByThisHost, ...matchKind(MARK.tunnel), ...markSent],
    },
    { comment: 'decided', expressions: [accept] },
  ],
};

/** Ahead of a map: the destinations to which its routes take no traffic from a tunnel. */
export const keptRules = (one: Lookup, view: View): readonly NftRule[] =>
  [...(one.of.kept ?? []), ...(one.of.home ?? [])].map((cidr) => ({
    comment: `covers this site, ${describeClass(one)}`,
    expressions: [...cameByTunnel, ...matchDestination(cidr, view), ...peekClass(one, view), accept],
  }));
