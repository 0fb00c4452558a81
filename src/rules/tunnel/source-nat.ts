/** The source address with which a new flow leaves this host. Pure. */

import type { NftChain, NftRule } from '../../kernel/contract.ts';
import {
  hostWord,
  loadMeta,
  maskRegister,
  masquerade,
  matchCtLabel,
  matchFamily,
  matchInputInterface,
  matchMark,
  matchOutputInterface,
  sourceNat,
  storeMeta,
} from '../../kernel/nft/expressions.ts';
import { hooked } from '../hooks.ts';
import { DEVICES } from '../shared/devices.ts';
import { isHandedOver, matchKind } from '../shared/packets.ts';
import { FAMILIES, loadAddress } from '../shared/select.ts';
import { LABEL, MARK } from '../state.ts';
import type { compileKeptSources } from './kept-sources.ts';

const clearNumber = [loadMeta('mark'), maskRegister(hostWord(~MARK.numberMask >>> 0)), storeMeta('mark')];

/**
 * Other programs choose NAT by single bits of the mark, and a number may have any of those: podman and CNI portmap masquerade for
 * 0x2000. Routing has had its turn, and input finds the service of a connection again.
 */
const hideNumber: NftRule = {
  comment: 'the NAT of other programs sees no number',
  expressions: [...matchMark(MARK.service, MARK.ours), ...clearNumber],
};

/** In its repeat mode, Suricata takes a packet with the mark's bit 0 for one that it has inspected already. */
export const beforeQueueChain: NftChain = {
  ...hooked('tunnel', 'before_queue'),
  rules: [
    { comment: 'a packet queue sees no number', expressions: [...matchKind(MARK.tunnel), ...clearNumber] },
  ],
};

/** The first to translate a connection is the only one. */
export const postroutingChain = (
  { beforeNat, beforeMasquerade }: ReturnType<typeof compileKeptSources>,
  handsOver: boolean,
): NftChain => ({
  ...hooked('tunnel', 'postrouting'),
  rules: [
    ...(handsOver ? FAMILIES : []).map((family) => ({
      comment: `the copy of a client's SYN, ${family}`,
      expressions: [
        ...isHandedOver,
        ...matchFamily(family),
        loadAddress(family, 'source'),
        sourceNat(family),
      ],
    })),
    ...beforeNat,
    // The peer lets in whom the routes name, and not this host, as which others (Docker, a gateway) send what leaves.
    ...(['ipv4', 'ipv6'] as const).map((family) => ({
      comment: `into a tunnel as who it is, ${family}`,
      expressions: [
        ...matchOutputInterface(DEVICES),
        ...matchFamily(family),
        loadAddress(family, 'source'),
        sourceNat(family),
      ],
    })),
    ...FAMILIES.map((family) => ({
      comment: `an answer, or a call whose next packets enter a tunnel, ${family}`,
      expressions: [
        ...matchCtLabel(LABEL.unseenAnswer),
        ...matchFamily(family),
        loadAddress(family, 'source'),
        sourceNat(family),
      ],
    })),
    hideNumber,
    ...beforeMasquerade,
    {
      comment: 'out of a tunnel and on as this host',
      expressions: [...matchInputInterface(DEVICES), masquerade()],
    },
  ],
});
