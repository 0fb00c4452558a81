/**
 * Opens the agent's own connections through whichever uplink answers, as Happy Eyeballs does with addresses (RFC 8305).
 * Sockets and time are passed in.
 */
import type { Clock } from '../../events/clock.ts';

export interface Contender {
  readonly mark: number;
  readonly standby: boolean;
  readonly isDetour?: boolean;
}

interface Connection {
  destroy(): unknown;
  once(event: 'close', listener: () => void): unknown;
}

/** Gives up when the signal aborts. */
type Open<C> = (mark: number, signal: AbortSignal) => Promise<C>;

/** Between the starts of two uplinks, ms. */
const STAGGER_MS = 250;
/** A standby waits so long for the active uplinks, ms: a repeated SYN on most lines, or the first on a line of 600 ms. */
const STANDBY_AFTER_MS = 1_250;
/** While a standby has connections, the active uplinks are tried so often, ms. */
const LEAVE_EVERY_MS = 20_000;
/** An uplink on which a request timed out comes later for so long, ms. */
const DOUBT_MS = 30_000;

/** The state of the connections to one host. It is forgotten with the last of them, and with the last doubt. */
interface Destination<C> {
  readonly open: Map<C, Contender & { readonly isPooled: boolean }>;
  /** One mark for each timeout. */
  readonly doubts: number[];
  cancelLeave?: (() => void) | undefined;
}

export interface UplinkRaceDeps {
  readonly clock: Pick<Clock, 'after'>;
  /** The uplinks that can send to this address now. Empty: the host's own routing decides. */
  readonly contenders: (address: string) => readonly Contender[];
  /** The marks of other ways, while the uplinks reach no member (stranding.ts). They are used and left like standbys. */
  readonly detours?: (address: string) => readonly number[];
}

export function createUplinkRace<C extends Connection>({ clock, contenders, detours }: UplinkRaceDeps) {
  const destinations = new Map<string, Destination<C>>();
  const timers = new Set<() => void>();
  /** The last winner starts first, so that a dead uplink delays only one connection. */
  let favourite: number | undefined;

  function after(ms: number, run: () => void): () => void {
    const cancel = clock.after(ms, () => timers.delete(cancel) && run());
    timers.add(cancel);
    return () => void (timers.delete(cancel) && cancel());
  }

  /** A modem may accept connections for a line that is dead. After two timeouts such an uplink comes behind the standbys. */
  function inOrder(host: string, address: string): (Contender & { readonly tier: number })[] {
    const doubtsOf = ({ mark }: Contender) =>
      destinations.get(host)?.doubts.filter((one) => one === mark).length ?? 0;
    const declared = contenders(address);
    // Without uplinks the first detour, the host's own routing, is the ordinary way.
    const others = (detours?.(address) ?? []).map((mark, at) => {
      const isDetour = declared.length + at > 0;
      return { mark, standby: isDetour, isDetour };
    });
    return [...declared, ...others]
      .map((one) => ({ ...one, tier: doubtsOf(one) >= 2 ? 2 : Number(one.standby) }))
      .sort(
        (a, b) =>
          a.tier - b.tier ||
          doubtsOf(a) - doubtsOf(b) ||
          Number(b.mark === favourite) - Number(a.mark === favourite),
      );
  }

  function race(order: ReturnType<typeof inOrder>, open: Open<C>): Promise<[C, Contender]> {
    return new Promise((resolve, reject) => {
      const waiting = [...order];
      const running = new Set<AbortController>();
      let cancel = (): void => {};
      let isWon = false;
      let first: unknown;
      const startNext = (): void => {
        cancel();
        const one = waiting.shift();
        if (one === undefined) return void (running.size === 0 && reject(first));
        const attempt = new AbortController();
        running.add(attempt);
        if (waiting.length > 0)
          cancel = after(waiting[0]?.tier === one.tier ? STAGGER_MS : STANDBY_AFTER_MS, startNext);
        open(one.mark, attempt.signal).then(
          (connection) => {
            running.delete(attempt);
            if (isWon) return void connection.destroy();
            isWon = true;
            cancel();
            for (const other of running) other.abort();
            resolve([connection, one]);
          },
          (error: unknown) => {
            running.delete(attempt);
            first ??= error;
            if (!isWon && (running.size === 0 || waiting[0]?.tier === one.tier)) startNext();
          },
        );
      };
      startNext();
    });
  }

  function forgetIfIdle(host: string, destination: Destination<C>): void {
    if (destination.open.size > 0 || destination.doubts.length > 0) return;
    destination.cancelLeave?.();
    if (destinations.get(host) === destination) destinations.delete(host);
  }

  function leaveStandbys(host: string, address: string, destination: Destination<C>, open: Open<C>): void {
    const metered = () => [...destination.open].filter(([, { standby }]) => standby);
    if (destination.cancelLeave !== undefined || metered().length === 0) return;
    destination.cancelLeave = after(LEAVE_EVERY_MS, async () => {
      const active = inOrder(host, address).filter(({ tier }) => tier === 0);
      const [probe] = await race(active, open).catch(() => []);
      probe?.destroy();
      destination.cancelLeave = undefined;
      if (probe === undefined) leaveStandbys(host, address, destination, open);
      else for (const [connection] of metered()) connection.destroy();
    });
  }

  return {
    /** `host` is the name or address in the URL. `isPooled`: the connection may be closed after a timeout of any other. */
    async open(host: string, address: string, open: Open<C>, isPooled: boolean): Promise<C | undefined> {
      const order = inOrder(host, address);
      if (order.length === 0) return undefined;
      const [connection, winner] = await race(order, open);
      favourite = winner.mark;
      const destination: Destination<C> = destinations.get(host) ?? { open: new Map(), doubts: [] };
      destinations.set(host, destination);
      destination.open.set(connection, { ...winner, isPooled });
      connection.once('close', () => {
        destination.open.delete(connection);
        forgetIfIdle(host, destination);
      });
      leaveStandbys(host, address, destination, open);
      return connection;
    },
    /** A request to this host is about to time out. Closes the pooled connections, which would time out one by one. */
    doubt(host: string): void {
      const destination = destinations.get(host);
      if (destination === undefined) return;
      const pooled = [...destination.open].filter(([, { isPooled }]) => isPooled);
      for (const mark of new Set(pooled.map(([, one]) => one.mark))) {
        destination.doubts.push(mark);
        after(DOUBT_MS, () => {
          destination.doubts.shift();
          forgetIfIdle(host, destination);
        });
      }
      for (const [connection] of pooled) connection.destroy();
    },
    /** The marks for a probe: the active uplinks, and a standby that is in use. */
    marksTo(address: string): number[] {
      const inUse = [...destinations.values()].flatMap(({ open }) =>
        [...open.values()].map(({ mark }) => mark),
      );
      const all = contenders(address);
      const hasActive = all.some(({ standby }) => !standby);
      return all
        .filter(({ mark, standby }) => !standby || !hasActive || inUse.includes(mark))
        .map(({ mark }) => mark);
    },
    hasDetour: (): boolean =>
      [...destinations.values()].some(({ open }) => [...open.values()].some(({ isDetour }) => isDetour)),
    stop(): void {
      for (const cancel of timers) cancel();
      timers.clear();
    },
  };
}
