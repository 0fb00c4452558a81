/** The counters of the native relay: lines of tab-separated fields (`Counters::Stats` in src/native/relay/config/counters.cc). */
import { PHASES } from '../contract.ts';
import { type KcpStats, readKcpStats } from '../kcp/stats.ts';
import type { Line } from '../line/contract.ts';
import { readLineDirection } from '../line/stats.ts';
import { type FlowCounters, OPEN_BOUNDS, type TproxyStats } from './contract.ts';

type Sides = TproxyStats['services'][string];

export const NO_FLOWS: FlowCounters = {
  connections: 0,
  active: 0,
  bytesIn: 0,
  bytesOut: 0,
  refused: 0,
  failed: 0,
};

const BUCKETS = [...OPEN_BOUNDS.keys(), OPEN_BOUNDS.length];

export function parseStats(text: string): TproxyStats & { readonly flows: number } {
  const services: Record<string, { -readonly [Side in 'entry' | 'exit']: Sides[Side] }> = {};
  const carriers: Record<string, TproxyStats['carriers'][string]> = {};
  const kcp: Record<string, KcpStats> = {};
  const lines: Record<string, Line> = {};
  let congestionControl = 'unknown';
  let refused: TproxyStats['refused'] = { connections: 0, carriers: 0, flows: 0 };
  let retained: TproxyStats['retained'] = { bytes: 0, budget: 0, overflows: 0 };
  let flows = 0;
  const threads: TproxyStats['threads'][number][] = [];
  for (const line of text.split('\n')) {
    const [kind, ...fields] = line.split('\t');
    const number = (index: number): number => Number(fields[index] ?? 0);
    switch (kind) {
      case 'congestion':
        congestionControl = fields[0] ?? congestionControl;
        break;
      case 'refused':
        refused = { connections: number(0), carriers: number(1), flows: number(2) };
        break;
      case 'retained':
        retained = { bytes: number(0), budget: number(1), overflows: number(2) };
        break;
      case 'flows':
        flows = number(0);
        break;
      case 'thread':
        threads.push({ busyMs: number(0) / 1_000, flows: number(1) });
        break;
      case 'service': {
        const [id = '', side] = fields;
        services[id] ??= { entry: NO_FLOWS, exit: NO_FLOWS };
        services[id][side === 'entry' ? 'entry' : 'exit'] = {
          connections: number(2),
          active: number(3),
          bytesIn: number(4),
          bytesOut: number(5),
          refused: number(6),
          failed: number(7),
          detail: {
            reused: number(8),
            timedOut: number(9),
            limiterWaits: number(10),
            limiterWaitMs: number(11) / 1_000,
            openMs: number(12) / 1_000,
            opened: BUCKETS.map((bucket) => number(13 + bucket)),
            unanswered: number(14 + OPEN_BOUNDS.length),
            suspended: number(15 + OPEN_BOUNDS.length),
            resumed: number(16 + OPEN_BOUNDS.length),
            notResumed: number(17 + OPEN_BOUNDS.length),
            broken: number(18 + OPEN_BOUNDS.length),
          },
        };
        break;
      }
      case 'kcp':
        kcp[fields[0] ?? ''] = readKcpStats(fields.slice(1));
        break;
      case 'line': {
        const [peerId = '', direction = ''] = fields;
        lines[peerId] = { ...lines[peerId], [direction]: readLineDirection(fields.slice(2)) };
        break;
      }
      case 'peer':
        carriers[fields[0] ?? ''] = {
          idle: number(1),
          leased: number(2),
          dialed: number(3),
          accepted: number(4),
          reused: number(5),
          failed: number(6),
          turnedAway: number(11),
          calledBack: number(12) === 1,
          phase: PHASES[number(13)] ?? 'probing',
          path: {
            rttMs: number(7) / 1_000,
            leastRttMs: number(10) / 1_000,
            bytesSent: number(8),
            bytesRetransmitted: number(9),
          },
        };
        break;
    }
  }
  return { congestionControl, services, carriers, kcp, lines, retained, refused, flows, threads };
}
