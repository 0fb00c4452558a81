/** This host's attached networks in the past, and the periods in which one took part of a route. Both come from `networks.changed`. */

import type { EventData } from '../../events/catalogue.ts';
import type { AnyEvent, ArcticEvent } from '../../events/envelope.ts';
import type { LogReader } from '../../events/log/contract.ts';
import { happenedAt } from '../../events/time/event-time.ts';
import {
  type DampedLog,
  summariesAfter,
  surroundings,
  unpackSummary,
  withoutRepeats,
} from '../../events/time/flapping.ts';
import type { Work } from '../../src/scheduling/slices.ts';
import type { Position } from '../../src/vocabulary/brand.ts';
import { overlaps } from '../../src/vocabulary/net/route-choice.ts';
import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import type { Moment } from '../../src/vocabulary/time/moment.ts';
import { localLapse, type Period } from '../../src/vocabulary/time/period.ts';
import { isOlder } from '../../src/vocabulary/version.ts';
import type { LocalNetwork } from '../desired/local-networks.ts';
import { type EventMark, markOf } from './event-mark.ts';
import { createMerge } from './ordered-merge.ts';

export type NetworkLog = DampedLog & Pick<LogReader, 'head' | 'positionAt'>;
type Recorded = EventData['networks.changed'];
type Change = ArcticEvent<'networks.changed'>;

const CHANGED = ['networks.changed'];
const NONE: Recorded = { networks: [], taken: [] };

/** A place in the log. Without a time it lies before the damped events of its position. */
interface Place {
  readonly position: Position;
  readonly ms?: number;
}

const placeOf = (log: NetworkLog, moment: Moment | undefined, edge: 'first' | 'last' = 'last'): Place =>
  moment === undefined
    ? { position: log.head, ms: Number.POSITIVE_INFINITY }
    : 'position' in moment
      ? { position: Math.min(moment.position, log.head) as Position }
      : { position: log.positionAt(moment[edge]), ms: moment[edge] };

const isOlderStart = (event: AnyEvent): boolean =>
  event.type === 'agent.started' && isOlder(event.data.version, '1.10.0');

/** The run of an older agent voids the record before it, and has none itself. */
function recordAt(log: NetworkLog, place: Place): { readonly event?: Change; readonly isKnown: boolean } {
  const event = surroundings(log, place).before({ types: CHANGED }).next().value as Change | undefined;
  const range = { after: Math.floor(event?.position ?? 0) as Position, until: place.position };
  let isLastRun = true;
  for (const page of log.pages({ types: ['agent.started'], ...range, limit: 16 }, { reverse: true }))
    for (const start of page) {
      if (isOlderStart(start)) return { isKnown: !isLastRun };
      if (event === undefined) return { isKnown: true };
      isLastRun = false;
    }
  return event ? { event, isKnown: true } : { isKnown: false };
}

/** The networks that lay in a route at the end of a moment, by default now. Undefined while the agent was too old to record them. */
export function networksAt(log: NetworkLog, moment?: Moment): readonly LocalNetwork[] | undefined {
  const { event, isKnown } = recordAt(log, placeOf(log, moment));
  return isKnown ? (event?.data ?? NONE).networks : undefined;
}

/** The last position up to `until` at which `networksAt` is as at `position`. */
export function sameNetworksUntil(
  log: NetworkLog,
  position: Position,
  until: Position,
  areKnown: boolean,
): Position {
  const next = surroundings(log, { position }).next({ types: CHANGED });
  const last = Math.min(until, Math.ceil(next?.position ?? Number.POSITIVE_INFINITY) - 1) as Position;
  for (const page of log.pages({ types: ['agent.started'], after: position, until: last, limit: 16 })) {
    const start = page.find((one) => !areKnown || isOlderStart(one));
    if (start) return (start.position - 1) as Position;
  }
  return last;
}

/** The record that a new run continues. Undefined if a crash has left it only in a summary, where later readers would miss it. */
export function writtenNetworks(log: NetworkLog): Recorded | undefined {
  const { event } = recordAt(log, placeOf(log, undefined));
  return event === undefined ? NONE : Number.isInteger(event.position) ? event.data : undefined;
}

export interface NetworkChange {
  readonly kind: 'added' | 'removed';
  readonly cidr: string;
  readonly interface: string;
  /** The last record between the two moments. */
  readonly event: EventMark;
}

/** Either moment may be the later one. */
export function networksBetween(
  log: NetworkLog,
  from: Moment | undefined,
  to: Moment | undefined,
): readonly NetworkChange[] {
  const [was, is] = [recordAt(log, placeOf(log, from)), recordAt(log, placeOf(log, to))];
  const last = (was.event?.position ?? 0) > (is.event?.position ?? 0) ? was.event : is.event;
  if (last === undefined || !was.isKnown || !is.isKnown) return [];
  const position = Math.floor(last.position) as Position;
  const event = { ...markOf(last), position, time: isoTime(happenedAt(log, last)) };
  const onlyIn = (kind: NetworkChange['kind'], { networks } = NONE, other = NONE) =>
    networks
      .filter(
        (one) => !other.networks.some((same) => same.cidr === one.cidr && same.interface === one.interface),
      )
      .map((one) => ({ kind, cidr: one.cidr, interface: one.interface, event }));
  const [before, after] = [was.event?.data, is.event?.data];
  return [...onlyIn('removed', before, after), ...onlyIn('added', after, before)];
}

/** The position before the start of every period that lasts at a place. */
function* beginningOf(log: NetworkLog, place: Place): Work<Position> {
  if (!recordAt(log, place).event?.data.taken.length) return place.position;
  for (const page of log.pages({ types: CHANGED, until: place.position, limit: 16 }, { reverse: true })) {
    const calm = page.find((event) => (event as Change).data.taken.length === 0);
    if (calm) return calm.position;
    yield;
  }
  return 0 as Position;
}

export interface LocalQuestion {
  /** Ids; by default every service. */
  readonly services?: readonly string[] | undefined;
  readonly since?: Moment | undefined;
  readonly until?: Moment | undefined;
  /** Only the local networks that overlap this one. */
  readonly network?: string | undefined;
}

/** Those that overlap the range, each whole. The saved guard spares a network too, so a period outlasts a stop of the agent. */
export function* localPeriods(log: NetworkLog, question: LocalQuestion): Work<readonly Period[]> {
  const { services, network, since } = question;
  if (services?.length === 0 || log.pages({ types: CHANGED, limit: 1 }).next().value?.[0] === undefined)
    return [];
  const first = since && placeOf(log, since, 'first');
  const last = placeOf(log, question.until);
  const isAfter = ({ position, ms }: Place, event: AnyEvent): boolean =>
    event.position >= position + 1 ||
    (event.position > position && (ms === undefined || happenedAt(log, event) > ms));
  const after = first ? yield* beginningOf(log, first) : (0 as Position);

  function* damped() {
    for (const summary of summariesAfter(log, after))
      yield unpackSummary(log, summary, { types: CHANGED, after });
  }
  const merge = createMerge<AnyEvent>();
  merge.add(withoutRepeats(log, log.pages({ types: [...CHANGED, 'agent.started'], after })));
  merge.add(damped());

  const wanted = services && new Set(services);
  const counts = ({ service_id, cidr }: Recorded['taken'][number]): boolean =>
    wanted?.has(service_id) !== false && (network === undefined || overlaps(cidr, network));
  const open = new Map<string, Period>();
  const periods: Period[] = [];
  for (let event = yield* merge.next(); event !== undefined; event = yield* merge.next()) {
    const isPast = isAfter(last, event);
    if (isPast && open.size === 0) break;
    const { taken } = event.type === 'networks.changed' ? event.data : NONE;
    if (event.type === 'agent.started' && !isOlderStart(event)) continue;
    const time = isoTime(happenedAt(log, event));
    const now = new Map(taken.filter(counts).map((one) => [JSON.stringify(one, KEY), one]));
    for (const [key, period] of open) {
      if (now.has(key)) continue;
      open.delete(key);
      if (time > period.from && (!first || isAfter(first, event))) periods.push({ ...period, until: time });
    }
    for (const [key, one] of isPast ? [] : now)
      if (!open.has(key))
        open.set(key, { service_id: one.service_id, ...localLapse(one), from: time, until: null });
    yield;
  }
  return [...periods, ...open.values()];
}

const KEY = ['service_id', 'cidr', 'interface', 'on_failure'];
