/** Turns the bytes on each interface into those of each uplink. Pure. */

import type { PathReport } from '../../engines/contract.ts';
import { endsOfPath, type Uplink } from '../../vocabulary/net/uplinks.ts';
import type { Bytes, UplinkBytes } from '../contract.ts';
import { byPeer } from './wire-bytes.ts';

/** Gateways on one interface share its bytes in proportion to those of their paths. */
export function createUplinkShares() {
  let last = new Map<string, PathReport>();
  return (
    byDevice: ReadonlyMap<string, Bytes>,
    uplinks: readonly Uplink[],
    reports: readonly PathReport[],
  ): UplinkBytes[] => {
    const before = last;
    last = new Map(reports.map((one) => [`${one.peerId} ${one.number} ${one.transport}`, one]));
    const weights = [...last].map(([key, { number, sentBytes, receivedBytes }]) => ({
      peerId: uplinks[endsOfPath(number).own - 1]?.name ?? '',
      sent: Math.max(0, sentBytes - (before.get(key)?.sentBytes ?? 0)),
      received: Math.max(0, receivedBytes - (before.get(key)?.receivedBytes ?? 0)),
    }));
    const namesOn = (device: string) =>
      uplinks.filter((one) => one.device === device).map(({ name }) => name);
    return byPeer(byDevice, namesOn, weights).map(({ peerId: uplink, ...bytes }) => ({ uplink, ...bytes }));
  };
}
