import { rounded } from '../../../events/line-test.ts';
import type { Paths } from '../../paths/contract.ts';
import { isoTime } from '../../vocabulary/time/hlc.ts';
import { lineOf } from './traffic.ts';

/** The fields of a peer that only uplinks bring. */
export function overUplinks(watch: Paths, peerId: string) {
  const uplink_states = watch.uplinksOf(peerId);
  const paths = watch.to(peerId).map((path) => ({
    uplink: path.uplink,
    peer_uplink: path.peer_uplink,
    standby: path.standby,
    state: path.state,
    reason: path.reason,
    ...(path.reason_code && { reason_code: path.reason_code }),
    since: isoTime(path.since),
    transports: path.transports,
    rtt_ms: path.rttMs && rounded(path.rttMs),
    ...(path.narrowedTo && { narrowed_to: path.narrowedTo }),
    ...(path.isOverLink && { tunnel_link: true }),
    sent_bytes: path.sentBytes,
    received_bytes: path.receivedBytes,
    ...(path.line && { line: lineOf(path.line) }),
  }));
  return { ...(uplink_states.length > 0 && { uplink_states }), ...(paths.length > 0 && { paths }) };
}
