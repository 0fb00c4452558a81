/** Another member's report is input. A member speaks only for its own end of its own services and ways. */

import { namedExits } from '../../../projections/desired/relevant.ts';
import { areBranches } from '../../../projections/sites/direct.ts';
import type { PeerView, Views } from '../../../projections/views.ts';
import type { HeldReport } from '../../gossip/contract.ts';
import type { PeerId, ServiceId } from '../../vocabulary/brand.ts';
import { exceededJsonLimit } from '../../vocabulary/json-limits.ts';
import { printable } from '../../vocabulary/text/printable.ts';
import { fitsSchema } from '../auth/answer-schema.ts';
import { HostReport } from '../schemas/state.ts';
import type { Report } from './own-report.ts';

/** A hub that has lost 2,000 sites. */
const MAX_VALUES = 1_000_000;
const parsed = new WeakMap<HeldReport['report'], Report | undefined>();

function parse(text: string, isLimited: boolean): Report | undefined {
  if (exceededJsonLimit(text, MAX_VALUES) !== undefined) return undefined;
  try {
    const value: unknown = JSON.parse(text, (_, one) => (typeof one === 'string' ? printable(one) : one));
    return fitsSchema(HostReport, value, isLimited) ? (value as Report) : undefined;
  } catch {
    return undefined;
  }
}

/** Undefined if the report cannot be read. */
export function readReport(views: Views, peer: PeerView, { report: held }: HeldReport): Report | undefined {
  const report = parsed.getOrInsertComputed(held, () => parse(held.text, peer.role !== undefined));
  if (report === undefined) return undefined;
  const serviceOf = (id: string | undefined) => views.services.get(id as ServiceId);
  return {
    ...report,
    ways: (report.ways ?? []).filter(
      ({ site_id, peer_id }) =>
        views.peers.get(peer_id as PeerId)?.site_id === site_id &&
        areBranches(views, peer.id, peer_id as PeerId),
    ),
    services: report.services.flatMap((row) => {
      const service = serviceOf(row.id);
      const side = service?.source_peer_id === peer.id ? 'entry' : 'exit';
      if (service === undefined || (side === 'exit' && !namedExits(service).includes(peer.id))) return [];
      const faults = row.faults.filter(({ counted, hub }) => !hub && (counted?.side ?? side) === side);
      return { ...row, faults };
    }),
    passed: report.passed.flatMap(({ fault, ...one }) => {
      const [service, onward] = [serviceOf(one.service_id), serviceOf(fault.hub?.service_id)];
      if (!service || !fault.hub || onward?.source_peer_id !== peer.id) return [];
      // A second hub is no exit of the service, and only a full member is believed about that.
      if (peer.role !== undefined && !namedExits(service).includes(peer.id)) return [];
      return { ...one, fault: { ...fault, hub: { ...fault.hub, name: peer.name, service: onward.name } } };
    }),
  };
}
