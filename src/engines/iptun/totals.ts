/** Decodes the counters of the native threads (native/tunnel/loop.cc, Loop::Read). All integers are u64, little-endian. */
import { addressText } from '../../native/sockaddr.ts';

/** Added to a probe's ticket, these name its kind (native/tunnel/path.h). A probe without either tests a size. */
export const ECHO = 2 ** 48;
export const TRAIN = 2 ** 49;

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
  readonly endpoint: { readonly address: string; readonly port: number } | undefined;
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
  endpoint: undefined,
};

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
  readonly replayed: number;
  readonly forged: number;
  readonly malformed: number;
  readonly refused: number;
  readonly congested: number;
  readonly undelivered: number;
  readonly tooBig: number;
  readonly tunFaults: number;
  /** The peer says it opens AEGIS-128L. */
  readonly opensAegis: boolean;
  readonly answers: number;
  readonly paths: readonly PathTotals[];
  /** Datagrams by id of the key. */
  readonly sent: ReadonlyMap<number, number>;
  readonly received: ReadonlyMap<number, number>;
}

export interface Totals {
  readonly foreign: number;
  readonly unknown: number;
  readonly forged: number;
  /** Those that have changed since the last reading, or came with a snapshot since. */
  readonly peers: readonly PeerTotals[];
}

export function decodeTotals(bytes: Buffer): Totals {
  let at = 0;
  const next = (): number => {
    const value = bytes.readBigInt64LE(at);
    at += 8;
    return Number(value);
  };
  const keys = (): ReadonlyMap<number, number> => {
    const found = new Map<number, number>();
    for (let left = next(); left > 0; left -= 1) found.set(next(), next());
    return found;
  };
  const endpoint = (): PathTotals['endpoint'] => {
    const port = next();
    const raw = bytes.subarray(at, at + 16);
    at += 16;
    if (port === 0) return undefined;
    const mapped = raw.subarray(0, 12).equals(MAPPED);
    return { address: addressText(mapped ? raw.subarray(12) : raw), port };
  };
  const path = (): PathTotals => ({
    number: next(),
    sentPackets: next(),
    sentDatagrams: next(),
    sentWireBytes: next(),
    receivedDatagrams: next(),
    receivedWireBytes: next(),
    receivedLoads: next(),
    sized: next(),
    echoes: next(),
    echoed: next(),
    rttUs: next(),
    train: next(),
    cars: next(),
    trainUs: next(),
    endpoint: endpoint(),
  });
  const foreign = next();
  const unknown = next();
  const forged = next();
  const peers: PeerTotals[] = [];
  for (let left = next(); left > 0; left -= 1) {
    peers.push({
      id: next(),
      sentBytes: next(),
      droppedUnready: next(),
      droppedSocket: next(),
      droppedLimit: next(),
      droppedLine: next(),
      receivedPackets: next(),
      receivedBytes: next(),
      lost: next(),
      replayed: next(),
      forged: next(),
      malformed: next(),
      refused: next(),
      congested: next(),
      undelivered: next(),
      tooBig: next(),
      tunFaults: next(),
      opensAegis: next() === 1,
      answers: next(),
      paths: Array.from({ length: next() }, path),
      sent: keys(),
      received: keys(),
    });
  }
  return { foreign, unknown, forged, peers };
}

const MAPPED = Buffer.from('00000000000000000000ffff', 'hex');
