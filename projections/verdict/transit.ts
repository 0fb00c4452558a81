/** Finds the services of hubs that carry the traffic of a service on. Pure. */

import { calling, isPause, sorting, type Work } from '../../src/scheduling/slices.ts';
import type { PeerId } from '../../src/vocabulary/brand.ts';
import { type Bits, bitsOf } from '../../src/vocabulary/net/cidr.ts';
import { MOST_HUBS } from '../../src/vocabulary/net/hubs.ts';
import { destinationOf, isExcepted, isNarrowed } from '../../src/vocabulary/net/route-choice.ts';
import { declaredAt, termsOf } from '../desired/declared-networks.ts';
import { isDeliveredAtHub } from '../desired/hub-action.ts';
import { coverageOf, type LocalNetwork } from '../desired/local-networks.ts';
import { compareEqualPrefixes, matchesTraffic } from '../desired/precedence.ts';
import { namedExits } from '../desired/relevant.ts';
import { type Question, serviceFor } from '../lookup.ts';
import { matchesOf } from '../sites/matches.ts';
import type { RouteView, ServiceView, Views } from '../views.ts';

export interface Transit {
  readonly service_id: string;
  /** The exit of that service through which the traffic reaches the hub. Often the hub itself. */
  readonly exit_id: string;
  readonly hub_id: string;
  readonly onward_service_id: string;
  /** Of the onward service. */
  readonly on_failure: ServiceView['on_failure'];
  /** False: only a part of the service's traffic takes the onward service. */
  readonly is_whole: boolean;
}

export interface TransitQuestion {
  readonly services: readonly ServiceView[];
  /** Only this traffic; by default all that the routes of a service take. */
  readonly traffic?: Question | undefined;
  /** A hub keeps some traffic for its own networks, which only that hub knows. */
  readonly local: { readonly id: PeerId; readonly networks: readonly LocalNetwork[] };
}

/** Destinations, with the clients that may send there. */
interface Region {
  readonly cidr: string;
  readonly bits: Bits;
  readonly source: Bits | undefined;
}

interface Row extends Region {
  readonly route: RouteView;
  readonly service: ServiceView;
}

const overlap = (a: Bits | undefined, b: Bits | undefined): boolean =>
  a === undefined || b === undefined || a.startsWith(b) || b.startsWith(a);

/** The route takes all traffic of a region that lies within its destination. */
const takesAll = ({ route, source }: Row, region: Region): boolean =>
  !isNarrowed(route) && (source === undefined || region.source?.startsWith(source) === true);

function* rowsOf(views: Views, services: readonly ServiceView[]): Work<Row[]> {
  const rows: Row[] = [];
  for (const service of services)
    for (const route of matchesOf(views, service.id)) {
      if (isPause(rows.length)) yield;
      if (!matchesTraffic(route)) continue;
      const cidr = destinationOf(route);
      const source = route.source_cidr === null ? undefined : bitsOf(route.source_cidr);
      rows.push({ cidr, bits: bitsOf(cidr), source, route, service });
    }
  return rows;
}

/** The index of the first row that does not sort before these bits. */
function firstFrom(rows: readonly Row[], bits: Bits): number {
  let [low, high] = [0, rows.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((rows[middle] as Row).bits < bits) low = middle + 1;
    else high = middle;
  }
  return low;
}

interface Table {
  /** By destination, then by precedence. */
  readonly rows: readonly Row[];
  /** The lengths of `bits` that occur, the longest first. */
  readonly lengths: readonly number[];
}

function* tableOf(views: Views, services: readonly ServiceView[]): Work<Table> {
  const rows = yield* sorting(yield* rowsOf(views, services), (a, b) =>
    a.bits === b.bits
      ? (b.source?.length ?? 0) - (a.source?.length ?? 0) ||
        Number(isNarrowed(b.route)) - Number(isNarrowed(a.route)) ||
        compareEqualPrefixes(a.route, b.route)
      : a.bits < b.bits
        ? -1
        : 1,
  );
  return { rows, lengths: [...new Set(rows.map(({ bits }) => bits.length))].sort((a, b) => b - a) };
}

/** A route of a hub, with the part of a region that it takes. */
interface Taken extends Pick<Row, 'route' | 'service'> {
  readonly region: Region;
  readonly isWhole: boolean;
}

function takenOf({ rows, lengths }: Table, region: Region): readonly Taken[] {
  const taken: Taken[] = [];
  const fits = (row: Row): boolean =>
    overlap(row.source, region.source) && !isExcepted(row.route, region.cidr);
  for (let at = firstFrom(rows, `${region.bits}0`); rows[at]?.bits.startsWith(region.bits); at += 1) {
    const row = rows[at] as Row;
    if (fits(row)) taken.push({ ...row, region: { ...row, source: region.source }, isWhole: false });
  }
  for (const length of lengths.filter((one) => one <= region.bits.length)) {
    const wider = region.bits.slice(0, length);
    for (let at = firstFrom(rows, wider); rows[at]?.bits === wider; at += 1) {
      const row = rows[at] as Row;
      if (!fits(row)) continue;
      const isLast = takesAll(row, region);
      taken.push({
        ...row,
        region,
        isWhole: isLast && taken.every(({ service }) => service === row.service),
      });
      if (isLast) return taken;
    }
  }
  return taken;
}

export function* transitsOf(
  views: Views,
  { services, traffic, local }: TransitQuestion,
): Work<readonly Transit[]> {
  const byEntry = Map.groupBy(views.services.list(), ({ source_peer_id }) => source_peer_id);
  const coverage = coverageOf(local.networks);
  const declared = declaredAt(views.peers.list(), local.id, views.sites());
  const tables = new Map<string, Table>();
  /** Every branch sends the same regions to its hub. */
  const known = new Map<string, readonly Taken[]>();
  const found: Transit[] = [];

  function* takenAt(hub: PeerId, own: readonly ServiceView[], region: Region): Work<readonly Taken[]> {
    if (traffic !== undefined) {
      const match = yield* serviceFor(views, hub, traffic, hub === local.id ? local.networks : []);
      return match ? [{ ...match, region, isWhole: true }] : [];
    }
    const table = tables.get(hub) ?? (yield* tableOf(views, own));
    tables.set(hub, table);
    const key = `${hub} ${region.cidr} ${region.source}`;
    const taken = known.get(key) ?? takenOf(table, region);
    known.set(key, taken);
    return taken;
  }

  /** Undefined if the hub delivers all of this traffic itself. */
  function carriedOn(taken: Taken, hub: PeerId, sender: PeerId): Taken | undefined {
    const { route, service, region } = taken;
    const parts = hub === local.id ? coverage(route, termsOf(service, declared)).parts : [];
    const home = parts.map(({ cidr }) => bitsOf(cidr));
    const { on_failure, target_peer_id } = service;
    const isKept = home.length > 0 && on_failure === 'direct';
    if (isDeliveredAtHub({ leadsBack: target_peer_id === sender, isKept, on_failure })) return undefined;
    if (home.some((bits) => region.bits.startsWith(bits))) return undefined;
    return home.some((bits) => overlap(bits, region.bits)) ? { ...taken, isWhole: false } : taken;
  }

  /** `path`: the entry, and the hubs that the traffic has passed. */
  function* follow(
    first: ServiceView,
    last: ServiceView,
    regionsOf: () => Work<readonly Region[]>,
    path: readonly PeerId[],
    isWhole: boolean,
  ): Work {
    if (path.length > MOST_HUBS) return;
    for (const hub of namedExits(last).filter((exit) => !path.includes(exit))) {
      const own = byEntry.get(hub) ?? [];
      if (own.every(({ target_peer_id }) => target_peer_id === last.source_peer_id)) continue;
      const regions = yield* regionsOf();
      const onward = new Map<ServiceView, { readonly regions: Region[]; wholes: number }>();
      for (const [index, region] of regions.entries()) {
        if (isPause(index)) yield;
        for (const taken of yield* takenAt(hub, own, region)) {
          const one = carriedOn(taken, hub, last.source_peer_id);
          if (one === undefined) continue;
          const share = onward.get(one.service) ?? { regions: [], wholes: 0 };
          onward.set(one.service, share);
          share.regions.push(one.region);
          share.wholes += Number(one.isWhole);
        }
      }
      for (const [service, share] of onward) {
        const is_whole = isWhole && share.wholes === regions.length;
        found.push({
          service_id: first.id,
          exit_id: path[1] ?? hub,
          hub_id: hub,
          onward_service_id: service.id,
          on_failure: service.on_failure,
          is_whole,
        });
        yield* follow(first, service, () => calling(() => share.regions), [...path, hub], is_whole);
      }
    }
  }

  for (const service of services) {
    const cidr = traffic?.destination;
    const regionsOf = () =>
      cidr ? calling(() => [{ cidr, bits: bitsOf(cidr), source: undefined }]) : rowsOf(views, [service]);
    yield* follow(service, service, regionsOf, [service.source_peer_id], true);
    yield;
  }
  return found;
}
