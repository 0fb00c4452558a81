import type { PeerId } from '../../vocabulary/brand.ts';
import type { SpareEnd } from '../held/contract.ts';
import { HANDSHAKE_TIMEOUT, HOLD_AFTER, HURRY_EVERY, retryUnreachable, SPARES } from '../parameters.ts';
import type { MachineDeps } from './core.ts';
import type { Link } from './links.ts';
import type { Rest } from './rest.ts';

/** Keeps spare connections with each peer whose heartbeats say that it cannot dial this host. */
export interface Holding {
  /** `link.direct` has changed. */
  onDirect(link: Link): void;
  tick(): void;
  stop(): void;
}

export interface HoldingDeps {
  readonly machine: Pick<MachineDeps, 'clock' | 'random' | 'held' | 'report'>;
  readonly links: ReadonlyMap<PeerId, Link>;
  readonly rest: Pick<Rest, 'keepAwake'>;
  readonly hurry: (link: Link) => void;
}

interface Hold {
  /** Names the spares since the last sign that the NAT has lost its state. */
  generation: string;
  /** Each closes one spare. */
  readonly spares: Set<() => void>;
  /** When the newest spare was dialed. */
  parkedAt: number;
  /** Monotonic time before which nothing is tried. */
  retryAt: number;
  /** Tries in a row without an answer to a dial, and spares in a row that failed although dials were answered. */
  silences: number;
  failures: number;
}

/** A restart of the peer's agent fits into so many tries, one a second. */
const QUICK_TRIES = 60;
/** After so many failed spares, a proxy or a firewall probably refuses CONNECT. */
const QUICK_FAILURES = 10;

export function createHolding(deps: HoldingDeps, { heartbeat }: { readonly heartbeat: number }): Holding {
  const { clock, random, held, report } = deps.machine;
  const holds = new Map<Link, Hold>();

  const newGeneration = (): string => Buffer.from(random.bytes(8)).toString('hex');
  const closeSpares = ({ spares }: Hold): void => {
    for (const close of spares) close();
    spares.clear();
  };
  const renew = (hold: Hold): void => {
    closeSpares(hold);
    hold.generation = newGeneration();
  };

  function ended(link: Link, hold: Hold, how: SpareEnd): void {
    hold.failures = how === 'failed' ? hold.failures + 1 : 0;
    if (how === 'used') {
      keep(link, hold);
      return;
    }
    if (how === 'lost') renew(hold);
    // A ping finds out whether the peer has restarted.
    deps.hurry(link);
    const pause = hold.failures < QUICK_FAILURES ? HURRY_EVERY / 2 : retryUnreachable(heartbeat);
    hold.retryAt = clock.monotonic() + pause;
    if (hold.failures === QUICK_FAILURES)
      report('warn', 'the peer cannot connect to this host, and CONNECT requests do not reach its agent', {
        peer: link.peer,
      });
  }

  function keep(link: Link, hold: Hold): void {
    const now = clock.monotonic();
    if (held === undefined || now < hold.retryAt) return;
    if (!link.direct || link.lastEndpoint === undefined) {
      // The peer has no way to announce its return.
      hold.silences += 1;
      hold.retryAt = now + (hold.silences < QUICK_TRIES ? HURRY_EVERY / 2 : heartbeat);
      deps.hurry(link);
      return;
    }
    // The spares have had the time to arrive, so they died with a line or a NAT's state. Their keep-alives would tell much later.
    if (hold.spares.size > 0 && link.spentAt - hold.parkedAt > 2 * HANDSHAKE_TIMEOUT) renew(hold);
    while (hold.spares.size < SPARES) {
      hold.parkedAt = now;
      const close = held.park(link.peer, link.lastEndpoint, hold.generation, (how) => {
        if (hold.spares.delete(close)) ended(link, hold, how);
      });
      hold.spares.add(close);
    }
  }

  return {
    onDirect(link) {
      if (held === undefined) return;
      // Either host may have changed its line, and only heartbeats in both directions tell which.
      if (!link.direct) deps.rest.keepAwake(link);
      const hold = holds.get(link);
      if (hold === undefined || !link.direct) return;
      renew(hold);
      Object.assign(hold, { retryAt: 0, silences: 0, failures: 0 });
      clock.after(0, () => holds.get(link) === hold && keep(link, hold));
    },
    tick() {
      for (const [link, hold] of holds) {
        if (link.holdAskedAt !== undefined && deps.links.get(link.peer) === link) continue;
        closeSpares(hold);
        holds.delete(link);
        link.holds = false;
      }
      for (const link of deps.links.values()) {
        if (link.holdAskedAt === undefined || clock.monotonic() - link.holdAskedAt < HOLD_AFTER) continue;
        if (!link.holds) {
          link.holds = true;
          holds.set(link, {
            generation: newGeneration(),
            spares: new Set(),
            parkedAt: 0,
            retryAt: 0,
            silences: 0,
            failures: 0,
          });
          report(
            'info',
            'the peer cannot connect to this host, so this host keeps connections to the peer open',
            {
              peer: link.peer,
            },
          );
        }
        const hold = holds.get(link);
        if (hold !== undefined) keep(link, hold);
      }
    },
    stop() {
      holds.forEach(closeSpares);
      holds.clear();
    },
  };
}
