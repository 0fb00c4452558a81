/**
 * The rules of a hub: a packet out of one tunnel that matches a route goes into that route's tunnel, with its client's address.
 * src/desired-state/hub.ts has the same rules for TCP. Pure.
 *
 * The conntrack mark names the tunnel that the flow came from. A packet without conntrack is not carried on here, because its answers
 * would not find the way back. Between two sites they do (site-flows.ts).
 */

import type { NftChain, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  hostWord,
  loadCt,
  loadMeta,
  lookupSet,
  matchCtLabel,
  matchCtLabels,
  matchCtStatus,
  setCtLabel,
  setMark,
  verdict,
} from '../../kernel/nft/expressions.ts';
import {
  accept,
  isOriginal,
  isReply,
  markSent,
  matchCtKind,
  matchKind,
  notAnError,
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
import { notIntoTunnel, outOfTunnel } from '../shared/shortcuts.ts';
import { LABEL, MARK } from '../state.ts';
import type { SiteFlows } from './site-flows.ts';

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
export const transitChain = ({ returnReply }: SiteFlows): NftChain => ({
  name: TRANSIT,
  rules: [
    ...returnReply('answers return to the first tunnel', [accept]),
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
    {
      comment: 'into another tunnel',
      expressions: [
        ...matchCtLabels([], [LABEL.onward, LABEL.kept]),
        ...matchKind(MARK.tunnel),
        ...notAnError,
        ...setCtLabel(LABEL.onward),
      ],
    },
    { comment: 'decided', expressions: [accept] },
  ],
});

/**
 * For postrouting at any exit, which may have been a hub. NAT is decided with the first packet of a flow. So a flow whose next tunnel
 * is gone waits until conntrack has forgotten it (passing-flows.ts). Otherwise its server would reply directly to its client.
 */
export const dropStranded: NftRule = {
  comment: 'it has lost its next tunnel, and would show its client',
  expressions: [
    ...matchCtLabel(LABEL.onward),
    ...outOfTunnel,
    ...notIntoTunnel,
    ...isOriginal,
    ...matchCtStatus({ snat: false }),
    verdict('drop'),
  ],
};

/** Ahead of a map: the destinations to which its routes take no traffic from a tunnel. */
export const keptRules = (one: Lookup, view: View): readonly NftRule[] =>
  [...(one.of.kept ?? []), ...(one.of.home ?? [])].map((cidr) => ({
    comment: `covers this site, ${describeClass(one)}`,
    expressions: [...cameByTunnel, ...matchDestination(cidr, view), ...peekClass(one, view), accept],
  }));
