/** The clients of the simulated cluster, and their record. Traffic flows evenly, so only the moments at which its way changes cost time. */
import { exitsOf } from '../../../src/engines/tproxy/service-index.ts';
import type { Plane, Span, Witnessed, Workload } from '../../cluster/contract.ts';
import type { Host, World } from './contract.ts';
import { type Hop, type Trace, traceOf } from './trace.ts';
import type { Account } from './usage.ts';

/** In each direction and family. */
const BYTES_PER_MS = { tcp: 24, udp: 3 };
export const PACKETS_PER_MS = { tcp: 0.002, udp: 0.02 };
/** ops/docs/failover.md: a connection waits so long, and so long once a fallback exit has taken over. */
const RESUME_MS = 300_000;
const FALLBACK_MS = 30_000;
const STALL_MS = 2_000;

type Open<T> = T & { until: number };

/** A carried connection that lasts until it is reset. */
interface Connection {
  readonly trace: Trace;
  /** The generation of the flows of each host on the way. */
  readonly generations: ReadonlyMap<Host, number>;
  waitsSince?: number;
}

const accountsOf = ({ hops, packet }: Trace) =>
  hops.flatMap(({ serviceId, entry, exit }): [Host, Account][] => [
    [entry, { serviceId, peerId: exit.peerId, side: 'entry', packet }],
    [exit, { serviceId, peerId: entry.peerId, side: 'exit', packet }],
  ]);

/** services.md: the deletion of a service or its exit resets its connections. A relay without peers has no configuration yet. */
function isWithdrawn({ entry, exit, serviceId }: Hop): boolean {
  const config = entry.run?.relay?.config();
  if (!config?.peers.length) return false;
  return !config.entries.some((one) => one.serviceId === serviceId && exitsOf(one).includes(exit.peerId));
}

function createClient(world: World, workload: Workload) {
  const entry = world.host(workload.services[0].entry);
  const fates: Record<Plane, Open<Witnessed['fates'][Plane][number]>[]> = { tcp: [], udp: [] };
  const [readable, stalls]: Open<Span>[][] = [[], []];
  const ways: Record<Plane, Open<Witnessed['ways'][number]>[]> = { tcp: [], udp: [] };
  const resets: number[] = [];
  const bytesAt: Record<string, number> = {};
  let traces: { trace: Trace; accounts: [Host, Account][] }[] = [];
  let connection: Connection | undefined;
  let bytes = 0;

  function extend<T extends Span>(
    spans: Open<T>[],
    now: number,
    next: Omit<T, keyof Span> | undefined,
  ): void {
    const last = spans.at(-1)?.until === Infinity ? spans.at(-1) : undefined;
    if (last && next && Object.entries(next).every(([key, value]) => last[key] === value)) return;
    if (last) last.until = now;
    if (last?.from === now) spans.pop();
    if (next) spans.push({ ...next, from: now, until: Infinity } as Open<T>);
  }

  function reasonToReset(
    { trace, generations, waitsSince = Infinity }: Connection,
    now: number,
  ): string | undefined {
    const isLost = (host: Host) => host.generation !== generations.get(host);
    const isReached = ({ entry, exit }: Hop) => entry.run?.relay?.peers.get(exit.peerId)?.reaches;
    const isReplaced = ({ entry, exit, serviceId }: Hop) =>
      entry.run?.relay
        ?.config()
        ?.entries.some((one) => one.serviceId === serviceId && one.peerId !== exit.peerId);
    if (isLost(entry) || trace.hops.some((hop) => isLost(hop.exit) && isReached(hop)))
      return 'the peer has lost it';
    if (now - waitsSince >= (trace.hops.some(isReplaced) ? FALLBACK_MS : RESUME_MS))
      return 'no link came in time';
    return undefined;
  }

  function followConnection(now: number): void {
    const [{ trace }] = traces;
    if (connection === undefined) {
      const generations = new Map(accountsOf(trace).map(([host]) => [host, host.generation]));
      if (trace.fate === 'carried') connection = { trace, generations };
      return;
    }
    const isDeleted = connection.trace.hops.some(isWithdrawn);
    const reason = isDeleted ? 'deleted' : reasonToReset(connection, now);
    const moves = connection.trace.hops.every(({ entry, exit, serviceId }) => {
      const service = entry.run?.relay?.config()?.entries.find((one) => one.serviceId === serviceId);
      return entry.run?.relay?.peers.get(exit.peerId)?.deliversFor(service);
    });
    const { waitsSince = now } = connection;
    if ((moves || reason) && now - waitsSince > STALL_MS) stalls.push({ from: waitsSince, until: now });
    connection.waitsSince = moves ? undefined : waitsSince;
    if (reason === undefined) return;
    for (const [host, account] of isDeleted ? [] : accountsOf(connection.trace))
      if (host.generation === connection.generations.get(host))
        host.run?.relay?.broken(account, `reset: ${reason}`);
    resets.push(now);
    connection = undefined;
  }

  return {
    connection: () => connection,
    review(now: number): void {
      const { from, to, port } = workload;
      traces = (['tcp', 'udp'] as const)
        .flatMap((protocol) =>
          from.map((source, at) => ({ protocol, source, destination: to[at], port, arrival: '' })),
        )
        .map((packet) => traceOf(entry, workload, packet))
        .map((trace) => ({ trace, accounts: trace.fate === 'carried' ? accountsOf(trace) : [] }));
      for (const plane of ['tcp', 'udp'] as const) {
        const [four, six] = traces
          .map(({ trace }) => trace)
          .filter(({ packet }) => packet.protocol === plane);
        extend(fates[plane], now, { fate: four.fate === six.fate ? four.fate : 'mixed', exit: four.exit });
        const sites = [entry, ...four.hops.map(({ exit }) => exit)].map(({ site }) => site).join(' ');
        extend(ways[plane], now, { plane, sites });
      }
      extend(readable, now, traces.some(({ trace }) => trace.fate === 'direct') ? {} : undefined);
      followConnection(now);
    },
    count(ms: number): void {
      for (const { trace, accounts } of traces) {
        const { protocol } = trace.packet;
        for (const [host, elements] of trace.counted) host.tally(elements, ms * PACKETS_PER_MS[protocol]);
        for (const [{ run, site }, account] of accounts) {
          run?.[protocol === 'tcp' ? 'relay' : 'tunnel']?.carried(account, ms * BYTES_PER_MS[protocol]);
          const key = `${account.serviceId} ${site}`;
          bytesAt[key] = (bytesAt[key] ?? 0) + 2 * ms * BYTES_PER_MS[protocol];
        }
        if (accounts.length > 0) bytes += 2 * ms * BYTES_PER_MS[protocol];
      }
    },
    witnessed(now: number): Witnessed {
      const closed = <T extends Span>(spans: readonly T[]) =>
        spans.map((one) => ({ ...one, until: Math.min(one.until, now) }));
      const { waitsSince = now } = connection ?? {};
      return {
        fates: { tcp: closed(fates.tcp), udp: closed(fates.udp) },
        ways: closed([...ways.tcp, ...ways.udp]),
        readable: closed(readable),
        resets: [...resets],
        stalls: [...stalls, ...(now - waitsSince > STALL_MS ? [{ from: waitsSince, until: now }] : [])],
        wrong: [],
        carriedBytes: { least: bytes, most: bytes },
        bytesAt: { ...bytesAt },
      };
    },
  };
}

export function createTraffic(world: World) {
  const clients = new Map<string, ReturnType<typeof createClient>>();
  let countedAt = 0;

  /** Gives the engines and kernels the traffic since the last call. */
  function count(): void {
    const ms = world.time.now - countedAt;
    countedAt = world.time.now;
    if (ms > 0) for (const client of clients.values()) client.count(ms);
  }

  return {
    count,
    start(workloads: readonly Workload[]): void {
      for (const workload of workloads) clients.set(workload.name, createClient(world, workload));
      world.changed();
    },
    review(): void {
      count();
      for (const client of clients.values()) client.review(world.now());
    },
    /** Those of all services and both sides, unless one is named. */
    flowsAt(host: Host, serviceId?: string, side?: Account['side']): { isWaiting: boolean }[] {
      const isHere = (hop: Hop) =>
        side === undefined
          ? hop.entry === host || hop.exit === host
          : hop.serviceId === serviceId && hop[side] === host;
      return [...clients.values()]
        .map((client) => client.connection())
        .filter((one) => one?.generations.get(host) === host.generation && one.trace.hops.some(isHere))
        .map(({ waitsSince }) => ({ isWaiting: waitsSince !== undefined }));
    },
    isWaiting: () => [...clients.values()].some((client) => client.connection()?.waitsSince !== undefined),
    witnessed({ name }: Workload): Witnessed {
      count();
      return clients.get(name).witnessed(world.now());
    },
  };
}
