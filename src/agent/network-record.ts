/**
 * Records the local networks that lie in this host's routes, whenever they change. The damper packs the events of a flapping port.
 * Containers get ever new interfaces, which it cannot pack, so their churn is absorbed here.
 */
import { isDeepStrictEqual } from 'node:util';
import { MAX_RECORDED } from '../../events/catalogue/networks.ts';
import type { EventData } from '../../events/catalogue.ts';
import type { AnyNewEvent } from '../../events/envelope.ts';
import { CALM_MS } from '../../events/time/flapping.ts';
import type { LocalNetwork } from '../../projections/desired/local-networks.ts';
import { isInternalInterface } from '../../projections/desired/site-networks.ts';
import { type NetworkLog, writtenNetworks } from '../../projections/history/host-networks.ts';
import type { Views } from '../../projections/views.ts';
import type { Desired, TakenNetwork } from '../desired-state/contract.ts';
import { reviewNetworks } from '../desired-state/taken-networks.ts';
import { inSlices } from '../scheduling/slices.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import type { Clock } from '../vocabulary/clock.ts';

type Recorded = EventData['networks.changed'];

export interface NetworkRecordDeps {
  readonly clock: Pick<Clock, 'after' | 'monotonic'>;
  readonly log: NetworkLog;
  readonly views: Pick<Views, 'services'>;
  readonly desired: Pick<Desired, 'catchUp' | 'coveringRoutes' | 'part' | 'onChanged'>;
  readonly record: (events: readonly AnyNewEvent[]) => void;
  readonly logger: { error(fields: object, text: string): void };
}

/** After so many events within `CALM_MS`, a container network that takes nothing stays on record until it has been gone for that long. */
const BURST = 6;

export function createNetworkRecord({ clock, log, views, desired, record, logger }: NetworkRecordDeps) {
  let last: Recorded | undefined;
  let taken: readonly TakenNetwork[] = [];
  let writtenAt: readonly number[] = [];
  /** By the CIDR of a container network that has vanished and is still on record. */
  const goneAt = new Map<string, number>();
  let cancelExpiry: (() => void) | undefined;
  let unsubscribe: (() => void) | undefined;
  let turn = Promise.resolve();
  let isQueued = false;

  /** The record errs towards "stayed local", which never calls plaintext encrypted. */
  function withLingering(present: readonly LocalNetwork[]): readonly LocalNetwork[] {
    const now = clock.monotonic();
    writtenAt = writtenAt.filter((ms) => now - ms < CALM_MS);
    const isChurning = writtenAt.length >= BURST || goneAt.size > 0;
    const takers = new Set(
      [...taken.map(({ network }) => network), ...(last?.taken ?? [])].map(({ cidr }) => cidr),
    );
    const isHarmless = (one: LocalNetwork) => isInternalInterface(one.interface) && !takers.has(one.cidr);
    const since = new Map(goneAt);
    goneAt.clear();
    const kept = (isChurning ? (last?.networks ?? []) : []).filter(isHarmless).filter(({ cidr }) => {
      const again = present.filter((one) => one.cidr === cidr);
      if (again.length > 0) return again.every(isHarmless);
      if (now - (since.get(cidr) ?? now) < CALM_MS) goneAt.set(cidr, since.get(cidr) ?? now);
      return goneAt.has(cidr);
    });
    cancelExpiry?.();
    if (goneAt.size > 0) cancelExpiry = clock.after(Math.min(...goneAt.values()) + CALM_MS - now, refresh);
    const keyOf = (one: LocalNetwork): string =>
      `${takers.has(one.cidr) ? 0 : 1} ${one.cidr} ${one.interface}`;
    // The networks that take traffic come first, in case the list is cut.
    return [...kept, ...present.filter(({ cidr }) => !kept.some((one) => one.cidr === cidr))].sort((a, b) =>
      keyOf(a) < keyOf(b) ? -1 : 1,
    );
  }

  async function review(): Promise<void> {
    await desired.catchUp();
    isQueued = false;
    const { classes } = desired.part('firewall');
    const found = await inSlices(
      reviewNetworks(desired.coveringRoutes(), classes, (id) => views.services.get(id)),
    );
    if (unsubscribe === undefined) return;
    taken = found.taken.slice(0, MAX_RECORDED.taken);
    const data: Recorded = {
      networks: withLingering(found.networks)
        .slice(0, MAX_RECORDED.networks)
        .map(({ leads_to, next_hops, ...one }) => ({
          ...one,
          leads_to: leads_to.slice(0, MAX_RECORDED.peers) as PeerId[],
          ...(next_hops && { next_hops: [...next_hops] }),
        })),
      taken: taken.map(({ route: { service_id }, on_failure, network }) => ({
        service_id,
        on_failure,
        cidr: network.cidr,
        interface: network.interface,
      })),
    };
    if (isDeepStrictEqual(data, last)) return;
    last = data;
    writtenAt = [...writtenAt.slice(1 - BURST), clock.monotonic()];
    record([{ type: 'networks.changed', entity: log.origin, data }]);
  }

  function refresh(): Promise<void> {
    if (isQueued) return turn;
    isQueued = true;
    turn = turn.then(review).catch((error: unknown) => {
      isQueued = false;
      logger.error({ err: error }, 'could not record the networks of this host');
    });
    return turn;
  }

  return {
    /** As on record. */
    taken: (): readonly TakenNetwork[] => taken,
    start(): Promise<void> {
      last = writtenNetworks(log);
      unsubscribe = desired.onChanged((name) => name === 'firewall' && void refresh());
      return refresh();
    },
    stop(): Promise<void> {
      unsubscribe?.();
      unsubscribe = undefined;
      cancelExpiry?.();
      return turn;
    },
  };
}
