/** The mean rates of the services and clients of an interval, largest first. Pure. */
import { rounded } from '../../../events/line-test.ts';
import type { ClientRates } from '../contract.ts';
import {
  addFigures,
  at,
  BYTES,
  bytesOf,
  type Cell,
  type Cells,
  figuresOf,
  type Interval,
  subjectOf,
  waysOf,
} from '../interval.ts';

export const mbpsOf = (bytes: number, ms: number): number => rounded((bytes * 8) / (Math.max(1, ms) * 1_000));

export function ratesOf({ subject, figures }: Cell, ms: number) {
  const { download, upload } = waysOf(subject.side);
  return {
    service_id: subject.serviceId,
    download_mbps: mbpsOf(at(figures, BYTES[download]), ms),
    upload_mbps: mbpsOf(at(figures, BYTES[upload]), ms),
  };
}

/** The cells of services or clients that have payload, each summed over its peers. */
export function largestOf(cells: Iterable<Cell>): Cell[] {
  const sums: Cells = new Map();
  for (const { subject, address, figures } of cells)
    if (subject.serviceId !== '' && bytesOf(figures) > 0)
      addFigures(figuresOf(sums, subjectOf('', subject.serviceId, subject.side), address), figures);
  return [...sums.values()].sort((a, b) => bytesOf(b.figures) - bytesOf(a.figures));
}

/** The largest clients, and then the sum of all others for each service that has named clients or enters here. */
export function clientRatesOf({ ms, cells, clients }: Interval, most: number): ClientRates {
  const named = largestOf(clients?.values() ?? []).slice(0, most);
  const others = largestOf(cells.values()).flatMap((service) => {
    const own = named.filter(({ subject }) => subject.key === service.subject.key);
    const figures = [BYTES.out, BYTES.in].map((place) =>
      Math.max(
        0,
        own.reduce((left, client) => left - at(client.figures, place), at(service.figures, place)),
      ),
    );
    return own.length > 0 || service.subject.side === 'entry' ? { ...service, figures } : [];
  });
  return [...named, ...largestOf(others)].map((cell) => ({
    address: cell.address || null,
    ...ratesOf(cell, ms),
  }));
}
