/** Keeps, for each peer that links lead to or come from, the kind of path judged last. */

import { recurring } from '../../scheduling/recurring.ts';
import type { Clock } from '../../vocabulary/clock.ts';
import { judgePath, LEAST_SENT, type PathSeen, type PathVerdict } from './path-kind.ts';

export interface PathKindsDependencies {
  readonly clock: Pick<Clock, 'monotonic' | 'after'>;
  /** The counters that have changed since the last call. They are undefined for a peer that is gone, whose verdict is dropped. */
  readonly changedPaths: () => Iterable<readonly [peerId: string, path: PathSeen | undefined]>;
  /** Called after the kind has become another one. */
  readonly changed: (peerId: string, verdict: PathVerdict) => void;
}

export interface PathKinds {
  start(): void;
  stop(): void;
  /** Looks now. */
  review(): void;
}

/** Milliseconds between looks; the relay asks for one at once when a short path has become long. */
const LOOK_EVERY = 3_000;

export function createPathKinds({ clock, changedPaths, changed }: PathKindsDependencies): PathKinds {
  const verdicts = new Map<string, PathVerdict>();
  const before = new Map<string, PathSeen>();

  function review(): void {
    const now = clock.monotonic();
    for (const [peerId, path] of changedPaths()) {
      if (path === undefined) {
        for (const kept of [verdicts, before]) kept.delete(peerId);
        continue;
      }
      const from = before.get(peerId);
      const since = {
        leastRttMs: path.leastRttMs,
        bytesSent: path.bytesSent - (from?.bytesSent ?? 0),
        bytesRetransmitted: path.bytesRetransmitted - (from?.bytesRetransmitted ?? 0),
      };
      const last = verdicts.get(peerId);
      const verdict = judgePath(since, last, now);
      // What is too little to judge by counts next time.
      if (from === undefined || since.bytesSent >= LEAST_SENT) before.set(peerId, path);
      if (verdict === undefined || verdict === last) continue;
      verdicts.set(peerId, verdict);
      changed(peerId, verdict);
    }
  }

  const looks = recurring(clock, LOOK_EVERY, review);
  return {
    start: looks.start,
    stop() {
      looks.stop();
      verdicts.clear();
      before.clear();
    },
    review,
  };
}
