/** The agent's one resolver of its peers' names. An address that has worked for gossip or for traffic comes first for both. */
import { isIP } from 'node:net';
import { isDeepStrictEqual } from 'node:util';
import type { Resolver } from '../kernel/contract.ts';
import type { Clock } from '../vocabulary/clock.ts';

export interface ResolverDeps {
  readonly clock: Pick<Clock, 'monotonic'>;
  /** All addresses of a name. Rejects if there is none. `known` is the address that comes first so far. */
  readonly lookup: (host: string, known: string | undefined) => Promise<readonly string[]>;
  /** The addresses from before this start. */
  readonly remembered?: ReadonlyMap<string, readonly string[]>;
  /** The addresses of a name, or their order, have changed. */
  readonly changed: (host: string) => void;
  /** A `refresh` has failed. */
  readonly failed: (host: string, error: unknown) => void;
}

/** Least time between a lookup of a name and a `refresh`, ms: less than a connection waits for a link. */
const REFRESH_MS = 2_000;
/** Operators and joining peers supply names. Beyond this number the oldest is forgotten. */
const MOST_NAMES = 20_000;

interface Name {
  /** Outlives a failed lookup, so an outage of the name server takes no peer away. */
  addresses: readonly string[];
  askedAt: number;
  failure?: string | undefined;
  asking?: Promise<void> | undefined;
}

export function createResolver({ clock, lookup, remembered, changed, failed }: ResolverDeps): Resolver {
  const names = new Map<string, Name>();
  for (const [host, addresses] of remembered ?? [])
    names.set(host, { addresses, askedAt: Number.NEGATIVE_INFINITY });
  const known: Resolver['known'] = (host) => (isIP(host) === 0 ? (names.get(host)?.addresses ?? []) : [host]);

  function store(host: string, name: Name, addresses: readonly string[]): void {
    if (isDeepStrictEqual(addresses, name.addresses)) return;
    name.addresses = addresses;
    changed(host);
  }

  function ask(host: string): Promise<void> {
    const name = names.get(host) ?? { addresses: [], askedAt: 0 };
    for (const oldest of names.set(host, name).keys()) {
      if (names.size <= MOST_NAMES) break;
      names.delete(oldest);
    }
    if (name.asking !== undefined) return name.asking;
    name.askedAt = clock.monotonic();
    name.asking = lookup(host, name.addresses[0])
      .catch((error: NodeJS.ErrnoException) => {
        name.failure = error.code ?? 'EAI_FAIL';
        throw error;
      })
      .then((found) => {
        name.failure = undefined;
        // Name servers rotate their answers, so known addresses keep their order.
        const kept = name.addresses.filter((address) => found.includes(address));
        store(host, name, [...new Set([...kept, ...found])]);
      })
      .finally(() => {
        name.asking = undefined;
      });
    return name.asking;
  }

  function refresh(host: string): void {
    const name = names.get(host);
    const isRecent = name && (name.asking !== undefined || clock.monotonic() - name.askedAt < REFRESH_MS);
    if (isIP(host) === 0 && !isRecent) ask(host).catch((error: unknown) => failed(host, error));
  }

  return {
    known,
    refresh,
    async lookup(host) {
      if (known(host).length === 0) await ask(host);
      else refresh(host);
      return known(host);
    },
    failure: (host) => names.get(host)?.failure,
    prefer(host, address) {
      const name = names.get(host);
      if (name?.addresses.includes(address)) store(host, name, [...new Set([address, ...name.addresses])]);
    },
  };
}
