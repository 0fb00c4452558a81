/** The availability of a site, from the outages and the records of its gateways. Pure. */
import type { RosterSite } from '../verdict/roster.ts';
import { lengthOf, overlapOf, type Stretch, stretchOf, within, without } from './stretches.ts';

/** The worst first. `possibly_down`: the time belongs to an outage, but nothing proves that the host was silent then. */
const STATES = ['down', 'possibly_down', 'unknown', 'available'] as const;
type State = (typeof STATES)[number];

export interface HostState extends Stretch {
  readonly state: Exclude<State, 'available'>;
  /** `lan`: it could not deliver to its LAN, or its firewall passed no client. */
  readonly cause?: 'unheard' | 'lan';
  /** Only the silence of its links shows this, and a direct path does not count as a link. */
  readonly isSilence?: true;
}

/** Milliseconds in each state, and the number of outages. */
export type Availability = Readonly<Record<State | 'outages', number>>;

/**
 * A gateway is in the worst of its states, and a site in the best state of its gateways. A site without a gateway is down.
 * @param gateways the times in which each host served the site
 * @param statesOf gives the states of one host, in any order
 */
export function availabilityOf(
  life: Stretch,
  gateways: readonly (Stretch & { readonly peer_id: string })[],
  statesOf: (peer_id: string) => readonly HostState[],
) {
  /** The times in which every gateway that serves the site has such a state. */
  const inAll = (counts: (one: HostState) => boolean) =>
    without([life], ...gateways.map((one) => without([one], statesOf(one.peer_id).filter(counts))));
  const down = inAll(({ state }) => state === 'down');
  const out = inAll(({ state }) => state !== 'unknown');
  const lacking = inAll(() => true);
  const unheard = inAll(({ state, cause }) => state !== 'unknown' && cause !== 'lan');
  const worst = [down, out, lacking].findIndex((all) => all.at(-1)?.until === life.until);
  return {
    down: lengthOf(down),
    possibly_down: lengthOf(out) - lengthOf(down),
    unknown: lengthOf(lacking) - lengthOf(out),
    available: lengthOf([life]) - lengthOf(lacking),
    outages: out.length,
    /** Oldest first. */
    times: out.map(
      (one) => ({ ...one, cause: within([one], unheard).length > 0 ? 'unheard' : 'lan' }) as const,
    ),
    /** At the end of `life`. */
    state: STATES[worst] ?? 'available',
  };
}

/** The partner of a gateway that holds the site's shared address gets no traffic, so it cannot make up for that one's LAN. */
export const withHolders =
  (statesOf: (peer_id: string) => readonly HostState[], site: RosterSite | undefined) =>
  (peer_id: string): readonly HostState[] => [
    ...statesOf(peer_id),
    ...(site?.holders ?? []).flatMap((held) =>
      statesOf(held.id).flatMap((one) =>
        one.cause === 'lan' ? { ...one, ...overlapOf(one, stretchOf(held)) } : [],
      ),
    ),
  ];
