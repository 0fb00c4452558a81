/** Turns the growth of all counters since the last reading into an interval, and names the limit of each service. Pure. */
import { rounded } from '../../events/line-test.ts';
import type { Line } from '../engines/line/contract.ts';
import type { TproxyStats } from '../engines/tproxy/contract.ts';
import { limitOf, lossOf, type Observed, pastLimitOf } from './bottleneck.ts';
import type { Counted, ServiceThroughput, Side } from './contract.ts';
import {
  at,
  BYTES,
  type Cells,
  count,
  countMean,
  entryOf,
  type Figures,
  figuresOf,
  type Interval,
  PATH,
  PEAK,
  SERVICE,
  STORED_LIMITS,
  subjectOf,
  subjectOfUplink,
  WAYS,
  type Way,
  waysOf,
} from './interval.ts';

/** This host's end of a service. */
export interface End {
  readonly side: Side;
  readonly peerId: string;
  readonly limitBits: number;
}

export type RelayStats = Pick<TproxyStats, 'services' | 'carriers' | 'kcp' | 'lines' | 'threads'>;

export interface Counters {
  readonly ms: number;
  readonly counted: Counted;
  readonly relay: RelayStats;
  /** The growth of one of the relay's counters. */
  readonly grown: (key: string, count: number) => number;
  /** The counters without an open connection that a reading has seen. */
  readonly quiet: WeakSet<object>;
  readonly endOf: (serviceId: string) => End | undefined;
  readonly keepsClients: boolean;
}

export interface Reading extends Interval {
  readonly throughput: ReadonlyMap<string, ServiceThroughput>;
}

type ByWay = Record<Way, number>;
type Load = Record<Way, { bits: number; flowBits: number }>;

/** The first and the last reading may be very short, and a burst in them is no rate. */
const LEAST_RATE_MS = 1_000;

const IDLE = { mbps: 0, limited_by: 'idle' } as const;

function countBytes(figures: Figures, sent: number, received: number, ms: number): void {
  count(figures, BYTES.out, sent);
  count(figures, BYTES.in, received);
  for (const way of WAYS)
    count(figures, PEAK[way], (at(figures, BYTES[way]) * 1_000) / Math.max(LEAST_RATE_MS, ms));
}

/** The queues of the two directions add to the base. */
function roundTripOf({ out, in: back }: Line): number | undefined {
  const fresh = [out, back].flatMap((one) => (one?.fresh ? one : []));
  return fresh[0] && fresh.reduce((sum, { queueMs }) => sum + queueMs, fresh[0].baseRttMs);
}

function readPath({ ms, relay, grown }: Counters, cells: Cells, peerId: string): void {
  const [tcp, kcp, line = {}] = [relay.carriers[peerId]?.path, relay.kcp[peerId], relay.lines[peerId]];
  const linkOf = (name: string, rttMs: number, sent: number, resent: number) => ({
    rttMs,
    sent: grown(`${peerId} ${name} sent`, sent),
    resent: grown(`${peerId} ${name} resent`, resent),
  });
  // Of TCP and KCP to one peer, the busier one counts.
  const [link] = [
    ...(tcp ? [linkOf('tcp', tcp.rttMs, tcp.bytesSent, tcp.bytesRetransmitted)] : []),
    ...(kcp
      ? [linkOf('kcp', kcp.state === 'up' ? kcp.roundTripMs : 0, kcp.sentBytes, kcp.repeatedBytes)]
      : []),
  ].sort((a, b) => b.sent - a.sent);
  const figures = figuresOf(cells, subjectOf(peerId));
  const seconds = Math.round(ms / 1_000);
  count(figures, PATH.linkBytes, link?.sent ?? 0);
  count(figures, PATH.resentBytes, link?.resent ?? 0);
  const roundTripMs = roundTripOf(line) ?? link?.rttMs;
  if (roundTripMs) countMean(figures, PATH.meanRoundTripUs, roundTripMs * 1_000, seconds);
  const losses = WAYS.flatMap((way) => lossOf(line[way]) ?? []);
  if (losses.length > 0) countMean(figures, PATH.meanLossPpm, Math.max(...losses) * 1e6, seconds);
  for (const way of WAYS) {
    const model = line[way];
    if (model?.full && model.limitFound)
      countMean(figures, PATH.meanKbits[way], model.rateBits / 1_000, seconds);
  }
}

function readLoads({ counted, grown }: Counters, cells: Cells): void {
  for (const { peerId, loads } of counted.tunnels ?? [])
    for (const way of loads ? WAYS : [])
      for (const name of ['sent', 'lost', 'repaired'] as const) {
        const more = grown(`${peerId} loads ${way} ${name}`, loads?.[way][name] ?? 0);
        count(figuresOf(cells, subjectOf(peerId)), PATH.loads[way][name], more);
      }
}

/** The payload of each side of a service, over all peers, and the peer that carried most of it. */
function readPayload({ ms, counted }: Counters, cells: Cells) {
  const sides = new Map<string, { tcp: ByWay; other: ByWay; peerId: string; most: number }>();
  for (const { serviceId, side, peerId, protocol, sent, received } of counted.services) {
    countBytes(figuresOf(cells, subjectOf(peerId, serviceId, side)), sent, received, ms);
    const sum = entryOf(sides, `${serviceId} ${side}`, () => ({
      tcp: { out: 0, in: 0 },
      other: { out: 0, in: 0 },
      peerId,
      most: 0,
    }));
    sum[protocol].out += sent;
    sum[protocol].in += received;
    if (sent + received > sum.most) Object.assign(sum, { peerId, most: sent + received });
  }
  return sides;
}

export function readCounters(counters: Counters): Reading {
  const { ms, counted, relay, grown, endOf } = counters;
  const cells: Cells = new Map();
  const payload = readPayload(counters, cells);
  for (const { peerId, sent, received } of counted.lines ?? [])
    countBytes(figuresOf(cells, subjectOf(peerId)), sent, received, ms);
  for (const { uplink, sent, received } of counted.uplinks ?? [])
    countBytes(figuresOf(cells, subjectOfUplink(uplink)), sent, received, ms);
  for (const peerId of new Set([relay.carriers, relay.kcp, relay.lines].flatMap(Object.keys)))
    readPath(counters, cells, peerId);
  readLoads(counters, cells);

  const rateMs = Math.max(LEAST_RATE_MS, ms);
  const bitsOf = (bytes = 0): number => (bytes * 8_000) / rateMs;
  const busy = Math.max(
    0,
    ...relay.threads.map(({ busyMs }, index) => grown(`thread ${index}`, busyMs) / rateMs),
  );
  const host = { busy, flowBits: 0 };
  const loads = new Map<string, Load>();
  const throughput = new Map<string, ServiceThroughput>();
  const services = [
    ...new Set([...Object.keys(relay.services), ...counted.services.map((one) => one.serviceId)]),
  ];
  const ends = services.flatMap((id) => {
    const end = endOf(id);
    if (end === undefined) return [];
    const { side } = end;
    const moved = payload.get(`${id} ${side}`);
    const peerId = moved?.peerId ?? end.peerId;
    const flows = relay.services[id]?.[side];
    // Most services of a hub are idle. The relay keeps the object of counters that have not changed.
    if (flows !== undefined && moved === undefined && counters.quiet.has(flows)) {
      throughput.set(id, { peer_id: peerId, download: IDLE, upload: IDLE });
      return [];
    }
    if (flows?.active === 0 && !flows.detail?.suspended) counters.quiet.add(flows);
    const { connections = 0, active = 0, refused = 0, failed = 0, detail } = flows ?? {};
    const opened = grown(`${id} ${side} new`, connections);
    const waitMs = grown(`${id} ${side} wait`, detail?.limiterWaitMs ?? 0);
    const figures = figuresOf(cells, subjectOf(peerId, id, side));
    count(figures, SERVICE.connections, opened);
    count(figures, SERVICE.failures, grown(`${id} ${side} failed`, refused + failed));
    count(figures, SERVICE.openMs, active * ms);
    count(figures, SERVICE.suspendedMs, (detail?.suspended ?? 0) * ms);
    count(figures, SERVICE.limitWaitMs, waitMs);
    const load = entryOf(loads, peerId, () => ({
      out: { bits: 0, flowBits: 0 },
      in: { bits: 0, flowBits: 0 },
    }));
    for (const way of WAYS) {
      // Connections that ended within the interval have moved bytes too. The other protocols count as one connection.
      const flowBits = bitsOf(moved?.tcp[way]) / Math.max(1, active, opened);
      host.flowBits = Math.max(host.flowBits, flowBits);
      load[way].flowBits = Math.max(load[way].flowBits, flowBits, bitsOf(moved?.other[way]));
      load[way].bits += bitsOf(moved?.tcp[way]) + bitsOf(moved?.other[way]);
    }
    return [{ id, ...end, peerId, moved, figures, load, waitMs, suspended: (detail?.suspended ?? 0) > 0 }];
  });

  for (const { id, side, peerId, limitBits, moved, figures, load, waitMs, suspended } of ends) {
    const paceOf = (way: Way) => {
      const observed: Observed = {
        way,
        bits: bitsOf(moved?.tcp[way]) + bitsOf(moved?.other[way]),
        tunnelled: moved !== undefined && moved.other[way] > moved.tcp[way],
        limitBits,
        waiting: way === 'out' ? waitMs / rateMs : 0,
        suspended,
        line: relay.lines[peerId] ?? {},
        peer: load[way],
        host,
      };
      const past = pastLimitOf(observed);
      if (past !== 'idle') count(figures, SERVICE.limits[way] + STORED_LIMITS.indexOf(past), ms / 1_000);
      return { mbps: rounded(observed.bits / 1e6), limited_by: limitOf(observed) };
    };
    const { download, upload } = waysOf(side);
    throughput.set(id, { peer_id: peerId, download: paceOf(download), upload: paceOf(upload) });
  }
  for (const [key, { figures }] of cells) if (figures.length === 0) cells.delete(key);

  const clients: Cells | undefined = counters.keepsClients && payload.size > 0 ? new Map() : undefined;
  for (const { serviceId, side, address, sent, received } of counted.clients) {
    const peerId = payload.get(`${serviceId} ${side}`)?.peerId;
    if (clients === undefined || peerId === undefined) continue;
    const figures = figuresOf(clients, subjectOf(peerId, serviceId, side), address);
    count(figures, BYTES.out, sent);
    count(figures, BYTES.in, received);
  }
  return { ms, lineMs: counted.lines === null ? 0 : ms, cells, clients, throughput };
}
