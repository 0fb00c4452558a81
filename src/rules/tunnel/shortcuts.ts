/** The shortcuts of `table inet arctic_iptun`. Pure. */

import type { IpFamily, NftChain, NftExpression, NftRule } from '../../kernel/contract.ts';
import {
  goTo,
  jumpTo,
  loadCt,
  loadMeta,
  lookupSet,
  matchCtLabel,
  matchCtLabels,
  matchCtStatus,
  matchMark,
  storeMeta,
} from '../../kernel/nft/expressions.ts';
import {
  accept,
  carried,
  fromLinkOrDial,
  isEstablished,
  isOriginal,
  isReply,
  matchCtKind,
  matchCtMark,
  matchKind,
  notOurs,
  sentByThisHost,
  toLinkLocal,
  unmark,
} from '../shared/packets.ts';
import { byFamily } from '../shared/select.ts';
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
  shortcut,
  shortcutsFor,
  tcp,
  udp,
} from '../shared/shortcuts.ts';
import { LABEL, MARK } from '../state.ts';
import { markWayBack } from './border.ts';
import { probeRules, strikeOut, strikeOutRequest } from './drop-probes.ts';
import type { SiteFlows } from './site-flows.ts';
import { PAIRS } from './twins.ts';
import { expectDatagram, forgetQuestion, keepCopy, restoreCopy, trackDatagram } from './way-back.ts';

/** Of a flow that a route of this host has led into a tunnel. */
const entered = matchCtLabels([LABEL.carried], [LABEL.opener]);
const exited = matchCtLabel(LABEL.opener);
const notExited = matchCtLabel(LABEL.opener, false);

/** `granted`: the tests of which one shows that `keep_source` lets the packet pass. */
export const borderShortcuts = (granted: readonly (readonly NftExpression[])[]): readonly NftRule[] => [
  shortcut('a reply to this site', [
    ...isReply,
    ...notExited,
    ...carried,
    ...matchMark(0),
    ...markWayBack,
    accept,
  ]),
  ...granted.map((source) =>
    shortcut('a datagram of a known flow', [
      ...udp,
      ...isOriginal,
      ...isUnderWay,
      ...matchMark(0),
      ...source,
      ...markWayBack,
      goTo('permit'),
    ]),
  ),
];

interface Choices {
  readonly isEntry: boolean;
  readonly isExit: boolean;
  /** For a packet out of a tunnel, if this host has several. */
  readonly onward: readonly NftRule[];
  /** For a packet that arrives on the interface of a service. */
  readonly arrivals: readonly NftRule[];
  readonly sites: SiteFlows;
}

/** For prerouting. `decrypted` comes first there, and `fromSite` behind the rule for TCP. */
export function choiceShortcuts({ isEntry, isExit, onward, arrivals, sites }: Choices) {
  const delivered = [...isOurs, ...unmark, onward.length > 0 ? goTo('onward') : accept];
  const unmarked = [...fromSite, ...notOurs];
  const reply = (comment: string, when: readonly NftExpression[], chain: string) =>
    shortcut(comment, [
      ...isReply,
      ...isEstablished,
      ...exited,
      ...udp,
      ...matchCtStatus({ expected: false }),
      ...unmarked,
      ...restoreCopy,
      ...keepCopy,
      ...matchCtKind(MARK.tunnel),
      ...when,
      loadCt('mark'),
      storeMeta('mark'),
      goTo(chain),
    ]);
  const chains: readonly NftChain[] = [
    {
      name: 'decrypted',
      rules: [
        ...(isExit
          ? [
              shortcut('its flow knows this tunnel', [
                ...isOriginal,
                ...isUnderWay,
                ...exited,
                ...restoreCopy,
                loadCt('mark'),
                loadMeta('iifname', 1),
                lookupSet(PAIRS),
                ...keepCopy,
                ...sites.noteRequest,
                ...delivered,
              ]),
            ]
          : []),
        ...(isEntry
          ? [
              shortcut('a reply to this site', [
                ...isReply,
                ...isEstablished,
                ...entered,
                ...ctKindIsNot(MARK.tunnel),
                ...delivered,
              ]),
            ]
          : []),
      ],
    },
    { name: 'onward', rules: [...onward, { comment: 'decided', expressions: [accept] }] },
    {
      name: 'choose_again',
      rules: [toLinkLocal, ...arrivals, ...byFamily, ...probeRules(matchKind(MARK.tunnel))],
    },
    { name: 'reply_to_tunnel', rules: [...forgetQuestion, ...probeRules()] },
    {
      name: 'reply_to_site',
      rules: [
        { comment: 'its next hop', expressions: [jumpTo('late_reply')] },
        { comment: 'into the tunnel', expressions: [goTo('reply_to_tunnel')] },
      ],
    },
  ];
  return {
    chains,
    decrypted: shortcut('out of a tunnel', [...outOfTunnel, ...otherThanTcp, jumpTo('decrypted')]),
    fromSite: [
      ...(isEntry
        ? [
            shortcut('its flow has entered a tunnel', [
              ...isOriginal,
              ...isUnderWay,
              ...entered,
              ...matchCtMark(MARK.entered),
              ...matchCtStatus({ expected: false, dnat: false }),
              ...unmarked,
              goTo('choose_again'),
            ]),
          ]
        : []),
      ...(isExit ? [reply('a reply to a tunnel', sites.isRecent, 'reply_to_tunnel')] : []),
      ...(sites.noteRequest.length > 0 ? [reply('a reply to a silent client', [], 'reply_to_site')] : []),
    ],
  };
}

export const onlyForwarded: readonly NftExpression[] = [
  ...forwarded,
  ...matchCtLabel([LABEL.carried, LABEL.opener], false),
  ...notOutOfTunnel,
  ...notIntoTunnel,
];

interface Departures extends Pick<Choices, 'isEntry' | 'isExit'> {
  readonly families: readonly IpFamily[];
  readonly capturesTcp: boolean;
  readonly hasZones: boolean;
  /** At a hub: the rules for a packet from one tunnel into another. */
  readonly transit: readonly NftRule[] | undefined;
}

/** For postrouting. */
export function leavingShortcuts({ families, isEntry, isExit, capturesTcp, hasZones, transit }: Departures) {
  const requests = (comment: string, origin: 'site' | 'tunnel', way: readonly NftExpression[]) =>
    shortcutsFor(families, comment, (family) => [
      ...udp,
      ...way,
      ...isOriginal,
      ...isUnderWay,
      ...expectDatagram(family, origin, hasZones),
      goTo('request_left'),
    ]);
  const reply = (comment: string, way: readonly NftExpression[]) =>
    shortcut(comment, [
      ...udp,
      ...isReply,
      ...isEstablished,
      ...way,
      ...matchCtStatus({ dnat: false }),
      goTo('strike_out'),
    ]);
  return {
    chains: [
      { name: 'request_left', rules: [...strikeOutRequest, ...trackDatagram] },
      { name: 'strike_out', rules: strikeOut },
    ] satisfies NftChain[],
    rules: [
      shortcut('only forwarded', [...isEstablished, ...onlyForwarded, accept]),
      ...(transit ?? []).map(({ comment, expressions }) => shortcut(comment, expressions)),
      ...(isExit
        ? requests('a request out of a tunnel', 'tunnel', [
            ...outOfTunnel,
            ...notIntoTunnel,
            ...matchCtLabel(LABEL.onward, false),
          ])
        : []),
      ...(transit ? requests('a request through this hub', 'tunnel', [...outOfTunnel, ...intoTunnel]) : []),
      reply('a reply to a direct end', notExited),
      ...(isExit ? [reply('a reply into a tunnel', intoTunnel)] : []),
      ...(isEntry ? requests('a request into a tunnel', 'site', [...intoTunnel, ...notOutOfTunnel]) : []),
      // Only the replies of the relay are probed.
      capturesTcp
        ? shortcut('a link or a dial', [...fromLinkOrDial, ...tcp, ...isOriginal, accept])
        : shortcut('TCP of this host', [...sentByThisHost, ...tcp, ...notExited, accept]),
      ...(capturesTcp
        ? [
            shortcut('TCP of this host', [
              ...sentByThisHost,
              ...tcp,
              ...notExited,
              ...matchCtStatus({ snat: false, dnat: false }),
              goTo('strike_out'),
            ]),
          ]
        : []),
      shortcut('a datagram of this host', [
        ...sentByThisHost,
        ...isEstablished,
        ...otherThanTcp,
        ...isOriginal,
        ...notIntoTunnel,
        ...matchCtStatus({ snat: false }),
        goTo('strike_out'),
      ]),
    ],
  };
}
