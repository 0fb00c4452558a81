/** The names, memberships and ends of services that a log has seen, each dated by when its change was made. */
import type { AnyEvent } from '../../events/envelope.ts';
import type { NameOf } from '../../events/text/describe.ts';
import { sorting, type Work } from '../../src/scheduling/slices.ts';
import { isoTime, timeOf } from '../../src/vocabulary/time/hlc.ts';
import { compareStamps } from '../folds/stamp.ts';
import { connectionsIn } from '../sites/stored-connections.ts';
import { hasDeparted } from '../sites/view.ts';
import type { Plan, Roster } from '../verdict/roster.ts';
import type { Views } from '../views.ts';
import { impliedPages, type ServiceLog, servicePages } from './service-events.ts';

const JOINS = ['peer.registered', 'peer.admitted'];
const ENDS = ['peer.left', 'peer.removed', 'service.deleted'];
const SETTINGS = ['peer.updated', 'service.created', 'service.updated', 'service.fallbacks_set'];

const HUBS = ['site.layout_set', 'site.standby_hub_set'];

interface Life {
  from: string;
  until: string | null;
  readonly names: { readonly name: string; readonly from: string; until: string | null }[];
  readonly plans: Plan[];
}

function follow(life: Life, { type, data }: AnyEvent, time: string): void {
  if (ENDS.includes(type)) life.until ??= time;
  if (type === 'peer.admitted' || (type === 'service.created' && life.plans.length > 0)) life.until = null;
  const last = life.names.at(-1);
  if ('name' in data && typeof data.name === 'string' && data.name !== last?.name) {
    if (last) last.until = time;
    life.names.push({ name: data.name, from: time, until: null });
  }
  if (!type.startsWith('service.')) return;
  const before = life.plans.at(-1);
  const [target = '', ...fallbacks] = before?.exits ?? [];
  const plan = {
    entry: ('source_peer_id' in data && data.source_peer_id) || (before?.entry ?? ''),
    exits: [
      ('target_peer_id' in data && data.target_peer_id) || target,
      ...('fallback_peer_ids' in data ? data.fallback_peer_ids : fallbacks),
    ],
    on_failure: ('on_failure' in data && data.on_failure) || before?.on_failure,
  };
  const keyOf = (one?: Omit<Plan, 'from'>) => [one?.entry, one?.exits, one?.on_failure].join(' ');
  if (keyOf(plan) !== keyOf(before)) life.plans.push({ from: time, ...plan });
}

/** Every peer, and the services of the range with their plans in it. */
export function* rosterIn(
  log: ServiceLog,
  views: Views,
  nameOf: NameOf,
  { since, until }: { readonly since: string; readonly until: string },
): Work<Roster> {
  const events: AnyEvent[] = [];
  for (const page of servicePages(log, {
    types: [...JOINS, ...ENDS, ...SETTINGS, ...HUBS, 'peer.gateway_activated'],
  })) {
    events.push(...page);
    yield;
  }
  const lives = new Map<string, Life>();
  const holders = new Map<string, { readonly id: string; readonly from: string; until: string | null }[]>();
  /** By type of event: the site that it named at the start of the range, and the later ones. */
  const hubs = new Map<string, readonly (string | null)[]>();
  for (const event of yield* sorting(events, compareStamps)) {
    const time = isoTime(timeOf(event.hlc));
    if (event.type === 'site.layout_set' || event.type === 'site.standby_hub_set') {
      const site = 'hub_id' in event.data ? event.data.hub_id : event.data.standby_hub_id;
      hubs.set(event.type, [...((time > since && hubs.get(event.type)) || []), site]);
      continue;
    }
    if (event.type === 'peer.gateway_activated') {
      const earlier = holders.get(event.data.site_id) ?? [];
      const last = earlier.at(-1);
      if (last) last.until = time;
      earlier.push({ id: event.entity, from: time, until: null });
      holders.set(event.data.site_id, earlier);
      continue;
    }
    const life = lives.get(event.entity) ?? { from: time, until: null, names: [], plans: [] };
    follow(life, event, time);
    lives.set(event.entity, life);
  }
  const thing = (id: string, { from, names }: Life, end: string | null) => ({
    ...{ id, name: nameOf(id) ?? id, from, until: end },
    ...(names.length > 1 && { names: names.map((one) => ({ ...one, until: one.until ?? end })) }),
  });
  const { all, layout } = views.sites();
  const gateways = Map.groupBy(views.peers.list(), ({ site_id }) => site_id);
  const links = new Set<string>(connectionsIn(views).map(({ service }) => service.id));
  for (const page of impliedPages(log, { types: ['service.created'] }))
    for (const { entity } of page) links.add(entity);
  const sites = all.map(({ id, name }) => ({
    ...{ id, name, is_hub: id === layout?.hub_id },
    ...(!hubs.values().some((all) => all.includes(id)) && ({ is_branch: true } as const)),
    gateway_ids: gateways.get(id)?.map((one) => one.id) ?? [],
    holders: holders.get(id)?.filter((one) => (one.until ?? since) >= since) ?? [],
  }));
  return {
    ...(sites.length > 0 && { sites }),
    // The views know which departures count.
    members: views.peers.list().flatMap((peer) => {
      const life = lives.get(peer.id);
      return life ? thing(peer.id, life, hasDeparted(peer) ? (life.until ?? life.from) : null) : [];
    }),
    services: [...lives]
      .filter(([id, life]) => id.startsWith('svc_') && life.from <= until && (life.until ?? since) >= since)
      .map(([id, life]) => ({
        ...thing(id, life, life.until),
        ...(links.has(id) && ({ is_site_service: true } as const)),
        plans: life.plans.filter(
          ({ from }, at) => (from ?? '') <= until && (life.plans[at + 1]?.from ?? until) >= since,
        ),
      })),
  };
}
