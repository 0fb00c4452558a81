/** The relay counts by path. These functions give the figures of each peer, and a report on each of its paths. Pure. */
import { type PathEvidence, type PathReport, type Phase, pathKey } from '../contract.ts';
import type { KcpStats } from '../kcp/stats.ts';
import type { Line } from '../line/contract.ts';
import type { TproxyConfig, TproxyStats } from './contract.ts';
import { indexOf } from './service-index.ts';

type Carrier = TproxyStats['carriers'][string];

type Judgement = PathEvidence & { readonly phase: Phase };

interface Activity {
  /** As an entry sees it, and as an exit does. */
  readonly dialedTcp: Judgement;
  readonly servedTcp: Judgement;
  readonly dialedKcp: Judgement;
  /** By all associations on the path, whichever end has dialed them. `probing` without one. */
  readonly servedKcp: Judgement;
  readonly carries: boolean;
  readonly receivedBytes: number;
  readonly remoteIp: string;
  readonly kcp: Pick<PathReport, 'carries' | 'rttMs' | 'sentBytes' | 'receivedBytes'>;
}

/** `carriers`, `kcp`, `lines` and `activity` have the keys of `pathKey`. Path 0 has no activity. */
export interface RelayStats extends Omit<TproxyStats, 'paths'> {
  readonly activity?: Readonly<Record<string, Activity>>;
  /** The keys of the paths that were in use within the last 5 s. */
  readonly recent?: readonly string[];
}

export function endsOfKey(key: string): { readonly peerId: string; readonly number: number } {
  const [peerId = key, number = '0'] = key.split('/');
  return { peerId, number: Number.parseInt(number, 16) };
}

const BEST_FIRST: readonly Phase[] = ['up', 'suspect', 'probing', 'down'];
const best = (phases: readonly (Phase | undefined)[]): Phase =>
  BEST_FIRST.find((phase) => phases.includes(phase)) ?? 'probing';

function sumsOf<Key extends string>(all: readonly Record<Key, number>[], keys: readonly Key[]) {
  const sum = (key: Key): number => all.reduce((total, one) => total + one[key], 0);
  return Object.fromEntries(keys.map((key) => [key, sum(key)])) as Record<Key, number>;
}

const LINK_COUNTS = ['idle', 'leased', 'dialed', 'accepted', 'reused', 'failed', 'turnedAway'] as const;
const KCP_COUNTS = [
  'sentDatagrams',
  'sentBytes',
  'receivedDatagrams',
  'receivedBytes',
  'missing',
  'recovered',
  'repeated',
  'repeatedBytes',
] as const;

const freshBits = (line: Line | undefined, way: keyof Line): number =>
  line?.[way]?.fresh ? line[way].rateBits : 0;

const grouped = new WeakMap<TproxyStats['paths'], ReadonlyMap<string, TproxyStats['paths']>>();
const reportsTo = (paths: TproxyStats['paths'], peerId: string): TproxyStats['paths'] =>
  grouped.getOrInsertComputed(paths, () => Map.groupBy(paths, (one) => one.peerId)).get(peerId) ?? [];

export function statsByPeer(
  { activity = {}, recent = [], ...relay }: RelayStats,
  config: TproxyConfig,
): TproxyStats {
  if (Object.keys(activity).length === 0) return { ...relay, paths: [] };
  const [carriers, kcp, lines] = [{}, {}, {}] as [
    Record<string, Carrier>,
    Record<string, KcpStats>,
    Record<string, Line>,
  ];
  const whole = { ...relay, activity, recent };
  const paths = config.peers.flatMap(({ peerId, paths = [] }) =>
    paths.flatMap(({ number }) => reportsOn(peerId, number, whole, config)),
  );
  const lately = new Set(recent);
  const keysOf = new Map<string, string[]>();
  for (const key of Object.keys({ ...relay.carriers, ...relay.lines })) {
    const { peerId } = endsOfKey(key);
    keysOf.set(peerId, [...(keysOf.get(peerId) ?? []), key]);
  }
  for (const [peerId, known] of keysOf) {
    const reports = reportsTo(paths, peerId);
    const declared = reports.length === 0 ? [peerId] : reports.map((one) => pathKey(peerId, one.number));
    // The relay also uses a path that is not declared here, while the exit calls back on it.
    const current = [...new Set([...declared, ...known.filter((key) => relay.carriers[key]?.calledBack)])];
    const works = (key: string): boolean =>
      reports.some((one) => one.carries && one.phase === 'up' && pathKey(peerId, one.number) === key);
    const bits = (key: string): number =>
      freshBits(relay.lines[key], 'in') + freshBits(relay.lines[key], 'out');
    // The path that carries most comes first, and never a standby that is only probed. An entry that has not learned of the uplinks uses path 0.
    const ranked = [...new Set([...current, peerId])].sort(
      (a, b) => Number(works(b)) - Number(works(a)) || bits(b) - bits(a),
    );
    const line = ranked.map((key) => relay.lines[key]).find((one) => one !== undefined);
    if (line) lines[peerId] = line;
    const links = known.flatMap((key) => relay.carriers[key] ?? []);
    if (links.length > 0) {
      const measured = ranked.map((key) => relay.carriers[key]?.path).find((one) => one?.rttMs);
      const bytes = sumsOf(
        links.flatMap(({ path }) => path ?? []),
        ['bytesSent', 'bytesRetransmitted'],
      );
      const up = current.map((key) => relay.carriers[key]).filter((one) => one?.phase === 'up');
      const apiLinks = links.reduce((sum, one) => sum + (one.apiLinks ?? 0), 0);
      const heardAgo = Math.min(...links.flatMap((one) => one.heardAgo ?? []));
      // A former path counts until the new ones have had time to be tried. They may still be down from an earlier outage.
      const judged = [...current, ...known.filter((key) => lately.has(key))];
      carriers[peerId] = {
        ...sumsOf(links, LINK_COUNTS),
        calledBack: up.length > 0 ? up.every((one) => one?.calledBack) : links.some((one) => one.calledBack),
        ...(apiLinks > 0 && { apiLinks }),
        ...(Number.isFinite(heardAgo) && { heardAgo }),
        phase: best(judged.map((key) => relay.carriers[key]?.phase)),
        path: { rttMs: 0, leastRttMs: 0, ...measured, ...bytes },
      };
    }
    const dialed = ranked.flatMap((key) => relay.kcp[key] ?? []);
    const first =
      dialed.find(({ state }) => state === 'up') ??
      dialed.find(({ state }) => state === 'trying') ??
      dialed[0];
    if (first) kcp[peerId] = { ...first, ...sumsOf(dialed, KCP_COUNTS) };
  }
  return { ...relay, carriers, kcp, lines, paths };
}

function reportsOn(peerId: string, number: number, relay: Required<RelayStats>, config: TproxyConfig) {
  const key = pathKey(peerId, number);
  const [activity, links] = [relay.activity[key], relay.carriers[key]];
  if (activity === undefined || links === undefined) return [];
  const { remoteIp, kcp } = activity;
  const path = { peerId, number, line: relay.lines[key] ?? {}, ...(remoteIp && { remoteIp }) };
  const enters = indexOf(config).entriesTo.has(peerId);
  const tcp = enters ? activity.dialedTcp : activity.servedTcp;
  const reports: TproxyStats['paths'][number][] = [
    {
      ...path,
      transport: 'tcp',
      ...tcp,
      carries: activity.carries && tcp.phase === 'up',
      rttMs: links.path?.rttMs || null,
      sentBytes: links.path?.bytesSent ?? 0,
      receivedBytes: activity.receivedBytes,
    },
  ];
  // An exit without an association cannot tell whether the entry wants one.
  const judged = key in relay.kcp ? activity.dialedKcp : activity.servedKcp;
  if (key in relay.kcp || judged.phase !== 'probing')
    reports.push({ ...path, ...kcp, ...judged, transport: 'kcp' });
  return reports;
}

/** The peer's line with the rates of all paths that carry, and the number of those that KCP can use. */
export function jointLine({ lines, paths }: TproxyStats, peerId: string): { line: Line; lanes: number } {
  const lanes = reportsTo(paths, peerId).filter((one) => one.transport === 'kcp' && one.carries);
  const line = { ...lines[peerId] };
  for (const way of ['in', 'out'] as const) {
    const sum = lanes.reduce((total, one) => total + freshBits(one.line, way), 0);
    if (line[way] && sum > line[way].rateBits) line[way] = { ...line[way], rateBits: sum };
  }
  return { line, lanes: lanes.length };
}
