/** The shortcuts of the guard. Pure. */

import type { IpFamily, NftExpression, NftRule } from '../../kernel/contract.ts';
import {
  compare,
  goTo,
  hostWord,
  lacksCtLabel,
  loadCt,
  matchCtLabel,
  matchCtLabels,
  matchCtStatus,
  matchLocalDestination,
  matchMark,
  setCtLabel,
} from '../../kernel/nft/expressions.ts';
import {
  accept,
  fromAgent,
  isEstablished,
  isOriginal,
  isReply,
  matchCtKind,
  notAnError,
  notOurs,
} from '../shared/packets.ts';
import {
  ctKindIsNot,
  forwarded,
  fromSite,
  intoTunnel,
  isOurs,
  isUnderWay,
  notIntoTunnel,
  notOutOfTunnel,
  otherThanTcp,
  outOfTunnel,
  segment,
  shortcut,
  shortcutsFor,
  udp,
} from '../shared/shortcuts.ts';
import { ifUnrouted, matchUntouched, skipUnrouted } from '../shared/unrouted.ts';
import { LABEL, MARK } from '../state.ts';
import { renewCall } from './direct-answers.ts';
import { notDial } from './inner-networks.ts';
import { notToKnownClient } from './known-clients.ts';
import { notToOwnAddress, renewRepliedAddress } from './lost-addresses.ts';

/** No rule of carried-ends.ts or lost-addresses.ts forbids these. */
const TO_DIRECT_END = Object.entries({
  'a request': [
    ...isOriginal,
    ...matchCtLabels([], [LABEL.answerer, LABEL.own]),
    ...ctKindIsNot(MARK.service | MARK.sent),
  ],
  'a reply': [
    ...isReply,
    ...matchCtLabels([], [LABEL.opener, LABEL.own]),
    ...ctKindIsNot(MARK.tunnel, MARK.divert | MARK.sent, MARK.dialed),
  ],
});

const markIsNot = (value: number, mask: number): readonly NftExpression[] => [
  ...matchMark(value, mask).slice(0, -1),
  compare('!=', hostWord(value)),
];

type ByFamily = (family: IpFamily) => readonly NftExpression[];

export interface ShortcutShape {
  /** Those that this host carries. */
  readonly families: readonly IpFamily[];
  /** The access rules see a peer's first packet again behind destination NAT. */
  readonly judgesFirstPackets: boolean;
  /** Those of the services that enter here. */
  readonly calling: readonly IpFamily[];
  /** Those of which this exit keeps a record of clients and own addresses. */
  readonly recorded: readonly IpFamily[];
  /** The packet is not one within an inner network. */
  readonly notWithinInner: ByFamily;
  /** The packet's source needs no second check behind destination NAT. */
  readonly notForwardedPort: readonly NftExpression[];
  /** No other exit may have decrypted the packet. */
  readonly notFromOtherExit: ByFamily;
  /** Judges a packet that leaves by no tunnel, and that `check` accepts. */
  readonly toInner: NftExpression;
}

export function guardShortcuts(shape: ShortcutShape) {
  const { families, calling, recorded, notWithinInner, notForwardedPort, notFromOtherExit, toInner } = shape;
  const isExit = recorded.length > 0;
  const ifRecorded =
    (test: ByFamily): ByFamily =>
    (family) =>
      recorded.includes(family) ? test(family) : [];
  const toStranger = ifRecorded(notToKnownClient);
  const claimedAtSite: ByFamily = (family) => [
    ...isOurs,
    ...fromSite,
    ...notWithinInner(family),
    ...ifRecorded(notToOwnAddress)(family),
  ];
  const directReply = [...isReply, ...isEstablished, ...matchCtLabel(LABEL.answerer, false)];
  const fromSiteShortcuts = (family: IpFamily): readonly NftRule[] => [
    ...shortcutsFor([family], 'a claimed request', () => [
      ...isOriginal,
      ...isUnderWay,
      ...matchCtLabel(LABEL.opener, false),
      ...ctKindIsNot(MARK.tunnel),
      ...claimedAtSite(family),
      accept,
    ]),
    ...Object.entries({
      'a claimed reply': [...matchCtStatus({ snat: false }), ...claimedAtSite(family)],
      'a claimed reply to a masqueraded client': [
        ...matchCtKind(MARK.tunnel),
        ...claimedAtSite(family),
        ...renewRepliedAddress(family),
      ],
      'a reply to a dial': [
        ...segment,
        ...notOurs,
        ...ctKindIsNot(MARK.tunnel),
        ...fromSite,
        ...matchLocalDestination(),
      ],
    }).flatMap(([comment, rest]) =>
      shortcutsFor(isExit ? [family] : [], comment, () => [...directReply, ...rest, accept]),
    ),
  ];

  return {
    prerouting: [
      shortcut('no engine has touched this flow', [
        ...matchUntouched(),
        ...isEstablished,
        ...notOutOfTunnel,
        accept,
      ]),
      shortcut('a request out of a tunnel', [
        ...outOfTunnel,
        ...(shape.judgesFirstPackets ? matchCtStatus({ confirmed: true }) : []),
        ...isOriginal,
        ...notAnError,
        ...setCtLabel(LABEL.opener),
        isExit ? goTo('helped') : accept,
      ]),
      shortcut('a reply out of a tunnel', [
        ...outOfTunnel,
        ...isReply,
        ...notAnError,
        ...setCtLabel(LABEL.answerer),
        accept,
      ]),
      ...families.flatMap(fromSiteShortcuts),
      ...shortcutsFor(families, 'a stream that no engine has touched', (family) => [
        ...otherThanTcp,
        ...matchUntouched(),
        ...notOutOfTunnel,
        ...notForwardedPort,
        ...notFromOtherExit(family),
        ...ifRecorded(notToOwnAddress)(family),
        accept,
      ]),
    ],
    input: isExit ? [shortcut('a direct flow', [...fromSite, ...isEstablished, accept])] : [],
    unclaimed: (family: IpFamily) => skipUnrouted(isUnderWay, toStranger, [family]),
    // Postrouting decides. Only the errors for a flow between two tunnels need the check in forward.
    delivered: ifUnrouted(families, 'out of a tunnel, on no route', () => [
      ...outOfTunnel,
      ...notAnError,
      ...lacksCtLabel(LABEL.opener, LABEL.answerer),
      ...notOurs,
      accept,
    ]),
    sent: shortcut('the relay replies to a client', [
      ...isReply,
      ...isEstablished,
      ...matchCtLabel(LABEL.answerer),
      ...markIsNot(MARK.own, MARK.dialMask),
      accept,
    ]),
    dial: shortcut('with the address of a client', [
      ...matchCtLabels([LABEL.dial, LABEL.opener], []),
      ...segment,
      ...isOriginal,
      ...isEstablished,
      loadCt('mark'),
      compare('!=', hostWord(0)),
      goTo('note_undeclared'),
    ]),
    postrouting: [
      skipUnrouted(isEstablished, (family) => [...toStranger(family), ...notWithinInner(family)]),
      ...shortcutsFor(calling, 'a datagram into a tunnel', (family) => [
        ...intoTunnel,
        ...udp,
        ...isOriginal,
        ...isUnderWay,
        ...renewCall(family),
        accept,
      ]),
      ...(isExit
        ? [
            shortcut('a reply into a tunnel', [
              ...intoTunnel,
              ...isReply,
              ...notAnError,
              ...forwarded,
              accept,
            ]),
          ]
        : []),
      ...families.flatMap((family) =>
        TO_DIRECT_END.map(([kind, toDirectEnd]) =>
          ifUnrouted([family], `${kind} to a direct end, on no route`, () => [
            ...toDirectEnd,
            ...isUnderWay,
            ...notIntoTunnel,
            ...markIsNot(MARK.service, MARK.kindMask),
            ...toStranger(family),
            toInner,
          ]),
        ),
      ),
      ...TO_DIRECT_END.map(([kind, toDirectEnd]) =>
        shortcut(`${kind} of the agent`, [
          ...fromAgent,
          ...notDial,
          ...toDirectEnd,
          ...notIntoTunnel,
          toInner,
        ]),
      ),
    ],
  };
}

export type GuardShortcuts = ReturnType<typeof guardShortcuts>;
