/**
 * Conntrack forgets a quiet UDP flow after 30 or 120 s, and with it the way back to the client. A NAT should wait five minutes
 * (RFC 4787, REQ-5), so the flows of a tunnel get timeouts of their own. The host's other flows keep theirs.
 */
import type { NftRule } from '../../kernel/contract.ts';
import {
  compare,
  loadPayload,
  matchCtStatus,
  matchL4Protocol,
  portBytes,
} from '../../kernel/nft/expressions.ts';
import { setUdpTimeouts, type UdpTimeouts } from '../../kernel/nft/udp-timeouts.ts';

/** A resolver asks from a new port each time, and would use up the exit's ports. */
const DNS_PORT = 53;

/** For a packet that enters or leaves a tunnel. */
export const keepQuietFlow = (timeouts: UdpTimeouts): NftRule => ({
  comment: 'it may be quiet for minutes',
  expressions: [
    ...matchCtStatus({ confirmed: false }),
    ...matchL4Protocol(17),
    loadPayload('transport', 2, 2),
    compare('!=', portBytes(DNS_PORT)),
    setUdpTimeouts(timeouts),
  ],
});
