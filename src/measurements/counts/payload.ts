/** Sums the engines' rows by service and by client. Pure. */
import type { UsageRow } from '../../engines/contract.ts';
import type { Bytes, ClientBytes, Counted, ServiceBytes, ServiceFlows } from '../contract.ts';

export function addBytes<Row extends Bytes>(rows: Map<string, Row>, key: string, row: Row): void {
  const { sent = 0, received = 0 } = rows.get(key) ?? {};
  rows.set(key, { ...row, sent: sent + row.sent, received: received + row.received });
}

export function sumPayload(
  usage: Readonly<Record<ServiceBytes['protocol'], readonly UsageRow[]>>,
): Omit<Counted, 'lines'> {
  const services = new Map<string, ServiceBytes>();
  const clients = new Map<string, ClientBytes>();
  const flows: ServiceFlows[] = [];
  for (const protocol of ['tcp', 'other'] as const)
    for (const [serviceId, peerId, side, sent, received, address, text] of usage[protocol]) {
      if (text !== undefined) flows.push({ serviceId, text });
      if (sent + received === 0) continue;
      const row = { serviceId, side, sent, received };
      if (address === null)
        addBytes(services, `${serviceId} ${side} ${peerId} ${protocol}`, { ...row, peerId, protocol });
      else addBytes(clients, `${serviceId} ${side} ${address}`, { ...row, address });
    }
  return { services: [...services.values()], clients: [...clients.values()], flows };
}
