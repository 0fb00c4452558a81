/**
 * Chooses the one address of each peer at which the relay and the tunnel dial it. Time, names and probes are passed in.
 *
 * Traffic begins at the recorded address. A doubt starts a search, which probes in rounds: the address in use first, and the others
 * only if it hesitates. Another address wins a round if it answers over more transports, those of the address in use included.
 * One round decides nothing, because an outage of all addresses may have ended between two probes.
 *
 * Only addresses from the log or from a handshake are probed, and only the holder of the session key can attract traffic. No probe is sent at rest.
 */
import { BlockList, isIPv6 } from 'node:net';
import { isDeepStrictEqual } from 'node:util';
import type { Resolver } from '../kernel/contract.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import type { Clock } from '../vocabulary/clock.ts';
import type { DataEndpoint, DataPort } from '../vocabulary/net/data-ports.ts';

export type Resolved = Required<DataEndpoint>;

export interface AddressChoiceDeps {
  readonly clock: Pick<Clock, 'after' | 'monotonic'>;
  /** The recorded address first. Empty for an unknown peer. */
  readonly listed: (peer: PeerId) => readonly DataEndpoint[];
  readonly resolver: Pick<Resolver, 'known' | 'refresh' | 'prefer'>;
  /** Reports each transport over which the holder of the peer's session key answers. Ends by itself. */
  readonly probe: (peer: PeerId, at: Resolved, proved: (over: DataPort['protocol']) => void) => void;
  /** A search has moved the traffic. `from` is undefined if no name had resolved before. */
  readonly moved: (peer: PeerId, from: Resolved | undefined, to: Resolved) => void;
  /** `of` may give another result. */
  readonly changed: () => void;
}

export interface AddressChoice {
  /** For a peer that has traffic. Undefined until one of its names resolves. */
  of(peer: PeerId): Resolved | undefined;
  /** The same, but undefined for a peer that never had traffic. */
  inUse(peer: PeerId): Resolved | undefined;
  /** The address in use may be silent. Cheap, and harmless if wrong. */
  doubt(peer: PeerId): void;
  /** The resolver has news of this name. */
  resolved(host: string): void;
  stop(): void;
}

/** The address in use is probed alone for so long, ms. On most lines a false doubt then costs one probe. */
const HEAD_START_MS = 300;
/** A round ends so long after the first answer of another address, ms. Two rounds outlast TCP's repetition of a lost SYN. */
const GRACE_MS = 600;
/** A round without such an answer ends after this time, ms: two round trips of a slow satellite link. */
const ROUND_MS = 2_500;
/** Rounds in a row that another address must win. One that still answers over a transport may just be losing packets. */
const WINS = { overSilent: 2, overPartial: 5 };
/** While nothing answers, rounds follow each other for so long after the last doubt, ms. Then the pauses grow without limit. */
const EAGER_MS = 10_000;
/** Least pause between two searches, ms. */
const REST_MS = 1_000;
const MOST_PROBED = 16;

/** These lead to this host or its link, whatever a peer announces. */
const NEVER_PROBED = new BlockList();
for (const cidr of '0.0.0.0/8 127.0.0.0/8 169.254.0.0/16 224.0.0.0/3 ::/127 fe80::/10 ff00::/8'.split(' ')) {
  const [network = '', length] = cidr.split('/');
  NEVER_PROBED.addSubnet(network, Number(length), isIPv6(network) ? 'ipv6' : 'ipv4');
}

export const leadsToPeers = (ip: string): boolean => !NEVER_PROBED.check(ip, isIPv6(ip) ? 'ipv6' : 'ipv4');

type Proofs = Set<DataPort['protocol']>;
const isComplete = (proofs: Proofs): boolean => proofs.size === 2;
const beats = (other: Proofs, own: Proofs): boolean =>
  other.size > own.size && [...own].every((over) => other.has(over));
const keyOf = ({ ip, tproxy_port }: Resolved): string => `${ip} ${tproxy_port}`;

interface Choice {
  readonly peer: PeerId;
  /** The recorded address when it last resolved. */
  recorded?: DataEndpoint;
  current?: Resolved;
  doubtedAt: number;
  restsUntil: number;
  /** `waiting`: between two rounds. */
  phase: 'settled' | 'waiting' | 'probing';
  /** Ends the wait or the round. */
  cancel: () => void;
}

/** The rounds that other addresses have won in a row, and the answers of the address in use during them. */
interface Streak {
  readonly wins: ReadonlyMap<string, number>;
  readonly own: Proofs;
}

export function createAddressChoice(deps: AddressChoiceDeps): AddressChoice {
  const { clock, listed, resolver, probe } = deps;
  const choices = new Map<PeerId, Choice>();
  let stopped = false;

  const addressesOf = (at: DataEndpoint): Resolved[] => resolver.known(at.host).map((ip) => ({ ...at, ip }));

  /** A new recorded address needs no proof: the operator or the peer has said where traffic belongs. */
  function follow(choice: Choice): Resolved | undefined {
    const [recorded] = listed(choice.peer);
    if (recorded === undefined) {
      settle(choice);
      choices.delete(choice.peer);
      return undefined;
    }
    if (isDeepStrictEqual(recorded, choice.recorded)) return choice.current;
    const [first] = addressesOf(recorded);
    if (first !== undefined) {
      settle(choice);
      choice.recorded = recorded;
      choice.current = first;
    }
    if (choice.phase === 'settled') doubt(choice);
    return choice.current;
  }

  function settle(choice: Choice): void {
    choice.cancel();
    choice.phase = 'settled';
  }

  function wait(choice: Choice, ms: number): void {
    choice.cancel();
    choice.phase = 'waiting';
    choice.cancel = clock.after(ms, () => round(choice, { wins: new Map(), own: new Set() }));
  }

  function doubt(choice: Choice): void {
    choice.doubtedAt = clock.monotonic();
    if (!stopped && choice.phase !== 'probing')
      wait(choice, Math.max(0, choice.restsUntil - choice.doubtedAt));
  }

  function conclude(choice: Choice): void {
    settle(choice);
    choice.restsUntil = clock.monotonic() + REST_MS;
    // A name server that comes back tells nobody.
    if (choice.current === undefined) choice.doubtedAt = clock.monotonic();
    if (!isDeepStrictEqual(listed(choice.peer)[0], choice.recorded)) again(choice, REST_MS);
  }

  function again(choice: Choice, leastMs: number): void {
    wait(choice, Math.max(leastMs, (clock.monotonic() - choice.doubtedAt - EAGER_MS) / 2));
  }

  function round(choice: Choice, streak: Streak): void {
    const { peer, current } = choice;
    const endpoints = listed(peer);
    if (endpoints.length === 0) return void follow(choice);
    const begunAt = clock.monotonic();
    if (streak.wins.size === 0) for (const { host } of endpoints) resolver.refresh(host);
    const all = endpoints.flatMap(addressesOf);
    const isCurrent = (at: Resolved): boolean => current !== undefined && keyOf(at) === keyOf(current);
    const others = all
      .filter((at, index) => !isCurrent(at) && all.findIndex((one) => keyOf(one) === keyOf(at)) === index)
      .filter(({ ip }) => leadsToPeers(ip))
      .slice(0, MOST_PROBED)
      .map((at) => ({ at, proofs: new Set() as Proofs }));
    if (others.length === 0) return void conclude(choice);

    const timers = [clock.after(HEAD_START_MS, probeOthers), clock.after(ROUND_MS, judge)];
    let isOver = false;
    choice.phase = 'probing';
    choice.cancel = () => {
      isOver = true;
      for (const cancel of timers) cancel();
    };
    // An address that has left the list counts as silent.
    if (current !== undefined && all.some(isCurrent))
      probe(peer, current, (over) => {
        if (isComplete(streak.own.add(over)) && !isOver) conclude(choice);
      });

    function probeOthers(): void {
      for (const { at, proofs } of others)
        probe(peer, at, (over) => {
          proofs.add(over);
          if (!isOver) timers.push(clock.after(GRACE_MS, judge));
        });
    }

    function judge(): void {
      choice.cancel();
      const { own } = streak;
      const better = others
        .filter(({ proofs }) => beats(proofs, own))
        .sort((a, b) => b.proofs.size - a.proofs.size);
      const wins = new Map(better.map(({ at }) => [keyOf(at), (streak.wins.get(keyOf(at)) ?? 0) + 1]));
      const needed = own.size === 0 ? WINS.overSilent : WINS.overPartial;
      const winner = better.find(({ at }) => (wins.get(keyOf(at)) ?? 0) >= needed);
      if (winner !== undefined) move(choice, winner.at);
      else if (better.length > 0) round(choice, { wins, own });
      else if (own.size === 0) again(choice, 0);
      // The answer may be older than the doubt.
      else if (choice.doubtedAt > begunAt) again(choice, REST_MS);
      else conclude(choice);
    }
  }

  function move(choice: Choice, to: Resolved): void {
    const from = choice.current;
    choice.current = to;
    resolver.prefer(to.host, to.ip);
    conclude(choice);
    deps.moved(choice.peer, from, to);
    deps.changed();
  }

  return {
    of(peer) {
      const choice = choices.get(peer) ?? {
        peer,
        doubtedAt: 0,
        restsUntil: 0,
        phase: 'settled',
        cancel() {},
      };
      choices.set(peer, choice);
      return follow(choice);
    },
    inUse(peer) {
      const choice = choices.get(peer);
      return choice && follow(choice);
    },
    doubt(peer) {
      const choice = choices.get(peer);
      if (choice !== undefined) doubt(choice);
    },
    resolved(host) {
      for (const choice of choices.values()) {
        if (!listed(choice.peer).some((at) => at.host === host)) continue;
        doubt(choice);
        deps.changed();
      }
    },
    stop() {
      stopped = true;
      for (const choice of choices.values()) settle(choice);
    },
  };
}
