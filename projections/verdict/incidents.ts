/** Groups the conditions and the periods of one host by their first cause, as the table of problems says. Pure. */
import { type Problem, problemOf } from '../../src/vocabulary/problems.ts';
import { HEADLINES } from '../../src/vocabulary/text/deviation-text.ts';
import { causeText, fateText, isPartial, type Lapse, lapseText } from '../../src/vocabulary/time/period.ts';
import { indexRoster, type RosterIndex } from './roster.ts';
import { indexSpans, spanIndex } from './span-index.ts';
import {
  byStart,
  DETECTION_SPREAD_MS,
  distance,
  endOf,
  isNear,
  type Span,
  spanOver,
  startOf,
} from './spans.ts';
import type {
  Account,
  AffectedService,
  ClusterIncident,
  Consequence,
  Evidence,
  Incident,
  Severity,
} from './story.ts';

const SEVERITIES = ['critical', 'warning', 'info'] as const;

/** A condition or a period. */
export interface Item extends Consequence {
  readonly severity: Severity;
  readonly problem: Problem;
  /** The ID of a service or a peer, or else the subject as the host recorded it. */
  readonly subject: string | null;
  /** See `began_by` of a condition. */
  readonly beganBy?: string;
  readonly uplink?: { readonly device: string; readonly owner: string };
  readonly period?: Account['periods'][number] & { readonly label: string };
  /** The IDs of the hub and of its service, for a period at a hub. */
  readonly hub?: { readonly id: string; readonly service: string };
}

/** The items of one host that have one first cause. `parts` includes the root. */
export interface Group {
  readonly root: Item;
  readonly parts: readonly Item[];
}

/** An incident as one host sees it. Its span is that of all its parts. */
export interface Report extends Group, Span {
  readonly host: string;
}

/** An incident of the cluster that still takes reports. Members and services are IDs. */
export interface Draft extends Span, Pick<ClusterIncident, 'cause' | 'summary' | 'detail' | 'began_by'> {
  readonly members: readonly string[];
  /** The gateway that carries the traffic of the lost one. */
  readonly standIn?: string | undefined;
  readonly reports: Report[];
  readonly inferred: readonly Omit<AffectedService, 'name'>[];
}

export const worst = (all: readonly Severity[]): Severity =>
  SEVERITIES.find((one) => all.includes(one)) ?? 'info';

export const worstFirst = <One extends Pick<Incident, 'severity'>>(
  incidents: readonly One[],
): readonly One[] =>
  incidents.toSorted((a, b) => SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity));

/** An outage is noticed late, so its effects may precede it. The end of the agent is dated early, and explains nothing before it. */
export function mayCause(cause: Span, { acts }: Problem, effect: Span): boolean {
  if (acts === 'at_edges') return [startOf(cause), endOf(cause)].some((ms) => isNear(ms, startOf(effect)));
  return distance(cause, effect) <= DETECTION_SPREAD_MS && (!acts || startOf(cause) <= startOf(effect));
}

function severityOf(lapse: Lapse): Severity {
  const { hub: _, ...own } = lapse;
  if (lapse.cause === 'local_network') return 'warning';
  if (isPartial(own)) return 'info';
  // The operator has asked for this pause.
  if (lapse.cause === 'standby_only') return 'warning';
  return lapse.protocols === 'all' && (lapse.traffic === 'direct' || lapse.traffic === 'refused')
    ? 'critical'
    : 'warning';
}

function itemOfPeriod(
  { hub_id, ...given }: Account['periods'][number] & { readonly hub_id?: string },
  roster: RosterIndex,
): Item {
  const { cause, service_id, service, hub, from, until } = given;
  const period = { label: `service ${roster.nameOf(service_id, service)}: `, ...given };
  return {
    ...{ cause, from, until, period },
    problem: problemOf(cause),
    severity: severityOf(period),
    subject: service_id,
    text: `${period.label}${lapseText(period)}`,
    ...(hub && {
      hub: {
        id: hub_id ?? roster.idOfPresent('peer', hub.name, period) ?? hub.name,
        service: hub.service_id ?? roster.idOfPresent('service', hub.service, period) ?? hub.service,
      },
    }),
  };
}

/** The text gets the subject's present name. */
function itemOfCondition(condition: Account['conditions'][number], roster: RosterIndex): Item {
  const { code, severity, subject, about, since: from = null, until = null, times = 1 } = condition;
  const { kind, id = '', name = '', uplink } = about ?? {};
  const text = condition.text.replace(`${kind} ${name}`, () => `${kind} ${roster.nameOf(id, name)}`);
  return {
    ...{ cause: code, severity, from, until },
    problem: problemOf(code),
    subject: about && !uplink ? id : subject,
    text: text.replace(/\.$/, '') + (times > 1 ? ` (${times} times)` : ''),
    ...(condition.began_by && { beganBy: condition.began_by }),
    ...(uplink && { uplink: { device: uplink, owner: id } }),
  };
}

function itemsOf({ conditions, periods }: Account, roster: RosterIndex): readonly Item[] {
  const items = periods.map((period) => itemOfPeriod(period, roster));
  const places = new Map(
    [...Map.groupBy(items.keys(), (at) => items[at]?.subject)].map(([subject, own]) => [
      subject,
      indexSpans(own, (at) => items[at] as Item),
    ]),
  );
  for (const condition of conditions.map((one) => itemOfCondition(one, roster))) {
    const { subject, severity, problem } = condition;
    const repeats = (one: Item) =>
      one.period && !one.hub && problem.repeats?.includes(one.period.cause) && distance(one, condition) === 0;
    const at =
      places
        .get(subject)
        ?.near(condition)
        .find((place) => repeats(items[place] as Item)) ?? -1;
    const same = items[at];
    const { counted, detail, label } = same?.period ?? {};
    const headline = counted && { text: `${label}${HEADLINES[counted.outcome]}: ${detail}` };
    if (same) items[at] = { ...same, ...headline, severity: worst([same.severity, severity]) };
    else if (severity !== 'info') items.push(condition);
  }
  return items.sort(byStart);
}

export function groupsOf(account: Account, roster: RosterIndex): readonly Group[] {
  const items = itemsOf(account, roster);
  const ranks = [...Map.groupBy(items, ({ problem }) => problem.explains?.rank ?? 0)]
    .sort(([a], [b]) => a - b)
    .map(([, all]) => ({ effects: all[0]?.problem.explains?.effects ?? [], all }))
    .filter(({ effects }) => effects.length > 0)
    .map(({ effects, all }) => ({ effects, candidates: spanIndex(all) }));
  const keyOf = ({ period }: Item) => period && !period.counted && causeText(period);
  const alike = new Map([...Map.groupBy(items, keyOf)].map(([key, all]) => [key, spanIndex(key ? all : [])]));

  function explains(cause: Item, item: Item): boolean {
    const { reach } = cause.problem.explains ?? {};
    const isSame = cause.subject === item.subject;
    const reaches =
      reach === 'service' || item.hub
        ? reach === 'service' &&
          isSame &&
          (item.problem.isAftermath || cause.hub?.service === item.hub?.service)
        : reach === 'host' || isSame || roster.endsOf(item.subject, item).includes(cause.subject ?? '');
    return reaches && !roster.isNewerThan(item.subject, cause) && mayCause(cause, cause.problem, item);
  }

  function causeOf(item: Item): Item | undefined {
    for (const { effects, candidates } of ranks) {
      if (!effects.includes(item.cause)) continue;
      const [nearest] = candidates
        .near(item, DETECTION_SPREAD_MS)
        .filter((one) => explains(one, item))
        .sort((a, b) => distance(a, item) - distance(b, item));
      if (nearest) return nearest;
    }
    // One fault of an exit, or of the agent, has a period for each service. A change of `on_failure` begins another one.
    const first = alike
      .get(keyOf(item))
      ?.near(item)
      .find(
        (one) =>
          one === item ||
          (one.subject === item.subject ? one.until === item.from : distance(one, item) === 0),
      );
    return first === item ? undefined : first;
  }

  const causes = new Map(items.map((item) => [item, causeOf(item)]));
  function rootOf(item: Item): Item {
    let root = item;
    for (let cause = causes.get(root); cause !== undefined; cause = causes.get(root)) root = cause;
    return root;
  }
  return [...Map.groupBy(items, rootOf)].map(([root, parts]) => ({ root, parts }));
}

export function incidentOf({ root, parts }: Group): Incident {
  const head = root.period && parts.length > 1 ? causeText(root.period) : undefined;
  const told = new Set([head]);
  const consequences = parts
    .filter((one) => one !== root || head !== undefined)
    .map(({ cause, text, from, until, period }): Consequence => {
      const isTold = period !== undefined && told.has(causeText(period));
      if (period) told.add(causeText(period));
      return { cause, text: isTold ? `${period.label}${fateText(period)}` : text, from, until };
    });
  return {
    cause: root.cause,
    severity: worst(parts.map(({ severity }) => severity)),
    text: head ?? root.text,
    ...spanOver(parts),
    consequences,
  };
}

/** The incidents as each host sees them, oldest first. */
export const incidentsOf = ({ roster, accounts }: Evidence): readonly Incident[] =>
  accounts.flatMap((one) => groupsOf(one, indexRoster(roster)).map(incidentOf));

/** For each condition of one account: the ID of the unreachable peer that explains it. */
export function lostPeersIn({ roster, accounts: [account] }: Evidence): readonly (string | undefined)[] {
  const peerOf = new Map<string, string>();
  for (const { root, parts } of account ? groupsOf(account, indexRoster(roster)) : [])
    for (const one of root.cause === 'peer-unreachable' ? parts : [])
      if (one !== root && root.subject) peerOf.set(`${one.cause} ${one.subject}`, root.subject);
  return account?.conditions.map(({ code, about }) => peerOf.get(`${code} ${about?.id}`)) ?? [];
}
