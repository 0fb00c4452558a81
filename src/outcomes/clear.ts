/** Turns the kernel's counts of unencrypted packets into growth by service and outcome. Pure. */

import type { NftTally } from '../kernel/contract.ts';
import { readHost32 } from '../native/byte-order.ts';
import { COUNT_SHIFT, COUNTS } from '../rules/capture/clear-counts.ts';
import { readSample } from '../rules/shared/tally.ts';
import { MARK } from '../rules/state.ts';
import { type DesiredTunnels, marksOfServices, restingMarks } from '../rules/tunnel/desired.ts';
import type { Outcome } from '../vocabulary/deviation.ts';
import { type Growth, TCP } from './growth.ts';

/** During a bypass these packets go as the service's setting allows. */
const ALLOWED_BY_BYPASS: readonly Outcome[] = ['unencrypted', 'lingering'];

export function createClearReader() {
  let before = new Map<string, number>();

  return (tallies: readonly NftTally[], desired: DesiredTunnels): readonly Growth[] => {
    const known = before;
    before = new Map(tallies.map(({ key, data = '', packets }) => [key + data, packets]));
    if (tallies.length === 0) return [];
    const services = new Map(desired.firewall.services.map((one) => [one.mark & MARK.numberMask, one]));
    const [tunnels, resting] = [marksOfServices(desired), restingMarks(desired)];
    return tallies.flatMap(({ key, data = '', packets }) => {
      const bytes = Buffer.from(key, 'hex');
      const [word, protocol] = [readHost32(bytes, 0), bytes.readUInt8(4)];
      const [service, counted] = [services.get(word & MARK.numberMask), COUNTS[word >>> COUNT_SHIFT]];
      const last = known.get(key + data) ?? 0;
      // A new table counts from zero.
      const count = packets < last ? packets : packets - last;
      if (service === undefined || counted === undefined || count === 0) return [];
      const { service_id, on_failure } = service;
      // The guard has let these packets pass, so postrouting has counted them too.
      if (counted.chain === 'refused' && on_failure !== 'reject') return [];
      const isBypassed = protocol === TCP ? service.rests : resting.includes(tunnels.get(service_id) ?? 0);
      const outcome =
        isBypassed && ALLOWED_BY_BYPASS.includes(counted.outcome) ? 'bypassed' : counted.outcome;
      const isFromClient = counted.view === 'packet';
      return {
        service_id,
        side: 'entry',
        outcome,
        count,
        isFromClient,
        packet: { protocol, ...readSample(data) },
      };
    });
  };
}
