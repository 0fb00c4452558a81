/** The counters of the native threads. They arrive by name, and only when they have changed (native/tunnel/readings.h). */

/** Added to a probe's ticket, these name its kind (native/tunnel/path.h). A probe without any tests a size. */
export const ECHO = 2 ** 48;
export const TRAIN = 2 ** 49;
/** With this ticket the threads send a datagram of filler instead of a probe. */
export const FILLER = 2 ** 51;
export const TRIAL = 2 ** 50;

/** The states of a path's TCP link (native/tunnel/link.h). An open one carries its datagrams. */
export const LINK = { closed: 0, greeting: 1, open: 2 } as const;

export interface PathTotals {
  readonly number: number;
  readonly sentPackets: number;
  readonly sentDatagrams: number;
  readonly sentWireBytes: number;
  readonly receivedDatagrams: number;
  readonly receivedWireBytes: number;
  /** Datagrams with packets. */
  readonly receivedLoads: number;
  /** The highest ticket of a probe for the size that the peer has answered. */
  readonly sized: number;
  /** The count of answered echoes, and the ticket and the round trip of the last one. */
  readonly echoes: number;
  readonly echoed: number;
  readonly rttUs: number;
  /** The last train: its ticket, the count of its answers, and the time from the first arrival at the peer to the last. */
  readonly train: number;
  readonly cars: number;
  readonly trainUs: number;
  /** The errno of the last echo, or 0. It is EAGAIN also while the socket's queue does not drain. */
  readonly sendError: number;
  /** The count of answered trials, which are the probes over UDP beside a link. */
  readonly trials: number;
  /** One of `LINK`. */
  readonly link: number;
  /** 1 while it sends from another port than the tunnel's, and while any of its ends differs from the configured ones. */
  readonly onFreshPort: number;
  readonly roams: number;
  readonly endpoint: { readonly address: string; readonly port: number } | null;
}

export const NO_TOTALS: PathTotals = {
  number: 0,
  sentPackets: 0,
  sentDatagrams: 0,
  sentWireBytes: 0,
  receivedDatagrams: 0,
  receivedWireBytes: 0,
  receivedLoads: 0,
  sized: 0,
  echoes: 0,
  echoed: 0,
  rttUs: 0,
  train: 0,
  cars: 0,
  trainUs: 0,
  sendError: 0,
  trials: 0,
  link: LINK.closed,
  onFreshPort: 0,
  roams: 0,
  endpoint: null,
};

/** It changes whenever a path carries packets, in either direction. */
export const packetsOf = (totals: PathTotals): number => totals.sentPackets + totals.receivedLoads;

/** The sum over all paths that a peer has had. */
export function sumOf(totals: PeerTotals | undefined, count: Exclude<keyof PathTotals, 'endpoint'>): number {
  return totals?.paths.reduce((sum, path) => sum + path[count], 0) ?? 0;
}

export interface PeerTotals {
  readonly id: number;
  readonly sentBytes: number;
  readonly droppedUnready: number;
  readonly droppedSocket: number;
  readonly droppedLimit: number;
  readonly droppedLine: number;
  readonly receivedPackets: number;
  readonly receivedBytes: number;
  readonly lost: number;
  readonly parityBytes: number;
  /** Datagrams with packets in each direction: sent, lost on the line, and restored by parity. */
  readonly loadsOut: number;
  readonly lostOut: number;
  readonly repairedOut: number;
  readonly loadsIn: number;
  readonly lostIn: number;
  readonly repairedIn: number;
  readonly replayed: number;
  readonly forged: number;
  readonly malformed: number;
  readonly refused: number;
  readonly congested: number;
  readonly undelivered: number;
  /** 1 if the peer's newest datagram says that it opens AEGIS-128L. */
  readonly opensAegis: number;
  readonly paths: readonly PathTotals[];
  /** Datagrams by id of the key. */
  readonly sent: ReadonlyMap<number, number>;
  readonly received: ReadonlyMap<number, number>;
}

type KeyCounts = readonly (readonly [keyId: number, datagrams: number])[];

/** The first reading of a peer or a path has all of its counters. */
export type PeerReading = Partial<Omit<PeerTotals, 'paths' | 'sent' | 'received'>> & {
  readonly id: number;
  readonly paths?: readonly (Partial<PathTotals> & { readonly number: number })[];
  readonly sent?: KeyCounts;
  readonly received?: KeyCounts;
};

export interface Reading {
  readonly foreign: number;
  readonly unknown: number;
  readonly forged: number;
  readonly peers: readonly PeerReading[];
}

/** A path without a change keeps its object. */
export function updated(before: PeerTotals | undefined, reading: PeerReading): PeerTotals {
  const paths = [...(before?.paths ?? [])];
  for (const path of reading.paths ?? []) {
    const at = paths.findIndex(({ number }) => number === path.number);
    paths[at < 0 ? paths.length : at] = { ...(paths[at] ?? NO_TOTALS), ...path };
  }
  const keys = (name: 'sent' | 'received') =>
    before && !reading[name] ? before[name] : new Map(reading[name]);
  return { ...(before as PeerTotals), ...reading, paths, sent: keys('sent'), received: keys('received') };
}
