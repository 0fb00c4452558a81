/**
 * Keeps this full member's copies of the other members' records up to date (src/audit/copies.ts). Every heartbeat has the
 * position of its sender's log, so a request leaves only after the member has stored an event.
 */

import { isLimited } from '../../../projections/roles.ts';
import type { Copies } from '../../audit/copies.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import type { Reply, Request, State } from '../messages.ts';
import { COPY_HOLDERS, COPY_REQUESTS, HASHING_PAUSE, retryLocalWitness } from '../parameters.ts';
import type { CallResult } from './channel.ts';
import type { MachineDeps } from './core.ts';
import type { Link } from './links.ts';

export interface CopyingDeps {
  readonly machine: Pick<MachineDeps, 'clock' | 'identity' | 'report' | 'views' | 'copies'>;
  readonly links: ReadonlyMap<PeerId, Link>;
  readonly call: (link: Link, request: Request, done: (result: CallResult) => void) => void;
  readonly running: () => boolean;
  /** The peer knows these requests, and this host has a way of its own to it. */
  readonly canAsk: (link: Link) => boolean;
}

export interface Copying {
  tick(): void;
  /** Fetches the newest events of a member now, damped ones included. Calls back when the copy is up to date, or cannot be. */
  refresh(peer: PeerId, done: () => void): void;
  answer(link: Link, request: Extract<Request, { kind: 'copy' }>): Reply;
  stop(): void;
}

interface Progress {
  /** The last heartbeat that was compared with the copy. */
  seen: State | undefined;
  /** Monotonic time before which the next request does not leave. */
  dueAt: number;
  failures: number;
  /** The last reason for a refusal that was reported. */
  reported: string | undefined;
  /** The callbacks that wait for the requests under way. */
  waiting: (() => void)[] | undefined;
}

export function createCopying(deps: CopyingDeps, heartbeat: number): Copying {
  const { clock, identity, report, views } = deps.machine;
  const all = new Map<Link, Progress>();

  /** A log that cannot be read or written now is asked again later. */
  function guarded<T>(run: (copies: Copies) => T): T | undefined {
    try {
      return deps.machine.copies && run(deps.machine.copies);
    } catch (error) {
      report('warn', "could not copy a member's record", {
        reason: error instanceof Error ? error.message : String(error),
      });
      return undefined;
    }
  }

  function progressOf(link: Link): Progress {
    const fresh = { seen: undefined, dueAt: 0, failures: 0, reported: undefined, waiting: undefined };
    if (!all.has(link)) all.set(link, fresh);
    return all.get(link) ?? fresh;
  }

  const isHolder = (): boolean =>
    deps.machine.copies !== undefined &&
    views.peers
      .list()
      .filter(({ membership, role }) => membership === 'member' && role === undefined)
      .slice(0, COPY_HOLDERS)
      .some(({ id }) => id === identity.peerId);

  /** Fetches pages up to the last one. */
  function fetch(link: Link, flush = false, done: () => void = () => {}): void {
    const { peer } = link;
    const progress = progressOf(link);
    // The request under way may have left without `flush`.
    if (progress.waiting !== undefined) return void progress.waiting.push(() => refresh(peer, done));
    const waiting = [done];
    progress.waiting = waiting;
    function end(isCurrent: boolean, refusal?: string): void {
      if (refusal !== undefined && refusal !== progress.reported)
        report('warn', "the copy of a member's record has fallen behind", { peer, reason: refusal });
      progress.reported = refusal ?? progress.reported;
      progress.failures = isCurrent ? 0 : progress.failures + 1;
      progress.dueAt =
        clock.monotonic() + (isCurrent ? heartbeat / 2 : retryLocalWitness(heartbeat, progress.failures));
      progress.seen = link.remote;
      progress.waiting = undefined;
      for (const callback of waiting) callback();
    }
    function ask(isSearching: boolean): void {
      const limit = guarded((copies) => copies.limitOf(peer));
      const marks = guarded((copies) => copies.marksOf(peer, isSearching));
      if (limit !== undefined || marks === undefined) return void end(false, limit);
      deps.call(link, { kind: 'copy', marks, ...(flush && { flush }) }, (result) => {
        if (!result.ok || result.reply.kind !== 'copied') return end(false);
        const { after, page } = result.reply;
        if (after === null) return isSearching ? end(false) : ask(true);
        if (page === undefined) {
          if (!isSearching) guarded((copies) => copies.confirm(peer, clock.now()));
          return end(!isSearching);
        }
        const key = Buffer.from(views.peers.get(peer)?.public_key ?? '', 'base64');
        const isLast = guarded((copies) => copies.take(peer, key, after, page));
        if (isLast === false) clock.after(HASHING_PAUSE, () => deps.running() && ask(false));
        else end(isLast === true, isLast === true ? undefined : isLast);
      });
    }
    ask(false);
  }

  function refresh(peer: PeerId, done: () => void): void {
    const link = deps.links.get(peer);
    if (link !== undefined && deps.running() && deps.canAsk(link) && isHolder()) fetch(link, true, done);
    else done();
  }

  return {
    tick() {
      for (const link of all.keys())
        if (link.state === 'unreachable' || deps.links.get(link.peer) !== link) {
          guarded((copies) => copies.save([link.peer]));
          all.delete(link);
        }
      if (!isHolder()) return;
      let free = COPY_REQUESTS - [...all.values()].filter(({ waiting }) => waiting !== undefined).length;
      for (const link of deps.links.values()) {
        const { peer, remote, lastSeenAt = 0 } = link;
        if (remote === undefined || !deps.canAsk(link)) continue;
        const progress = progressOf(link);
        if (remote === progress.seen || progress.waiting !== undefined) continue;
        if (guarded((copies) => copies.summaryOf(peer))?.mark[0] === remote.head) {
          guarded((copies) => copies.confirm(peer, lastSeenAt));
          progress.seen = remote;
        } else if (clock.monotonic() >= progress.dueAt && free-- > 0) fetch(link);
      }
    },
    refresh,
    answer(link, { marks, flush }) {
      // A record names other sites, their networks and their clients.
      if (isLimited(views, link.peer)) return { kind: 'copied', after: null };
      if (flush) deps.machine.copies?.flush();
      return { kind: 'copied', after: null, ...guarded((copies) => copies.answer(marks)) };
    },
    stop() {
      guarded((copies) => copies.save());
      all.clear();
    },
  };
}
