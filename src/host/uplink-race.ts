/**
 * Opens the agent's own connections through whichever uplink answers, as Happy Eyeballs does with addresses (RFC 8305).
 * A portal accepts connections sooner than any peer, so the answers on them decide the order. Sockets and time are passed in.
 */

import type { Delivery } from '../kernel/contract.ts';
import type { Clock } from '../vocabulary/clock.ts';

export interface Contender {
  readonly mark: number;
  readonly standby: boolean;
  readonly isDetour?: boolean;
}

interface Connection {
  readonly bytesWritten: number;
  destroy(): unknown;
  once(event: 'close', listener: () => void): unknown;
}

/** Gives up when the signal aborts. Calls `connected` if a TLS handshake follows. */
type Open<C> = (mark: number, signal: AbortSignal, connected: () => void) => Promise<C>;

/** Between the starts of two uplinks, ms. */
const STAGGER_MS = 250;
/** A standby waits so long for the active uplinks, ms: a repeated SYN on most lines, or the first on a line of 600 ms. */
const STANDBY_AFTER_MS = 1_250;
/** The same for an uplink with all strikes, ms. A portal answers for every address, so the peer's other addresses must get their turn. */
const STRUCK_AFTER_MS = 3_500;
/** After a standby has won, it waits no longer than any other uplink for this time, ms. */
const SHORT_DELAY_FOR_MS = 5_000;
/** While a standby has connections, the active uplinks are tried so often, ms. */
const LEAVE_EVERY_MS = 20_000;
/** Once an active uplink delivers, a request on a standby has so long to finish, ms. */
const DRAIN_MS = 10_000;
/** An uplink with so many strikes comes behind the standbys. A lost request is one strike, and a foreign answer is all of them. */
const STRIKES = 2;
/** The strikes towards a host are forgotten so long after the last one, ms. */
const FORGET_MS = 600_000;

/** After so many failed dials in a row a host is taken for dead. A standby then joins only one dial in `every`, to keep its budget. */
const DEAD = { after: 20, every: 4, kept: 4_096 };

/** The state of the connections to one host. It is forgotten with the last of them, and with the last strike. */
interface Destination<C> {
  readonly open: Set<C>;
  /** By mark. The uplink that has failed last comes last. */
  readonly strikes: Map<number, number>;
  cancelForget?: () => void;
  cancelLeave?: (() => void) | undefined;
}

interface Binding extends Contender {
  readonly host: string;
  readonly address: string;
  readonly isPooled: boolean;
  /** The bytes that were sent before the last judged answer. A connection that has sent no more since then is idle. */
  answered?: number;
  isDraining?: boolean;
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
  /** Outlives a connection, which may close before its answer is judged. Those that the race has closed are missing. */
  const bindings = new WeakMap<C, Binding>();
  const timers = new Set<() => void>();
  /** By address: the failed dials since the last connection. The address that was dialed longest ago comes first. */
  const failures = new Map<string, number>();
  /** The uplink that has last delivered starts first, so that a dead one delays only one connection. */
  let favourite: number | undefined;
  /** The addresses to which a standby has lately won despite its delay. A new session takes three dials, and only one should wait. */
  const wonByStandby = new Set<string>();

  function after(ms: number, run: () => void): () => void {
    const cancel = clock.after(ms, () => timers.delete(cancel) && run());
    timers.add(cancel);
    return () => void (timers.delete(cancel) && cancel());
  }

  function inOrder(host: string, address: string): (Contender & { readonly tier: number })[] {
    const strikes = destinations.get(host)?.strikes ?? new Map<number, number>();
    const struck = [...strikes.keys()];
    const declared = contenders(address);
    // Without uplinks the first detour, the host's own routing, is the ordinary way.
    const others = (detours?.(address) ?? []).map((mark, at) => {
      const isDetour = declared.length + at > 0;
      return { mark, standby: isDetour, isDetour };
    });
    return [...declared, ...others]
      .map((one) => ({ ...one, tier: (strikes.get(one.mark) ?? 0) >= STRIKES ? 2 : Number(one.standby) }))
      .sort(
        (a, b) =>
          a.tier - b.tier ||
          struck.indexOf(a.mark) - struck.indexOf(b.mark) ||
          Number(b.mark === favourite) - Number(a.mark === favourite),
      );
  }

  function race(
    order: ReturnType<typeof inOrder>,
    open: Open<C>,
    standbyAfterMs = STANDBY_AFTER_MS,
  ): Promise<[C, Contender]> {
    return new Promise((resolve, reject) => {
      const waiting = [...order];
      const running = new Set<AbortController>();
      let cancel = (): void => {};
      let isWon = false;
      let first: unknown;
      const startNextAfter = (tier: number | undefined): void => {
        cancel();
        const next = waiting[0]?.tier;
        if (next === undefined || isWon) return;
        cancel = after(next === tier ? STAGGER_MS : next < 2 ? standbyAfterMs : STRUCK_AFTER_MS, startNext);
      };
      const abortAll = (): void => {
        for (const attempt of running) attempt.abort();
      };
      const startNext = (): void => {
        cancel();
        const one = waiting.shift();
        if (one === undefined) return void (running.size === 0 && reject(first));
        const attempt = new AbortController();
        running.add(attempt);
        startNextAfter(one.tier);
        open(one.mark, attempt.signal, () => startNextAfter(undefined)).then(
          (connection) => {
            running.delete(attempt);
            if (isWon) return void connection.destroy();
            isWon = true;
            cancel();
            abortAll();
            resolve([connection, one]);
          },
          (error: unknown) => {
            running.delete(attempt);
            first ??= error;
            if (isWon) return;
            if (running.size === 0 || waiting[0]?.tier === one.tier) startNext();
            // This uplink is known to work, so the peer has refused. A dead uplink must not delay the next try by its whole timeout.
            else if (waiting.length === 0 && one.mark === favourite && one.mark !== order[0]?.mark)
              cancel = after(STANDBY_AFTER_MS, abortAll);
          },
        );
      };
      startNext();
    });
  }

  function destinationOf(host: string): Destination<C> {
    const destination: Destination<C> = destinations.get(host) ?? { open: new Set(), strikes: new Map() };
    destinations.set(host, destination);
    return destination;
  }

  function forgetIfIdle(host: string, destination: Destination<C>): void {
    if (destination.open.size > 0 || destination.strikes.size > 0) return;
    destination.cancelLeave?.();
    if (destinations.get(host) === destination) destinations.delete(host);
  }

  const bindingsOf = ({ open }: Destination<C>): Binding[] =>
    [...open].flatMap((one) => bindings.get(one) ?? []);

  function close({ open }: Destination<C>, which: (binding: Binding) => boolean): void {
    for (const connection of [...open]) {
      const binding = bindings.get(connection);
      if (binding && which(binding) && bindings.delete(connection)) connection.destroy();
    }
  }

  /** An active uplink that connects gets the next request. The other connections stay on the standby until that one is answered. */
  function leaveStandbys(host: string, address: string, destination: Destination<C>, open: Open<C>): void {
    if (destination.cancelLeave !== undefined || !bindingsOf(destination).some(({ standby }) => standby))
      return;
    destination.cancelLeave = after(LEAVE_EVERY_MS, async () => {
      const active = inOrder(host, address).filter(({ standby }) => !standby);
      const [probe, winner] = await race(active, open).catch(() => []);
      probe?.destroy();
      destination.cancelLeave = undefined;
      if (winner !== undefined) {
        destination.strikes.delete(winner.mark);
        favourite = winner.mark;
        wonByStandby.delete(address);
        close(destination, ({ standby, isPooled }) => standby && isPooled);
      }
      leaveStandbys(host, address, destination, open);
    });
  }

  /** Gossip repeats a request that was cut off, but a forwarded change cannot be repeated. */
  function drainStandbys(destination: Destination<C>): void {
    for (const connection of [...destination.open]) {
      const binding = bindings.get(connection);
      if (!binding?.standby) continue;
      const end = (): void => close(destination, (other) => other === binding);
      if (binding.isPooled || binding.answered === connection.bytesWritten) end();
      else if (!binding.isDraining) {
        binding.isDraining = true;
        after(DRAIN_MS, end);
      }
    }
  }

  function delivered({ host, mark, standby }: Binding): void {
    favourite = mark;
    const destination = destinations.get(host);
    if (destination === undefined) return;
    // An uplink that delivers after its strikes shows that the peer was at fault.
    if (destination.strikes.has(mark)) destination.strikes.clear();
    if (!standby) drainStandbys(destination);
    forgetIfIdle(host, destination);
  }

  function strike({ host, mark }: Binding, count: number): void {
    const destination = destinationOf(host);
    const { strikes } = destination;
    const sum = (strikes.get(mark) ?? 0) + count;
    strikes.delete(mark);
    strikes.set(mark, sum);
    destination.cancelForget?.();
    destination.cancelForget = after(FORGET_MS, () => {
      strikes.clear();
      forgetIfIdle(host, destination);
    });
    // They would fail one by one.
    close(destination, (binding) => binding.isPooled && binding.mark === mark);
  }

  const allBindings = (): Binding[] => [...destinations.values()].flatMap(bindingsOf);

  /** An open connection to any host shows that the active uplinks work. */
  function sparesStandbys(address: string): boolean {
    const failed = failures.get(address) ?? 0;
    return failed >= DEAD.after && failed % DEAD.every !== 0 && allBindings().some(({ standby }) => !standby);
  }

  return {
    /** `host` is the name or address in the URL. `isPooled`: the connection may be closed after a failure of any other. */
    async open(host: string, address: string, open: Open<C>, isPooled: boolean): Promise<C | undefined> {
      const all = inOrder(host, address);
      if (all.length === 0) return undefined;
      const isSpared = all[0]?.tier === 0 && sparesStandbys(address);
      const order = all.filter(({ standby, isDetour }) => !isSpared || !standby || isDetour);
      const failed = failures.get(address) ?? 0;
      failures.delete(address);
      failures.set(address, failed + 1);
      if (failures.size > DEAD.kept) failures.delete(failures.keys().next().value ?? address);
      const [connection, winner] = await race(
        order,
        open,
        wonByStandby.has(address) ? STAGGER_MS : undefined,
      );
      if (!winner.standby) wonByStandby.delete(address);
      else if (!wonByStandby.has(address)) {
        wonByStandby.add(address);
        after(SHORT_DELAY_FOR_MS, () => wonByStandby.delete(address));
      }
      failures.delete(address);
      const destination = destinationOf(host);
      bindings.set(connection, { ...winner, host, address, isPooled });
      destination.open.add(connection);
      connection.once('close', () => {
        destination.open.delete(connection);
        forgetIfIdle(host, destination);
      });
      leaveStandbys(host, address, destination, open);
      return connection;
    },
    /** Takes the result of a request on a connection. True if a foreign answer has put its uplink behind another one. */
    judge(connection: C, delivery: Delivery): boolean {
      const binding = bindings.get(connection);
      if (binding === undefined) return false;
      binding.answered = connection.bytesWritten;
      const wasStruck = (destinations.get(binding.host)?.strikes.get(binding.mark) ?? 0) >= STRIKES;
      if (delivery === 'peer') delivered(binding);
      else strike(binding, delivery === 'foreign' ? STRIKES : 1);
      return (
        delivery === 'foreign' &&
        !wasStruck &&
        inOrder(binding.host, binding.address).some(({ tier }) => tier < 2)
      );
    },
    /** The marks for a probe: the active uplinks, and a standby that is in use. */
    marksTo(address: string): number[] {
      const inUse = allBindings().map(({ mark }) => mark);
      const all = contenders(address);
      const hasActive = all.some(({ standby }) => !standby);
      return all
        .filter(({ mark, standby }) => !standby || !hasActive || inUse.includes(mark))
        .map(({ mark }) => mark);
    },
    hasDetour: (): boolean => allBindings().some(({ isDetour }) => isDetour),
    stop(): void {
      for (const cancel of timers) cancel();
      timers.clear();
    },
  };
}
