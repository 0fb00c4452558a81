import type { PeerId, ServiceId } from '../../events/brand.ts';
import type { Clock } from '../../events/clock.ts';
import type { AnyEvent, AnyNewEvent } from '../../events/envelope.ts';
import type { Log } from '../../events/log/contract.ts';
import type { DesiredFirewall, DesiredIptun } from '../../projections/desired/contract.ts';
import { desiredDigest } from '../../projections/desired/derive.ts';
import { timeOf } from '../../projections/stamp.ts';
import type { TunnelEngine } from '../engines/iptun/contract.ts';
import { recurring } from '../engines/recurring.ts';
import type { Outages } from '../engines/tproxy/outages.ts';
import type { LicensedDesire } from './license-gate.ts';

export interface FailoverDeps {
  readonly clock: Pick<Clock, 'after'>;
  readonly log: Pick<Log, 'subscribe'>;
  readonly outages: Outages;
  readonly tunnels: Pick<TunnelEngine, 'stats'>;
  readonly desire: Pick<LicensedDesire, 'desired' | 'digest'>;
  readonly record: (events: readonly AnyNewEvent[]) => void;
  readonly logger: { error(fields: object, text: string): void };
}

/** Since when no new connection of a service can be carried to its target, and why. */
export interface Unreachable {
  readonly since: string;
  readonly reason: string;
}

/** What is desired and may rest. */
interface Parts {
  readonly firewall: DesiredFirewall;
  readonly iptun: DesiredIptun;
}

/**
 * Lets the services that say `on_failure: direct` rest while their target is out of reach: the firewall sends their new
 * connections on directly, and what is not TCP once the tunnel is silent as well. What the engines find goes into the log
 * first, and what is desired follows from there.
 */
export interface Failover {
  start(): void;
  stop(): void;
  /** What is desired, the services or tunnels that rest marked; the same object while nothing changes. */
  desired<N extends keyof Parts>(name: N): Parts[N];
  digest(name: keyof Parts): string;
  /** Called when one is another because of what can be reached. Returns the way to end it. */
  onChanged(listener: (name: keyof Parts) => void): () => void;
  unreachable(service: ServiceId): Unreachable | undefined;
}

const LOOK_EVERY_MS = 1_000;
/** Both ends of a tunnel give a sign of life every 25 s (KEEPALIVE_MS of the engine). */
const TUNNEL_SILENT_MS = 30_000;

export function createFailover(deps: FailoverDeps): Failover {
  const { clock, log, outages, tunnels, desire, record, logger } = deps;
  const unreachable = new Map<ServiceId, Unreachable>();
  const passedBy = new Set<PeerId>();
  const listeners = new Set<(name: keyof Parts) => void>();
  let unfollow = (): void => {};
  const laid = new Map<
    keyof Parts,
    { readonly over: Parts[keyof Parts]; readonly desired: Parts[keyof Parts] }
  >();

  const changed = (name: keyof Parts): void => {
    laid.delete(name);
    for (const listener of listeners) listener(name);
  };

  const follow = (events: readonly AnyEvent[]): void => {
    const stale = new Set<keyof Parts>();
    for (const event of events) {
      const service = event.entity as ServiceId;
      const peer = event.entity as PeerId;
      if (event.type === 'service.unreachable') {
        unreachable.set(service, { since: timeOf(event.hlc), reason: event.data.reason });
        stale.add('firewall');
      } else if (event.type === 'service.reachable' && unreachable.delete(service)) stale.add('firewall');
      else if (event.type === 'tunnel.passed_by') {
        passedBy.add(peer);
        stale.add('iptun');
      } else if (event.type === 'tunnel.resumed' && passedBy.delete(peer)) stale.add('iptun');
    }
    for (const name of stale) changed(name);
  };

  const tell = (news: readonly AnyNewEvent[]): void => {
    if (news.length === 0) return;
    try {
      record(news);
    } catch (error) {
      // A full disk, say. The next look finds the same.
      logger.error({ err: error }, 'could not record which services can be carried');
    }
  };

  const lookAtServices = (): void => {
    const found = outages.review();
    // Nothing of it enters here any more: its target was removed, say, or another host is its source.
    for (const id of unreachable.keys()) if (!found.has(id)) unreachable.delete(id);
    const news: AnyNewEvent[] = [];
    for (const [id, reason] of found) {
      if ((reason !== null) === unreachable.has(id as ServiceId)) continue;
      news.push(
        reason === null
          ? { type: 'service.reachable', entity: id, data: {} }
          : { type: 'service.unreachable', entity: id, data: { reason } },
      );
    }
    tell(news);
  };

  /** A tunnel is shared by the services of a peer: while one of them must not go past it, none does. */
  const lookAtTunnels = (): void => {
    const resting = new Set(
      desired('firewall').services.flatMap(({ rests, service_id }) => (rests === true ? [service_id] : [])),
    );
    if (resting.size === 0 && passedBy.size === 0) return;
    const entering = new Set(desire.desired('firewall').services.map(({ service_id }) => service_id));
    const heard = new Map(tunnels.stats().peers.map(({ peerId, heardAgoMs }) => [peerId, heardAgoMs]));
    const silent = desire.desired('iptun').peers.flatMap(({ peer_id, services }) => {
      const own = services.filter(({ service_id }) => entering.has(service_id));
      const rests = own.length > 0 && own.every(({ service_id }) => resting.has(service_id));
      return rests && (heard.get(peer_id) ?? Number.POSITIVE_INFINITY) >= TUNNEL_SILENT_MS ? [peer_id] : [];
    });
    tell([
      ...silent
        .filter((peer) => !passedBy.has(peer))
        .map((entity) => ({ type: 'tunnel.passed_by', entity, data: {} }) as const),
      ...[...passedBy]
        .filter((peer) => !silent.includes(peer))
        .map((entity) => ({ type: 'tunnel.resumed', entity, data: {} }) as const),
    ]);
  };

  const looks = recurring(clock, LOOK_EVERY_MS, () => {
    lookAtServices();
    lookAtTunnels();
  });

  const lay: { readonly [N in keyof Parts]: (over: Parts[N]) => Parts[N] } = {
    firewall(over) {
      const services = marked(
        over.services,
        ({ on_failure, service_id }) => on_failure === 'direct' && unreachable.has(service_id),
      );
      return services === over.services ? over : { ...over, services };
    },
    iptun(over) {
      const peers = marked(over.peers, ({ peer_id }) => passedBy.has(peer_id));
      return peers === over.peers ? over : { ...over, peers };
    },
  };

  function desired<N extends keyof Parts>(name: N): Parts[N] {
    const over: Parts[N] = desire.desired(name);
    const known = laid.get(name);
    if (known?.over === over) return known.desired as Parts[N];
    const made = lay[name](over);
    laid.set(name, { over, desired: made });
    return made;
  }

  return {
    start() {
      unfollow = log.subscribe(follow);
      looks.start();
    },
    stop() {
      looks.stop();
      unfollow();
    },
    desired,
    digest(name) {
      const made = desired(name);
      return made === desire.desired(name) ? desire.digest(name) : desiredDigest(name, made);
    },
    onChanged(listener) {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
    unreachable: (service) => unreachable.get(service),
  };
}

/** With `rests` on those that do; the same list when none does. */
function marked<T extends object>(list: readonly T[], rests: (one: T) => boolean): readonly T[] {
  return list.some(rests) ? list.map((one) => (rests(one) ? { ...one, rests: true as const } : one)) : list;
}
