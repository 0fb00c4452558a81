/** The payload that a simulated engine has carried since it was last asked. */
import type { UsageRow } from '../../../src/engines/contract.ts';
import { hexOfAddress } from '../../../src/kernel/rt/cidr.ts';
import type { Packet } from '../../fake-kernel/packets.ts';

export interface Account {
  readonly serviceId: string;
  readonly peerId: string;
  readonly side: 'entry' | 'exit';
  readonly packet: Packet;
}

export function createUsage() {
  const counted = new Map<Account, number>();
  return {
    /** In each direction. */
    add: (account: Account, bytes: number) => void counted.set(account, (counted.get(account) ?? 0) + bytes),
    take(): UsageRow[] {
      const rows = [...counted].flatMap(([{ serviceId, peerId, side, packet }, bytes]): UsageRow[] => {
        const { source, destination, protocol, port } = packet;
        const row = [serviceId, peerId, side, bytes, bytes] as const;
        const flow = [
          hexOfAddress(source),
          hexOfAddress(destination),
          protocol === 'tcp' ? 6 : 17,
          port,
          2 * bytes,
        ];
        return [side === 'entry' ? [...row, null, `${flow.join(' ')},`] : [...row, null], [...row, source]];
      });
      counted.clear();
      return rows;
    },
  };
}
