/** The short ways through `table inet arctic_iptun`. Pure. */
import type { IpFamily } from '../../kernel/contract.ts';
import { IPPROTO_TCP, matchCtLabels, matchCtStatus, matchL4Protocol } from '../../kernel/nft/expressions.ts';
import type { FastPath, FastPaths } from '../shared/fast-paths.ts';
import {
  established,
  fromSite,
  intoTunnel,
  notFromHere,
  notIntoTunnel,
  notOutOfTunnel,
  outOfTunnel,
  perFamily,
  udp,
  underWay,
} from '../shared/flow-kinds.ts';
import { isOriginal, isReply, matchCtMark, matchKind, notOurs, sentByThisHost } from '../shared/packets.ts';
import { matchUntouched, skipUnrouted } from '../shared/unrouted.ts';
import { LABEL, MARK } from '../state.ts';

const tcp: FastPath = { name: 'tcp', when: matchL4Protocol(IPPROTO_TCP) };
const unmarked = [...fromSite, ...notOurs, ...udp];
const decrypted = [...outOfTunnel, ...udp];
/** Of a flow that a route of this host has led into a tunnel, and of one that came out of a tunnel. */
const entered = [...matchCtLabels([LABEL.carried], [LABEL.opener]), ...matchCtMark(MARK.entered)];
const exited = matchCtLabels([LABEL.opener], []);
const notExited = matchCtLabels([], [LABEL.opener]);
const notExpected = matchCtStatus({ expected: false });
const direct: FastPath = { name: 'direct', when: [...udp, ...notOutOfTunnel] };
const isDecrypted = { implies: notFromHere };

export const tunnelPaths = (families: readonly IpFamily[], isExit: boolean): FastPaths => ({
  received: [
    ...perFamily(['ipv4'], direct),
    tcp,
    ...perFamily(['ipv6'], direct),
    ...perFamily(families, { name: 'decrypted', when: decrypted }),
  ],
  border: [
    { name: 'direct', when: notOutOfTunnel },
    established('answer', [...isReply, ...notExited, ...outOfTunnel]),
    ...perFamily(
      families,
      underWay('request', [...isOriginal, ...decrypted], { follows: ['check_source', 'keep_source'] }),
    ),
  ],
  prerouting: [
    // An exit must see the replies of a flow whose opener conntrack has guessed (`followReplies`).
    skipUnrouted({ labels: isExit ? [LABEL.opened] : [] }),
    ...perFamily(
      families,
      { ...tcp, follows: ['probe'] },
      underWay(
        'request_in',
        [...isOriginal, ...unmarked, ...entered, ...matchCtStatus({ expected: false, dnat: false })],
        { follows: ['claimed'] },
      ),
      established('answer_out', [...isReply, ...decrypted, ...entered], isDecrypted),
      ...(isExit
        ? [
            underWay('request_out', [...isOriginal, ...decrypted, ...exited], isDecrypted),
            established('answer_in', [...isReply, ...unmarked, ...exited, ...notExpected], {
              follows: ['replied', 'probe'],
            }),
            established('direct_answer', [...isReply, ...unmarked, ...matchUntouched(), ...notExpected], {
              follows: ['replied'],
            }),
          ]
        : []),
    ),
  ],
  output: [tcp, { name: 'agent', when: matchKind(MARK.own) }, skipUnrouted()],
  leaving: [
    {
      name: 'direct',
      when: [
        ...notFromHere,
        ...matchCtLabels([], [LABEL.carried, LABEL.opener]),
        ...notOutOfTunnel,
        ...notIntoTunnel,
      ],
    },
    ...perFamily(
      families,
      established('own_request', [...sentByThisHost, ...isOriginal], { implies: notOutOfTunnel }),
      established('own_answer', [...sentByThisHost, ...notExited], { implies: notOutOfTunnel }),
      { name: 'into_a_tunnel', when: [...intoTunnel, ...notOutOfTunnel, ...udp] },
      underWay('request_out', [...isOriginal, ...decrypted, ...notIntoTunnel], isDecrypted),
      established('answer_out', [...notExited, ...decrypted, ...notIntoTunnel], isDecrypted),
    ),
  ],
  left: [
    established('direct', [...notOutOfTunnel, ...notIntoTunnel]),
    established('answer', isReply),
    ...perFamily(
      families,
      underWay('request_in', [...notOutOfTunnel, ...intoTunnel, ...udp, ...isOriginal]),
      ...(isExit ? [underWay('request_out', [...decrypted, ...isOriginal])] : []),
    ),
  ],
});
