/** The part of a past time that every member knows: who was there, and who changed what. */
import type { Cidr, Position } from '../../events/brand.ts';
import type { StoredEvent } from '../../events/envelope.ts';
import { isExplanation } from '../../events/explanation.ts';
import { isChecked } from '../../events/gate/gate.ts';
import { isVoid } from '../../events/reasons/conflict.ts';
import { inSlices, type Work } from '../../events/slices.ts';
import type { NameOf } from '../../events/text/describe.ts';
import { gapBetween, lastBoundary } from '../../events/time/gaps.ts';
import { endOfMs, formatHlc, isoTime, MAX_SKEW_MS, timeOf } from '../../events/time/hlc.ts';
import type { Moment } from '../../events/time/moment.ts';
import { isLimited } from '../roles.ts';
import type { Change, Focus, Outline } from '../verdict/collect.ts';
import type { Roster } from '../verdict/roster.ts';
import { compareTexts } from '../verdict/spans.ts';
import type { Views } from '../views.ts';
import { isOfJoining, tellChange } from './activity.ts';
import type { Directory } from './directory.ts';
import { pointOf } from './episodes.ts';
import { concerned, type History, isDefaultOfNewRoutes } from './life.ts';
import type { PeriodLog } from './periods.ts';
import { type Contested, createRemarks } from './remarks.ts';
import { rosterIn } from './roster.ts';

export interface OutlineSource {
  readonly log: History & PeriodLog;
  /** At the end of the log. */
  readonly views: Views;
  readonly directory: Directory;
  readonly contested: Contested;
  readonly signal?: AbortSignal;
}

export interface OutlineQuestion {
  readonly since: Moment | undefined;
  /** No part of it lies in the future. */
  readonly until: Moment;
  readonly limit?: number | undefined;
  readonly service?: string | undefined;
  readonly site?: string | undefined;
  readonly network?: Cidr | undefined;
}

const DAY_MS = 86_400_000;
/** The events of a change that are put into words, and the things that it names. */
const MAX_TOLD = 6;
const MAX_ABOUT = 100;
/** The events of one request are no further apart. */
const REQUEST_MS = 5_000;

/** The agents make these changes by themselves, and an operator wants to see them all the same. */
const NOTABLE =
  /^(peer\.(admitted|left|removed|forked|moved|gateway_activated)|(service|route|site|history)\.)/;

const isRoutine = ({ type, actor }: StoredEvent): boolean =>
  /^cluster\.lock_|^peer\.history_pinned$/.test(type) || (actor.kind === 'system' && !NOTABLE.test(type));

const serviceOf = ({ data }: StoredEvent): unknown => Object(data).service_id;

type Filter = Focus & { readonly wants: (event: StoredEvent) => boolean };

async function filtersOf(source: OutlineSource, question: OutlineQuestion, roster: Roster) {
  const { log, views, directory, signal } = source;
  const { service, site, network } = question;
  const filters: Filter[] = [];
  const add = (filter: Focus['filter'], services: string[], members: string[], wants: Filter['wants']) =>
    filters.push({ filter, services, members, wants });
  if (service !== undefined) {
    const things = (await directory.find(service)).matches.filter(({ kind }) => kind === 'service');
    const { losses } = await inSlices(concerned(log, things), signal);
    const ids = things.map(({ id }) => id);
    const wants = (one: StoredEvent) => ids.some((id) => id === one.entity || id === serviceOf(one));
    add('service', ids, [], (one) => wants(one) || losses.has(one.position));
  }
  if (site !== undefined) {
    const peers = (await directory.find(site, 'origin')).matches.map(({ id }) => id);
    const members = views.peers
      .list()
      .filter(
        ({ id, site_id }) =>
          peers.includes(id) || (site_id && [site_id, directory.nameOf(site_id)].includes(site)),
      );
    const ids = members.map(({ id }): string => id);
    const services = roster.services
      .filter(({ plans }) =>
        plans.some(({ entry, exits }) => [entry, ...exits].some((id) => ids.includes(id))),
      )
      .map(({ id }) => id);
    const all = new Set<unknown>([...ids, ...services, ...members.flatMap(({ site_id }) => site_id ?? [])]);
    add('site', services, ids, (one) => all.has(one.entity) || all.has(serviceOf(one)));
  }
  if (network !== undefined) {
    const { entities, routesOf, losses } = await inSlices(concerned(log, network), signal);
    add('network', [...routesOf.keys()], [], (one) => entities.has(one.entity) || losses.has(one.position));
  }
  return filters;
}

/** The newest events of a request are read first, so `told` ends with its first ones. */
interface Request {
  readonly told: StoredEvent[];
  readonly about: Set<string>;
  count: number;
}

/** The newest requests of the range, newest first, and one more if there is one. */
function* requestsIn(
  log: History,
  first: number,
  last: number,
  limit: number,
  wants: Filter['wants'],
): Work<Request[]> {
  const requests: Request[] = [];
  const latest = new Map<string, Request>();
  const after = log.positionAt(first - MAX_SKEW_MS - 1) as Position;
  const filter = { stream: 'config', after, sinceHlc: formatHlc(first, 0), untilHlc: endOfMs(last) } as const;
  for (const page of log.stored(filter, { reverse: true })) {
    for (const event of page) {
      if (isExplanation(event) || isRoutine(event) || !wants(event)) continue;
      if (isOfJoining(log.check(event)) || isDefaultOfNewRoutes(log, event)) continue;
      let request = latest.get(event.origin);
      const next = request?.told.at(-1);
      if (
        !request ||
        next?.correlation_id !== event.correlation_id ||
        timeOf(next.hlc) - timeOf(event.hlc) > REQUEST_MS
      ) {
        request = { told: [], about: new Set(), count: 0 };
        latest.set(event.origin, request);
        if (requests.push(request) > limit) return requests;
      }
      request.count += 1;
      if (request.told.push(event) > MAX_TOLD) request.told.shift();
      for (const id of [event.entity, String(serviceOf(event))])
        if (/^(svc|peer)_/.test(id) && request.about.size < MAX_ABOUT) request.about.add(id);
    }
    yield;
  }
  return requests;
}

function* changesOf(
  { log, contested }: OutlineSource,
  nameOf: NameOf,
  requests: readonly Request[],
): Work<Change[]> {
  const { inStory } = createRemarks(log, nameOf);
  function tell(event: StoredEvent) {
    const told = tellChange(log, event, nameOf);
    const [lost] = inStory(event, contested(event)).lost ?? [];
    const remark = lost ? ` (${isVoid(lost) ? lost.reason : 'lost a conflict'})` : '';
    // A bundle withholds the license document.
    const isLicense = event.type === 'license.installed' && isChecked(log.check(event));
    return { ...told, text: `${isLicense ? 'license installed' : told.text}${remark}` };
  }
  const changes: Change[] = [];
  for (const { told, about, count } of requests.toReversed()) {
    const [head, ...rest] = told.toReversed().map(tell);
    if (head === undefined) continue;
    changes.push({
      ...{
        time: head.time,
        type: head.type,
        text: head.text,
        details: rest.map(({ text }) => text),
        more: count - 1,
      },
      author: { name: head.actor_name, host: head.origin_name, address: head.actor.address },
      reason: head.reason ?? null,
      about: [...about].sort(),
    });
    yield;
  }
  return changes.sort((a, b) => compareTexts(a.time, b.time));
}

export async function outlineOf(source: OutlineSource, question: OutlineQuestion): Promise<Outline> {
  const { log, views, directory, signal } = source;
  const { limit = Number.POSITIVE_INFINITY } = question;
  const asked = pointOf(log, question.until, 'last').ms;
  const end = gapBetween(log, lastBoundary(log, log.head), undefined);
  // The log of a stopped agent says that it was down from then on.
  const recorded = end?.cause === 'log_ended' ? Math.min(asked, end.from) : asked;
  const first = Math.max(0, question.since ? pointOf(log, question.since, 'first').ms : recorded - DAY_MS);
  const last = first > recorded ? asked : recorded;
  const range = { since: isoTime(first), until: isoTime(last) };
  const roster = await inSlices(rosterIn(log, views, directory.nameOf, range), signal);
  const filters = await filtersOf(source, question, roster);
  const wants = (event: StoredEvent) => filters.every((one) => one.wants(event));
  const requests = limit === 0 ? [] : await inSlices(requestsIn(log, first, last, limit, wants), signal);
  return {
    peer_id: log.origin,
    is_limited: isLimited(views, log.origin),
    ...range,
    roster,
    foci: filters.map(({ wants: _, ...focus }) => focus),
    changes: await inSlices(changesOf(source, directory.nameOf, requests.slice(0, limit)), signal),
    has_older_changes: requests.length > limit,
  };
}
