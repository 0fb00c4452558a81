/** The short ways through the guard. Pure. */

import type { IpFamily, NftExpression } from '../../kernel/contract.ts';
import {
  compare,
  goTo,
  hostWord,
  loadMeta,
  maskRegister,
  matchCtLabels,
} from '../../kernel/nft/expressions.ts';
import type { FastPaths, Shortcut } from '../shared/fast-paths.ts';
import {
  ctKindIsNot,
  established,
  fromSite,
  intoTunnel,
  isOurs,
  isUnderWay,
  notFromHere,
  notIntoTunnel,
  notOutOfTunnel,
  outOfTunnel,
  perFamily,
  segment,
  udp,
  underWay,
} from '../shared/flow-kinds.ts';
import { accept, fromAgent, isOriginal, isReply, notOurs } from '../shared/packets.ts';
import { matchUnrouted, skipUnrouted } from '../shared/unrouted.ts';
import { LABEL, MARK } from '../state.ts';
import { isDial } from './inner-networks.ts';
import { notToKnownClient, ONLY_KNOWN_CLIENTS } from './known-clients.ts';

/** No rule of carried-ends.ts forbids these. */
const toDirectOpener = [
  ...isReply,
  ...matchCtLabels([], [LABEL.opener]),
  ...ctKindIsNot(MARK.tunnel, MARK.divert | MARK.sent, MARK.dialed),
];
const toDirectAnswerer = [
  ...isOriginal,
  ...matchCtLabels([], [LABEL.answerer]),
  ...ctKindIsNot(MARK.service | MARK.sent),
];
const hasServiceNumber = [
  loadMeta('mark'),
  maskRegister(hostWord(MARK.dialMask)),
  compare('!=', hostWord(MARK.own)),
];

/** `families`: those of the services that enter here. `isExit` adds the rules of known-clients.ts, which have both. */
export function guardPaths(families: readonly IpFamily[], isExit: boolean): FastPaths {
  const unless = (family: IpFamily) => (isExit ? notToKnownClient(family) : []);
  const atExit = <T>(...all: readonly T[]) => (isExit ? all : []);
  const unrouted = skipUnrouted({ unless });

  /** Like `unrouted`, for a datagram that this host has decrypted. */
  const delivered =
    (then: NftExpression): Shortcut =>
    (steering) =>
      families.flatMap((family) => {
        const match = matchUnrouted(steering.routed, family);
        return Object.entries(
          match ? { 'a request': toDirectAnswerer, 'an answer': toDirectOpener } : {},
        ).map(([kind, toDirectEnd]) => ({
          comment: `${kind} out of a tunnel, and no route leads on, ${family}`,
          expressions: [
            ...outOfTunnel,
            ...toDirectEnd,
            ...notIntoTunnel,
            ...(match ?? []),
            ...udp,
            ...isUnderWay,
            ...notOurs,
            ...unless(family),
            then,
          ],
        }));
      });

  return {
    received: [
      { name: 'direct', when: [...notOutOfTunnel, ...ctKindIsNot(MARK.tunnel)] },
      underWay('request', [...outOfTunnel, ...isOriginal, ...matchCtLabels([LABEL.opener], [])]),
      established('answer', [...outOfTunnel, ...isReply, ...matchCtLabels([LABEL.answerer], [])]),
    ],
    prerouting: [
      skipUnrouted(),
      { name: 'decrypted', when: outOfTunnel },
      ...perFamily(
        families,
        underWay('request', [
          ...isOurs,
          ...fromSite,
          ...isOriginal,
          ...matchCtLabels([], [LABEL.opener, LABEL.dial]),
          ...ctKindIsNot(MARK.tunnel),
        ]),
        established('answer', [...isOurs, ...fromSite, ...isReply, ...matchCtLabels([], [LABEL.answerer])]),
      ),
    ],
    input: atExit(established('direct', fromSite)),
    forward: [unrouted, { name: 'into_a_tunnel', when: intoTunnel }, delivered(accept)],
    sent: atExit(
      established('answer', [...hasServiceNumber, ...isReply, ...matchCtLabels([LABEL.answerer], [])], {
        follows: ['from_engine'],
      }),
      ...perFamily(
        families,
        established('dial', [...isDial, ...segment, ...isOriginal, ...matchCtLabels([LABEL.dial], [])], {
          follows: ['from_engine'],
          keeps: [ONLY_KNOWN_CLIENTS.name],
        }),
      ),
    ),
    output: [{ name: 'claimed', when: isOurs }, unrouted],
    postrouting: [
      unrouted,
      established('request_of_the_agent', [...fromAgent, ...notIntoTunnel, ...toDirectAnswerer]),
      established('answer_of_the_agent', [...fromAgent, ...notIntoTunnel, ...toDirectOpener]),
      ...perFamily(families, underWay('into_a_tunnel', [...intoTunnel, ...udp], { follows: ['note_call'] })),
      delivered(goTo('inner')),
    ],
    behind_nat: [
      { name: 'direct', when: [...notOutOfTunnel, ...notIntoTunnel] },
      { name: 'into_a_tunnel', when: [...notOutOfTunnel, ...notFromHere] },
      { name: 'answer', when: [...isReply, ...notFromHere] },
      ...perFamily(families, underWay('request', [...outOfTunnel, ...udp], { implies: notFromHere })),
    ],
  };
}
