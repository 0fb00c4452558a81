/**
 * The SYN of a client under `--forward-rules apply`. Pure.
 *
 * It is routed to its service's tunnel, so the host's forward chain sees it as it sees a datagram. It waits in the relay's queue
 * behind that chain. The relay lets it go on into the tunnel, or drops it and sends a copy to its own listener over loopback.
 * The copy's priority has the mark for its socket.
 */

import type { NftChain, NftExpression, NftQueueKind, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  goTo,
  hostWord,
  jumpTo,
  loadMeta,
  lookupMap,
  matchCtStatus,
  matchMark,
  rejectWithReset,
  setCtLabel,
  storeMeta,
} from '../../kernel/nft/expressions.ts';
import { queueTo } from '../../kernel/nft/queue.ts';
import { hooked } from '../hooks.ts';
import {
  accept,
  ifSigned,
  isHandedOver,
  matchKind,
  matchLoopback,
  matchSyn,
  tunneled,
  unmark,
} from '../shared/packets.ts';
import { outOfTunnel } from '../shared/shortcuts.ts';
import { LABEL, MARK } from '../state.ts';
import { noteService } from './admission.ts';

const TUNNELS = 'tunnel_of_service';

const rule = (comment: string, ...expressions: readonly NftExpression[]): NftRule => ({
  comment,
  expressions,
});

/** For a client's SYN with the mark of its service. */
export const routeToTunnel: readonly NftRule[] = [
  rule('the relay has answered its first SYN', ...matchCtStatus({ answered: true }), goTo('apply')),
  rule('carried', ...setCtLabel(LABEL.carried), ...setCtLabel(LABEL.tunneled)),
  rule('towards its tunnel', loadMeta('mark'), lookupMap(TUNNELS), storeMeta('mark'), accept),
  rule('its service has none', ...unmark, accept),
];

/** For output. */
export const noteCopy: readonly NftRule[] = [
  rule(
    'a SYN for the relay, in labels',
    ...isHandedOver,
    ...setCtLabel(LABEL.opened),
    ...setCtLabel(LABEL.carried),
  ),
  rule('a SYN for the relay', ...isHandedOver, accept),
];

/** For input. */
export const acceptCopy = rule(
  'the relay has admitted it',
  ...matchLoopback('=='),
  ...isHandedOver,
  goTo('admitted'),
);

interface Forwarding {
  readonly services: readonly { readonly mark: number; readonly tunnel?: number }[];
  /** Without a queue, the tunnel carries every connection. */
  readonly queue: NftQueueKind | undefined;
  readonly listenPort: number;
  /** Turn the mark of a service into that of its socket. */
  readonly toSocketMark: readonly NftRule[];
  readonly stamp: readonly NftRule[];
  /** Accept the further SYNs that the tunnel carries. */
  readonly spilled: readonly NftRule[];
}

export function compileForwarded({ services, queue, listenPort, toSocketMark, stamp, spilled }: Forwarding): {
  readonly sets: readonly NftSet[];
  readonly chains: readonly NftChain[];
} {
  const elements = services.flatMap(({ mark, tunnel }) =>
    tunnel === undefined ? [] : { key: hostWord(mark), data: hostWord(tunnel) },
  );
  const waiting: readonly NftChain[] =
    queue === undefined
      ? []
      : [
          {
            ...hooked('capture', 'forwarded'),
            rules: [rule('a SYN', ...matchSyn('=='), goTo('forwarded_syn'))],
          },
          {
            name: 'forwarded_syn',
            rules: [
              rule('the destination refused', ...matchMark(MARK.refused), rejectWithReset()),
              rule('out of a tunnel', ...outOfTunnel, accept),
              rule('its first SYN has left this host', ...matchCtStatus({ confirmed: true }), accept),
              ...ifSigned(accept),
              ...spilled,
              rule('captured', ...matchKind(MARK.tunnel), goTo('offer')),
              rule('the same, with another mark', ...tunneled, goTo('offer')),
            ],
          },
          {
            name: 'offer',
            rules: [
              rule('its service', jumpTo('renumber')),
              ...toSocketMark,
              rule('wait for the relay', queueTo(queue, listenPort)),
            ],
          },
        ];
  return {
    sets: [{ name: TUNNELS, keyTypes: ['mark'], dataType: 'mark', elements }],
    chains: [
      ...waiting,
      {
        name: 'admitted',
        rules: [
          rule('the mark of its socket', loadMeta('priority'), storeMeta('mark')),
          noteService,
          ...stamp,
        ],
      },
    ],
  };
}
