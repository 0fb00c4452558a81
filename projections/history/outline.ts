/** The part of a past time that every member knows: who was there, and who changed what. */

import type { StoredEvent } from '../../events/envelope.ts';
import { isExplanation } from '../../events/explanation.ts';
import { isChecked } from '../../events/gate/gate.ts';
import type { NameOf } from '../../events/text/describe.ts';
import { tellEvent } from '../../events/text/narration.ts';
import { gapBetween, lastBoundary } from '../../events/time/gaps.ts';
import { inSlices, type Work } from '../../src/scheduling/slices.ts';
import type { Cidr, Position } from '../../src/vocabulary/brand.ts';
import { isVoid } from '../../src/vocabulary/reasons/conflict.ts';
import { endOfMs, isoTime, MAX_SKEW_MS, timeOf } from '../../src/vocabulary/time/hlc.ts';
import type { Moment, Span } from '../../src/vocabulary/time/moment.ts';
import { isLimited } from '../roles.ts';
import type { Change, Focus, Outline } from '../verdict/collect.ts';
import type { Roster } from '../verdict/roster.ts';
import { compareTexts } from '../verdict/spans.ts';
import type { Views } from '../views.ts';
import { rulesAbout } from './access-paths.ts';
import { isOfJoining, tellChange } from './activity.ts';
import { type Directory, eachEvent } from './directory.ts';
import { pointOf } from './episodes.ts';
import { concerned, eventAt, type History, isDefaultOfNewRoutes } from './life.ts';
import type { PeriodLog } from './periods.ts';
import { type Contested, createRemarks } from './remarks.ts';
import { rosterIn } from './roster.ts';
import { impliedPages } from './service-events.ts';
import { mayChangeSites, REQUEST_MS, type SiteChange, siteChangesIn } from './site-changes.ts';
import { sitesAbout } from './sites-about.ts';

export interface OutlineSource {
  readonly log: History & PeriodLog;
  /** At the end of the log. */
  readonly views: Views;
  readonly directory: Directory;
  readonly contested: Contested;
  readonly signal?: AbortSignal | undefined;
}

export interface OutlineQuestion {
  readonly since: Moment | undefined;
  /** No part of it lies in the future. */
  readonly until: Moment;
  readonly limit?: number | undefined;
  readonly service?: string | undefined;
  readonly site?: string | undefined;
  readonly network?: Cidr | undefined;
  /** The ID or name of a credential or peer, or a kind of actor. */
  readonly actor?: string | undefined;
  /** The range begins no earlier, ms since the epoch. */
  readonly earliest?: number;
}

const DAY_MS = 86_400_000;
/** The events of a change that are put into words, and the things that it names. */
const MAX_TOLD = 6;
const MAX_ABOUT = 100;
/** The events of a request that are kept for a change of the sites: enough for a new hub of 500 sites. */
const MAX_KEPT = 10_000;
const PAGE = 32;

/** The agents make these changes by themselves, and an operator wants to see them all the same. */
const NOTABLE =
  /^(peer\.(admitted|left|removed|forked|moved|gateway_activated)|(service|route|site|access|history)\.)/;

/** A typo in the second network of a command must show too. */
const NAMES_TRAFFIC = /^route\.(\w*added|updated|deleted)$|^access\./;

const isRoutine = ({ type, actor }: StoredEvent): boolean =>
  /^cluster\.lock_|^peer\.history_pinned$/.test(type) || (actor.kind === 'system' && !NOTABLE.test(type));

/** The data of an event that the gate has refused may hold anything. */
const dataOf = (log: History, event: StoredEvent) => Object(Object(log.check(event)).data);
const serviceOf = (log: History, event: StoredEvent): string => dataOf(log, event).service_id ?? '';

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
    const wants = (one: StoredEvent) => ids.some((id) => id === one.entity || id === serviceOf(log, one));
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
    for (const { entity, data } of log.read({ types: ['invitation.used'] }))
      if ('peer_id' in data && ids.includes(data.peer_id ?? '')) all.add(entity);
    const own = [...new Set(members.flatMap(({ site_id }) => site_id ?? []))];
    for (const network of own.flatMap((id) => views.sites().get(id)?.networks ?? []))
      for (const key of await inSlices(rulesAbout(log, network, new Set(own)), signal)) all.add(key);
    const causes = new Set((await inSlices(sitesAbout(log, new Set(ids)), signal)).changes);
    for await (const { entity, position } of eachEvent(impliedPages(log, {})))
      if (all.has(entity)) causes.add(position);
    add(
      'site',
      services,
      ids,
      (one) => all.has(one.entity) || all.has(serviceOf(log, one)) || causes.has(one.position),
    );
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
  /** All that were read, up to a limit. */
  readonly events: StoredEvent[];
}

/** The number of events directly before this one that belong to its request. */
function runBefore(log: History, { position, origin, correlation_id }: StoredEvent): number {
  function isOfRun(back: number): boolean {
    const event = back < position ? eventAt(log, position - back) : undefined;
    return event?.stream === 'config' && event.origin === origin && event.correlation_id === correlation_id;
  }
  let [low, high] = [0, PAGE];
  while (isOfRun(high)) [low, high] = [high, 2 * high];
  while (high - low > 1) {
    const middle = Math.floor((low + high) / 2);
    if (isOfRun(middle)) low = middle;
    else high = middle;
  }
  return low;
}

/**
 * The newest requests of the range, newest first, and one more if there is one.
 * @param isNarrowed each event must be tested. Otherwise the middle of a bulk change is only counted
 */
function* requestsIn(
  log: History,
  { first, last }: Span,
  limit: number,
  { wants, isNarrowed }: { readonly wants: Filter['wants']; readonly isNarrowed: boolean },
): Work<Request[]> {
  const requests: Request[] = [];
  const latest = new Map<string, Request>();
  const after = log.positionAt(first - MAX_SKEW_MS - 1);
  const filter = {
    stream: 'config',
    after,
    untilHlc: endOfMs(last),
    limit: isNarrowed ? 8 * PAGE : PAGE,
  } as const;
  for (let until = log.head; until > after; yield) {
    const [page = []] = log.stored({ ...filter, until }, { reverse: true });
    const oldest = page.at(-1);
    if (oldest === undefined) break;
    for (const event of page) {
      if (timeOf(event.hlc) < first || isExplanation(event) || isRoutine(event) || !wants(event)) continue;
      if (isOfJoining(log.check(event)) || isDefaultOfNewRoutes(log, event)) continue;
      let request = latest.get(event.origin);
      const next = request?.told.at(-1);
      const isSame =
        next?.correlation_id === event.correlation_id && timeOf(next.hlc) - timeOf(event.hlc) <= REQUEST_MS;
      if (!request || !isSame) {
        request = { told: [], about: new Set(), count: 0, events: [] };
        latest.set(event.origin, request);
        if (requests.push(request) > limit) return requests;
      }
      request.count += 1;
      if (request.events.length < MAX_KEPT || mayChangeSites(event)) request.events.push(event);
      if (request.told.push(event) > MAX_TOLD) request.told.shift();
      for (const id of [event.entity, serviceOf(log, event)])
        if (/^(svc|peer)_/.test(id) && request.about.size < MAX_ABOUT) request.about.add(id);
    }
    const open = latest.get(oldest.origin);
    const isBulk =
      !isNarrowed &&
      open?.told.at(-1) === oldest &&
      open.count > MAX_TOLD &&
      oldest.type.startsWith('route.');
    // The request may begin with its reason.
    const skipped = isBulk ? Math.max(0, runBefore(log, oldest) - MAX_TOLD - 1) : 0;
    if (open) open.count += skipped;
    until = (oldest.position - skipped - 1) as Position;
  }
  return requests;
}

function* changesOf(
  { log, contested }: OutlineSource,
  nameOf: NameOf,
  requests: readonly Request[],
  isOfSite: boolean,
): Work<Change[]> {
  const { inStory } = createRemarks(log, nameOf);
  function remarkOn(event: StoredEvent): string {
    const [lost] = inStory(event, contested(event)).lost ?? [];
    return lost ? ` (${isVoid(lost) ? lost.reason : 'lost a conflict'})` : '';
  }
  function tell(event: StoredEvent) {
    const told = tellChange(log, event, nameOf);
    // A bundle withholds the license document.
    const isLicense = event.type === 'license.installed' && isChecked(log.check(event));
    return { ...told, text: `${isLicense ? 'license installed' : told.text}${remarkOn(event)}` };
  }
  // One event stands for each request. A site's filter may have let only the events of its services pass, as for a new hub.
  const keys = requests.map(
    ({ events }) => events.findLast(mayChangeSites) ?? (isOfSite ? events[0] : undefined),
  );
  const ofSites = yield* siteChangesIn(
    log,
    nameOf,
    keys.flatMap((key) => key ?? []),
  );
  /** The sentence of a request, and the number of the events that it leaves out. */
  function headline({ told, events, count }: Request, ofSite: SiteChange | undefined) {
    const rest = (ofSite ? events.filter((one) => !ofSite.covers(one)) : told).toReversed();
    // The middle of a bulk change was only counted. If the text covers both ends, it stands for the middle too.
    const left = ofSite ? rest.length && count - (events.length - rest.length) : count;
    const named = rest.filter(
      (one, index) => index === 0 || (left <= MAX_TOLD && NAMES_TRAFFIC.test(one.type)),
    );
    const remarks = ofSite
      ? events.filter((one) => mayChangeSites(one) && ofSite.covers(one)).map(remarkOn)
      : [];
    const texts = [
      ofSite ? ofSite.text + (remarks.find(Boolean) ?? '') : [],
      named.map((one) => tell(one).text),
    ];
    return { text: texts.flat().join('; '), more: left - named.length };
  }
  const changes: Change[] = [];
  for (const [index, request] of [...requests.entries()].reverse()) {
    const { told, about, count } = request;
    const [first, ...others] = told.toReversed();
    if (first === undefined) continue;
    const head = tell(first);
    const key = keys[index];
    const ofSite = key && ofSites.get(key);
    // The former values cost a fold for each event, so a bulk change goes without them.
    const details = others.map((one) =>
      count > MAX_TOLD ? tellEvent(log.check(one), nameOf) : tell(one).text,
    );
    const untold = count > MAX_TOLD ? [`and ${count - MAX_TOLD} more events`] : [];
    changes.push({
      ...{ time: head.time, type: head.type, ...headline(request, ofSite) },
      details: ofSite ? [head.text, ...details, ...untold] : details,
      author: { name: head.actor_name, host: head.origin_name, address: head.actor.address },
      reason: head.reason ?? null,
      about: [...about].sort(),
    });
    yield;
  }
  return changes.sort((a, b) => compareTexts(a.time, b.time));
}

/** One request as the history tells it. @param events oldest first */
export function* changeOf(source: OutlineSource, events: readonly StoredEvent[]): Work<Change | undefined> {
  const stated = events.filter((one) => !isExplanation(one) && !isDefaultOfNewRoutes(source.log, one));
  const request = {
    ...{ told: stated.slice(0, MAX_TOLD).reverse(), about: new Set<string>(), count: stated.length },
    events: stated.filter((one, at) => at < MAX_KEPT || mayChangeSites(one)).reverse(),
  };
  return (yield* changesOf(source, source.directory.nameOf, [request], false))[0];
}

export async function outlineOf(source: OutlineSource, question: OutlineQuestion): Promise<Outline> {
  const { log, views, directory, signal } = source;
  const { limit = Number.POSITIVE_INFINITY } = question;
  const asked = pointOf(log, question.until, 'last').ms;
  const end = gapBetween(log, lastBoundary(log, log.head), undefined);
  // The log of a stopped agent says that it was down from then on.
  const recorded = end?.cause === 'log_ended' ? Math.min(asked, end.from) : asked;
  const first = Math.max(
    question.earliest ?? 0,
    question.since ? pointOf(log, question.since, 'first').ms : recorded - DAY_MS,
  );
  const last = first > recorded ? asked : recorded;
  const range = { since: isoTime(first), until: isoTime(last) };
  const roster = await inSlices(rosterIn(log, views, directory.nameOf, range), signal);
  const filters = await filtersOf(source, question, roster);
  const joined = new Map(roster.members.map(({ id, from }) => [id, from ?? '']));
  /** A new member also admits the host that it joins, which is no news. */
  const isCounterpart = (event: StoredEvent): boolean =>
    event.type === 'peer.admitted' &&
    !dataOf(log, event).readmits?.length &&
    (joined.get(event.entity) ?? '') < (joined.get(event.origin) ?? '');
  const author = question.actor && (await directory.idOf(question.actor, 'actor'));
  const isByAuthor = ({ actor, origin }: StoredEvent): boolean =>
    !author || [actor.id ?? actor.kind, origin].includes(author);
  const wants = (event: StoredEvent) =>
    isByAuthor(event) && !isCounterpart(event) && filters.every((one) => one.wants(event));
  const requests =
    limit === 0
      ? []
      : await inSlices(
          requestsIn(log, { first, last }, limit, { wants, isNarrowed: filters.length > 0 }),
          signal,
        );
  return {
    peer_id: log.origin,
    is_limited: isLimited(views, log.origin),
    ...range,
    roster,
    foci: filters.map(({ wants: _, ...focus }) => focus),
    changes: await inSlices(
      changesOf(source, directory.nameOf, requests.slice(0, limit), question.site !== undefined),
      signal,
    ),
    has_older_changes: requests.length > limit,
  };
}
