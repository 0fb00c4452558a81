/** The periods in which a host did not carry the services that enter there, or counted traffic on another way. Reads only the few events that bear on them. */

import { isDeepStrictEqual } from 'node:util';
import type { AnyEvent } from '../../events/envelope.ts';
import type { LogReader } from '../../events/log/contract.ts';
import {
  type DampedLog,
  summariesAfter,
  surroundings,
  unpackSummary,
  withoutRepeats,
} from '../../events/time/flapping.ts';
import {
  BOUNDARIES,
  type Gap,
  gapBetween,
  gapEndedBy,
  lastBoundary,
  lastSignOfLife,
  type RunLog,
} from '../../events/time/gaps.ts';
import { timesOf } from '../../events/time/two-times.ts';
import { sorting, type Work } from '../../src/scheduling/slices.ts';
import type { Cidr, Position } from '../../src/vocabulary/brand.ts';
import { OUTAGE_EVENTS } from '../../src/vocabulary/problems.ts';
import { MAX_NOTICE_MS } from '../../src/vocabulary/time/clock-steps.ts';
import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import type { Moment } from '../../src/vocabulary/time/moment.ts';
import { countedLapse, type Lapse, lapseText, type Period } from '../../src/vocabulary/time/period.ts';
import type { Exits, Fault, Verdict } from '../../src/vocabulary/verdict.ts';
import type { ServiceFacts } from '../verdict/facts.ts';
import type { ExitUse } from '../verdict/hubs.ts';
import { faultOfPeriod, findingsOf, verdictFrom } from '../verdict/verdict.ts';
import type { AuditedPeriod } from './audited-period.ts';
import { Carriage } from './carriage.ts';
import { PASSES } from './drift-history.ts';
import { eachEpisode, type Point, pointOf } from './episodes.ts';
import { exposuresOf } from './exposures.ts';
import { localPeriods } from './host-networks.ts';
import { createMerge } from './ordered-merge.ts';
import { CONNECTION_TYPES, servicePages } from './service-events.ts';

export type PeriodLog = DampedLog & RunLog & Pick<LogReader, 'claims' | 'positionAt'>;

export interface PeriodQuestion {
  /** Ids; by default every service. */
  readonly services?: readonly string[] | undefined;
  readonly since?: Moment | undefined;
  readonly until?: Moment | undefined;
  /**
   * Adds the periods in which a change had taken traffic out of a service: of all traffic, or of that to one network. They concern no
   * traffic that the service still has, so the verdict on the service lacks them. `problems`: traffic that never got a route
   * again was meant to lose it, so its period counts only in a range in which it begins. `possible`: the periods of an
   * audit and of the timeline, which do not depend on the range.
   */
  readonly exposed?: 'all' | 'problems' | 'possible' | Cidr | undefined;
  /** Only the traffic to this network counts as taken out: by a local network, and with `problems` or `possible` by a change. */
  readonly network?: Cidr | undefined;
  /** Adds the fields of `AuditedPeriod`, which no answer of the API has. */
  readonly isAudit?: boolean;
  /** Leaves out the periods that fail this test. */
  readonly counts?: (period: Period) => boolean;
  /** The newest so many; by default all. */
  readonly limit?: number | undefined;
}

export interface Periods {
  /** Those that overlap the range, each whole, oldest first. */
  readonly periods: readonly AuditedPeriod[];
  readonly period_count: number;
}

const NONE: Periods = { periods: [], period_count: 0 };

const MEMBERSHIP = [
  ...['cluster.created', 'cluster.initialised', 'license.installed'],
  ...['peer.registered', 'peer.admitted', 'peer.left', 'peer.removed'],
  ...['peer.gateway_activated', ...CONNECTION_TYPES],
];
const JOINING = ['peer.admitted', 'site.created', 'peer.site_set'];
const SETTINGS = ['service.created', 'service.updated', 'service.fallbacks_set', 'service.standby_use_set'];
/** Sets one of two states: the exit of TCP, or that of the tunnel. */
const SWITCH = 'service.exit_changed';
const OF_TUNNEL = ['tunnel.passed_by', 'tunnel.resumed'];
const OF_HOST = ['license.state_changed', 'guard.lifted'];
const FAILED = 'reconcile.failed';
const FIREWALL = 'reconciler:firewall';
const TUNNEL = 'reconciler:iptun';
const RECONCILERS = [FIREWALL, 'reconciler:tproxy', TUNNEL, 'reconciler:network'];

/** An event, or the beginning of a gap. */
type Step = AnyEvent | (Point & { readonly gap: Gap });

/** Steps in order of position. A page may be empty. */
type Pages = Iterable<readonly Step[]>;

/** A member can claim a pause, a step or a crash for any earlier time. The events that it recorded in that time still count. */
function lastEventIn(log: PeriodLog, { cause, from, end }: Gap): Point | undefined {
  if (end === undefined || !['agent_paused', 'clock_stepped', 'agent_crashed'].includes(cause))
    return undefined;
  const before = log.positionAt((log.recordedAt(end.position) ?? 0) - MAX_NOTICE_MS);
  const position = Math.min(before, end.position - 1) as Position;
  const ms = lastSignOfLife(log, position);
  return ms > from + MAX_NOTICE_MS
    ? { position: Math.min(position, log.positionAt(ms)) as Position, ms }
    : undefined;
}

/** The boundaries after a position, each behind the gap that it ends. */
function* runs(log: PeriodLog, after: Position): Pages {
  let begin = lastBoundary(log, after);
  const gapBefore = (end: AnyEvent | undefined): Step[] => {
    const gap = gapBetween(log, begin, end);
    if (gap === undefined) return [];
    const last = (end === undefined ? log.head : end.position - 1) as Position;
    // Most gaps hold no event, which spares the search.
    const reached = (log.recordedAt(last) ?? 0) <= gap.from ? last : Math.min(last, log.positionAt(gap.from));
    const start = (reached < last ? lastEventIn(log, gap) : undefined) ?? { position: reached, ms: gap.from };
    // Behind the damped events of that position.
    const position = (Math.max(start.position, begin?.position ?? 0) + 0.9999) as Position;
    return [{ position, ms: start.ms, gap }];
  };
  for (const page of log.pages({ types: BOUNDARIES, after, limit: 16 }))
    for (const end of page) {
      yield [...gapBefore(end), end];
      begin = end;
    }
  yield gapBefore(undefined);
}

/** The earlier local events that decide the state at a point. */
function* seeds(
  log: PeriodLog,
  point: Point,
  services: readonly string[],
  exits: Iterable<string>,
): Work<Step[]> {
  const around = surroundings(log, point);
  const last = (types: readonly string[], more = {}) => around.before({ types, ...more }).next().value ?? [];
  const found = BOUNDARIES.flatMap((type) => last([type]));
  const after = found.find(({ type }) => type === 'agent.started')?.position ?? (0 as Position);
  // The guard dates from the firewall's last pass, which may lie several runs back.
  const [pass] = [last([...PASSES, FAILED], { entity: FIREWALL })].flat();
  const passed = Math.floor(pass?.position ?? 0) as Position;
  if (passed < after) {
    const [first = []] = log.pages({ types: ['agent.started'], after: passed, limit: 1 });
    found.push(...(pass ? [pass] : []), ...first.filter(({ position }) => position < after));
  }
  const states = [
    ...RECONCILERS.flatMap((entity) => [PASSES, [FAILED]].map((types) => ({ entity, types }))),
    ...services.flatMap((entity) => OUTAGE_EVENTS.map((types) => ({ entity, types }))),
    ...[...exits].map((entity) => ({ entity, types: OF_TUNNEL })),
  ];
  for (const { types, entity } of states) {
    found.push(...[last(types, { entity, after })].flat());
    yield;
  }
  for (const entity of services) {
    const planes = new Set(['tcp', 'tunnel']);
    for (const event of around.before({ entity, types: [SWITCH], after })) {
      if (event.type === SWITCH && planes.delete(event.data.plane)) found.push(event);
      if (planes.size === 0) break;
      yield;
    }
  }
  return yield* sorting(found, (a, b) => a.position - b.position);
}

/** The ids of the services, every exit that they ever named, and the positions of their changes. */
function* partiesOf(log: PeriodLog, services: readonly string[] | undefined, scope: { entity?: string }) {
  const [entering, exits, changes] = [new Set<string>(), new Set<string>(), new Set<number>()];
  const wanted = services && new Set(services);
  for (const page of servicePages(log, { ...scope, types: SETTINGS })) {
    for (const { entity, data, position } of page) {
      if (wanted?.has(entity) === false) continue;
      changes.add(position);
      if ('source_peer_id' in data && data.source_peer_id === log.origin) entering.add(entity);
      if ('target_peer_id' in data && data.target_peer_id) exits.add(data.target_peer_id);
      if ('fallback_peer_ids' in data) for (const exit of data.fallback_peer_ids) exits.add(exit);
    }
    yield;
  }
  return { entering, exits, changes };
}

const withoutTime = ({ since: _, ...lapse }: Fault): Lapse => lapse;

/** A member can claim a gap for any earlier time, so the state by its other events matters too. */
const isBypassedInGap = (facts: ServiceFacts): boolean =>
  facts.gap !== 'log_ended' &&
  findingsOf({ ...facts, gap: undefined }).faults.some(({ traffic }) => traffic === 'direct');

const oldestFirst = (a: Period, b: Period) => (a.from < b.from ? -1 : Number(a.from > b.from));

interface Reading {
  /** Reads past the range until its periods have ended. Otherwise those have no `until`. */
  readonly followsToEnd?: boolean;
  /** Reads every event after this position, and only the seeds before it. By default the start of the range. */
  readonly after?: Position | undefined;
  /** Takes each use that overlaps the range. */
  readonly takeUse?: (use: ExitUse) => void;
}

interface Folded extends Periods {
  /** The facts after the last event that was read. */
  readonly carriage?: Carriage;
  /** Set if the seeds dated the start of a period: the position before the earliest such start. */
  readonly seededAfter?: Position | undefined;
}

function* fold(log: PeriodLog, question: PeriodQuestion, reading: Reading): Work<Folded> {
  const { services, limit = Number.POSITIVE_INFINITY } = question;
  const scope = services?.length === 1 ? { entity: services[0] as string } : {};
  if (services?.length === 0) return NONE;
  const { entering, exits, changes } = yield* partiesOf(log, services, scope);
  if (entering.size === 0) return NONE;
  const since = question.since && pointOf(log, question.since, 'first');
  const until = question.until && pointOf(log, question.until, 'last');
  const { followsToEnd, after = since?.position ?? (0 as Position) } = reading;
  let { takeUse } = reading;

  const merge = createMerge<Step>();
  const faults = [...OUTAGE_EVENTS.flat(), SWITCH];
  function* damped(): Pages {
    const filter = { ...scope, types: faults, after };
    for (const summary of summariesAfter(log, after))
      yield [filter, { types: [...OF_TUNNEL, FAILED, ...PASSES], after }]
        .flatMap((one) => unpackSummary(log, summary, one))
        .sort((a, b) => a.position - b.position);
  }
  merge.add(log.pages({ types: [...MEMBERSHIP, ...OF_HOST] }));
  merge.add(log.pages({ ...scope, types: SETTINGS }));
  const seeded = after > 0 ? yield* seeds(log, { position: after, ms: -1 }, [...entering], exits) : [];
  merge.add([seeded]);
  // A start ends every period, so the steps before it only build the state. A hub has several of them for each branch.
  const lastStart = seeded.findLast(
    (step) =>
      'type' in step && step.type === 'agent.started' && timesOf(log, step).effect <= (since?.ms ?? 0),
  );
  merge.add(runs(log, after));
  merge.add(withoutRepeats(log, log.pages({ ...scope, types: faults, after })));
  merge.add(withoutRepeats(log, log.pages({ types: [...OF_TUNNEL, FAILED], after })));
  merge.add(damped());
  const awaited = new Map<string, Position>();
  /** Passes are many, and only the first after a start or a failure matters. */
  const awaitPass = (entity: string, { position }: Step) => {
    const filter = { entity, types: PASSES, after: Math.floor(position) as Position, limit: 1 };
    const [pass] = log.pages(filter).next().value ?? [];
    if (pass === undefined || awaited.get(entity) === pass.position) return;
    awaited.set(entity, pass.position);
    merge.add([[pass]]);
  };

  const carriage = new Carriage(log.origin, log.claims());
  const open = new Map<string, { readonly lapse: Lapse; readonly from: number; readonly position: number }>();
  const used = new Map<string, ExitUse>();
  let seededAfter: Position | undefined;
  let periods: Period[] = [];
  let count = 0;
  function close(service_id: string, end: number | undefined): void {
    const { lapse, from = 0, position = 0 } = open.get(service_id) ?? {};
    open.delete(service_id);
    if (lapse === undefined || (end !== undefined && end <= Math.max(from, since?.ms ?? 0))) return;
    const period = {
      service_id,
      ...lapse,
      from: isoTime(from),
      until: end === undefined ? null : isoTime(end),
    };
    if (position <= after) seededAfter = Math.min(seededAfter ?? after, Math.ceil(position) - 1) as Position;
    if (question.counts?.(period) === false) return;
    count += 1;
    periods.push(period);
    if (periods.length >= 2 * limit) periods = periods.sort(oldestFirst).slice(-limit);
  }
  function use(service_id: string, now: Exits | null, ms: number): void {
    const before = used.get(service_id);
    if (before?.tcp === now?.tcp && before?.tunnel === now?.tunnel) return;
    if (before && ms > Math.max(Date.parse(before.from), since?.ms ?? 0))
      takeUse?.({ ...before, until: isoTime(ms) });
    if (now === null) used.delete(service_id);
    else
      used.set(service_id, { service_id, tcp: now.tcp, tunnel: now.tunnel, from: isoTime(ms), until: null });
  }
  function endUses(): void {
    for (const one of used.values()) takeUse?.(one);
    takeUse = undefined;
  }

  /** Traffic never meets a state between two events of one request, and each state costs as much as there are sites. */
  const unjudged: Record<'type' | 'entity', string>[] = [];
  const isOfOneRequest = (one: Step, next: Step): boolean =>
    !('gap' in one || 'gap' in next) &&
    next.stream === 'config' &&
    next.correlation_id === one.correlation_id &&
    timesOf(log, next).effect === timesOf(log, one).effect;
  let lastJoin = '';
  /** A join that arrives late may take the place of another member under the license. */
  function isOtherJoin(step: Step): boolean {
    if ('gap' in step || !JOINING.includes(step.type) || step.hlc < lastJoin) return false;
    lastJoin = step.hlc;
    if (step.type === 'peer.admitted' && step.data.readmits?.length) return false;
    return step.entity !== log.origin && !exits.has(step.entity) && !changes.has(step.position);
  }

  for (let step = yield* merge.next(); step !== undefined; step = yield* merge.next()) {
    const ms = 'gap' in step ? step.ms : timesOf(log, step).effect;
    // Damped events and gaps lie between two positions.
    const isPast =
      until !== undefined &&
      (step.position >= until.position + 1 ||
        (step.position > until.position && ms > until.ms - Number('gap' in step)));
    if (isPast) endUses();
    if (isPast && (!followsToEnd || open.size === 0)) break;
    if ('gap' in step) carriage.enterGap(step.gap);
    else carriage.apply(step, ms);
    const { type, entity } = 'gap' in step ? { type: 'gap', entity: '' } : step;
    if (type === 'agent.started') for (const reconciler of [FIREWALL, TUNNEL]) awaitPass(reconciler, step);
    if (type === FAILED) awaitPass(entity, step);
    // The seeds leave out the gap that these end.
    if (type === 'agent.started' || (!('gap' in step) && gapEndedBy(log, step)))
      for (const id of open.keys()) close(id, ms);
    if ((isOtherJoin(step) && unjudged.length === 0) || step.position < (lastStart?.position ?? 0)) continue;
    unjudged.push({ type, entity });
    const next = 'gap' in step || step.stream !== 'config' ? undefined : yield* merge.peek();
    if (next && isOfOneRequest(step, next) && next.position <= (until?.position ?? log.head)) continue;
    for (const id of carriage.concernedBy(unjudged.splice(0), entering)) {
      const facts = carriage.factsOf(id);
      const { faults: [fault] = [], exits: inUse = null } = facts ? findingsOf(facts) : {};
      if (takeUse) use(id, inUse, ms);
      const known = open.get(id)?.lapse;
      // A copy of the log may end with the very event that began an outage, which then has no length.
      const isCutShort = fault?.cause === 'log_ended' && known !== undefined && known.cause !== 'log_ended';
      const hidesBypass = question.isAudit && fault?.traffic === 'unknown' && facts && isBypassedInGap(facts);
      const lapse = fault && {
        ...withoutTime(fault),
        ...(hidesBypass && { hidesBypass }),
        ...(isCutShort && { detail: `until then ${lapseText(known)}` }),
      };
      if (isDeepStrictEqual(lapse, known)) continue;
      close(id, ms);
      if (lapse !== undefined && !isPast) open.set(id, { lapse, from: ms, position: step.position });
      yield;
    }
    yield;
  }
  for (const id of open.keys()) close(id, undefined);
  endUses();
  return {
    periods: (yield* sorting(periods, oldestFirst)).slice(-limit),
    period_count: count,
    carriage,
    seededAfter,
  };
}

/**
 * The seeds give the state at the start of the range, but not the time at which it began. The fold therefore begins again before
 * each period that lasts there, so that no answer depends on where the question starts.
 */
function* foldWhole(log: PeriodLog, question: PeriodQuestion, reading: Omit<Reading, 'after'>): Work<Folded> {
  const { followsToEnd = false } = reading;
  let folded = yield* fold(log, question, reading);
  while (folded.seededAfter !== undefined)
    folded = yield* fold(log, question, { followsToEnd, after: folded.seededAfter });
  return folded;
}

/** The periods of counted traffic. They may overlap each other, and those of the fold. */
function* countedPeriods(log: PeriodLog, question: PeriodQuestion): Work<Periods> {
  const { services, since, until, limit = Number.POSITIVE_INFINITY } = question;
  if (services?.length === 0) return NONE;
  const scope = services?.length === 1 ? { entity: services[0] as string } : {};
  const wanted = services && new Set(services);
  let periods: Period[] = [];
  let count = 0;
  yield* eachEpisode(
    log,
    { ...scope, since, until, withBypasses: question.isAudit },
    ({ entity, traffic, times, ...episode }) => {
      if (traffic === undefined || wanted?.has(entity) === false) return;
      const { on_failure, ...counted } = traffic;
      const more = episode.isPartial ? 'at least ' : times > 1 ? `${times} times, in all ` : '';
      const period = {
        service_id: entity,
        ...countedLapse(counted, on_failure, more),
        from: episode.since,
        until: episode.until,
      };
      if (question.counts?.(period) === false) return;
      count += 1;
      if (periods.push(period) >= 2 * limit) periods = periods.sort(oldestFirst).slice(-limit);
    },
  );
  return { periods, period_count: count };
}

function* exposedPeriods(log: PeriodLog, question: PeriodQuestion): Work<readonly AuditedPeriod[]> {
  const { services, exposed, counts = () => true } = question;
  if (exposed === undefined || services?.length === 0) return [];
  const { entering } = yield* partiesOf(log, undefined, {});
  const wanted = new Set(services?.filter((id) => entering.has(id)) ?? entering);
  if (wanted.size === 0) return [];
  const first = question.since ? pointOf(log, question.since, 'first').ms : Number.NEGATIVE_INFINITY;
  const last = question.until ? pointOf(log, question.until, 'last').ms : Number.POSITIVE_INFINITY;
  const omits = exposed === 'problems' ? 'fixes' : exposed === 'possible' ? 'typos' : undefined;
  const network = exposed === 'all' || omits ? question.network : (exposed as Cidr);
  const reaches = ({ from, until }: Period): boolean =>
    until === null ? omits !== 'fixes' || Date.parse(from) >= first : Date.parse(until) > first;
  const periods = yield* exposuresOf(log, { entering, wanted, network, omits }, [...MEMBERSHIP, ...SETTINGS]);
  const found = periods.filter((one) => Date.parse(one.from) <= last && reaches(one) && counts(one));
  return question.isAudit ? found : found.map(({ destinations: _, ...period }) => period);
}

/** One pass over the log. The result gives the periods for any choice of `exposed`. */
function* readPeriods(log: PeriodLog, question: PeriodQuestion, reading: Pick<Reading, 'takeUse'>) {
  const folded = yield* foldWhole(log, question, { ...reading, followsToEnd: true });
  const counted = yield* countedPeriods(log, question);
  const local = (yield* localPeriods(log, question)).filter(question.counts ?? (() => true));
  return function* (choice: PeriodQuestion['exposed']): Work<Periods> {
    const exposed = [...(yield* exposedPeriods(log, { ...question, exposed: choice })), ...local];
    const all = yield* sorting([...folded.periods, ...counted.periods, ...exposed], oldestFirst);
    return {
      periods: all.slice(-(question.limit ?? all.length)),
      period_count: folded.period_count + counted.period_count + exposed.length,
    };
  };
}

export function* periodsOf(log: PeriodLog, question: PeriodQuestion): Work<Periods> {
  const periodsWith = yield* readPeriods(log, question, {});
  return yield* periodsWith(question.exposed);
}

/** `exitUses` and `periodsOf` for the price of one. */
export function* usesAndPeriods(log: PeriodLog, question: Omit<PeriodQuestion, 'exposed'>) {
  const uses: ExitUse[] = [];
  const periodsWith = yield* readPeriods(log, question, { takeUse: (use) => uses.push(use) });
  return { uses, periodsWith };
}

/** The range of the last millisecond of a moment. */
export function instant(moment: Moment): Pick<PeriodQuestion, 'since' | 'until'> {
  const at = 'position' in moment ? moment : { first: moment.last, last: moment.last };
  return { since: at, until: at };
}

/** By service, at the end of a moment. A service that enters elsewhere has a verdict only if this host counted its traffic. */
export function* verdictsAt(
  log: PeriodLog,
  services: readonly string[],
  moment: Moment,
): Work<ReadonlyMap<string, Verdict>> {
  const question = { services, ...instant(moment) };
  const { carriage, periods } = yield* foldWhole(log, question, {});
  const began = new Map(periods.flatMap((one) => (one.until === null ? [[one.service_id, one.from]] : [])));
  const partial = [
    ...(yield* countedPeriods(log, question)).periods,
    ...(yield* localPeriods(log, question)),
  ];
  const counted = Map.groupBy(partial, ({ service_id }) => service_id);
  const verdicts = new Map<string, Verdict>();
  for (const id of services) {
    const facts = carriage?.factsOf(id);
    const more = counted.get(id)?.map(faultOfPeriod) ?? [];
    const { faults = [], exits = null } = facts ? findingsOf(facts) : {};
    const dated = faults.map((one, at) => (at === 0 ? { ...one, since: began.get(id) ?? null } : one));
    if (facts || more.length > 0) verdicts.set(id, verdictFrom({ faults: [...dated, ...more], exits }));
    yield;
  }
  return verdicts;
}

/** The exits to which this host sent the traffic of its services. The first use may have begun before its `from`. */
export function* exitUses(log: PeriodLog, question: PeriodQuestion): Work<readonly ExitUse[]> {
  const uses: ExitUse[] = [];
  yield* fold(log, question, { takeUse: (use) => uses.push(use) });
  return uses;
}
