/** Groups the conditions and the periods of one host into incidents: a first cause, with its consequences. Pure. */
import { HEADLINES } from '../../events/text/deviation-text.ts';
import { causeText, fateText, isPartial, type Lapse, lapseText } from '../../events/time/period.ts';

const SEVERITIES = ['critical', 'warning', 'info'] as const;
export type Severity = (typeof SEVERITIES)[number];

export interface Span {
  /** Null if the host does not know the time. */
  readonly from: string | null;
  /** Null while it lasts. */
  readonly until: string | null;
}

export interface Consequence extends Span {
  /** The code of a condition, or the cause of a period. */
  readonly cause: string;
  readonly text: string;
}

export interface Incident extends Consequence {
  /** The worst of all its parts. */
  readonly severity: Severity;
  readonly consequences: readonly Consequence[];
}

export interface Evidence {
  readonly conditions: readonly {
    readonly code: string;
    readonly severity: Severity;
    readonly subject: string | null;
    readonly text: string;
    readonly since?: string;
    readonly until?: string | null;
    readonly times?: number;
  }[];
  readonly periods: readonly (Lapse & Span & { readonly service: string; readonly label?: string })[];
  /** By the name of a service: the names of its entry and exits. */
  readonly ends: ReadonlyMap<string, readonly string[]>;
}

export interface Item extends Consequence {
  readonly severity: Severity;
  /** The name of a service or a peer. */
  readonly subject: string | null;
  readonly period?: Evidence['periods'][number];
}

const STOPPED = ['service-direct', 'service-cut-off'];
/** Traffic that an outage leaves behind. */
export const AFTERMATH = [
  'failed',
  'lingering',
  'far_side',
  'traffic-failed',
  'traffic-lingering',
  'traffic-far-side',
];
export const NO_TUNNEL = ['tunnel_blocked', 'tunnel-one-way'];
/** A service with `--no-standby` waits for an active uplink, or uses a fallback exit meanwhile. */
export const OFF_STANDBY = ['standby_only', 'service-avoids-standby'];
const NO_EXIT = [
  'exit_down',
  'service-on-fallback',
  'service-standby-down',
  ...STOPPED,
  ...NO_TUNNEL,
  ...AFTERMATH,
];
const NO_MEMBER = ['entry_removed', 'exit_removed', ...STOPPED, ...AFTERMATH];

/** A cause, the subjects that it reaches, and its consequences there. An earlier row wins, and no row explains an earlier one. */
const EXPLAINS: readonly (readonly [
  causes: string[],
  reach: 'host' | 'peer' | 'service',
  effects: string[],
])[] = [
  [['left-cluster'], 'host', NO_MEMBER],
  [['host-is-clone'], 'host', ['host_is_clone', ...STOPPED, ...AFTERMATH]],
  [['license-suspended'], 'host', ['license_suspended', ...STOPPED, ...AFTERMATH]],
  [['reconciler-failed'], 'host', ['pass_failed', 'service-failed']],
  [['uplink-down', 'uplink-partial'], 'host', ['uplink-standby-in-use', ...OFF_STANDBY]],
  [['uplink-standby-in-use'], 'host', OFF_STANDBY],
  [['peer-set-aside'], 'peer', ['entry_removed', 'exit_removed']],
  [['peer-unreachable', 'peer-pending'], 'peer', ['peer-ports-closed', ...NO_EXIT]],
  [['peer-ports-closed'], 'peer', NO_EXIT],
  [
    ['site-network-missing'],
    'service',
    ['service-source-not-kept', 'dropped', 'traffic-dropped', 'failed', 'traffic-failed'],
  ],
  [['service-without-peer'], 'service', NO_MEMBER],
  [['agent_stopped', 'agent_crashed'], 'service', ['guard_lifted', 'agent_starting', ...AFTERMATH]],
  [['entry_removed', 'exit_removed', 'license_suspended', 'no_route', 'agent_paused'], 'service', AFTERMATH],
  [['exit_down', ...STOPPED], 'service', ['service-on-fallback', ...NO_TUNNEL, ...AFTERMATH]],
  [OFF_STANDBY, 'service', ['service-on-fallback', ...AFTERMATH]],
  [['service-on-fallback', 'agent_starting', ...NO_TUNNEL], 'service', AFTERMATH],
];

/** These conditions say the same as a period of their service. */
const REPEATS: Readonly<Record<string, readonly string[]>> = {
  'service-direct': ['exit_down', 'exit_removed', 'entry_removed', 'license_suspended', 'host_is_clone'],
  'service-cut-off': ['exit_down', 'exit_removed', 'entry_removed', 'license_suspended', 'host_is_clone'],
  'service-avoids-standby': ['standby_only'],
  'service-failed': ['pass_failed'],
  'tunnel-one-way': ['tunnel_blocked'],
  'traffic-unencrypted': ['unencrypted'],
  'traffic-dropped': ['dropped'],
  'traffic-failed': ['failed'],
  'traffic-lingering': ['lingering'],
  'traffic-exempt': ['exempt'],
  'traffic-far-side': ['far_side'],
};

/** TCP, the tunnel and gossip each notice one outage, up to this far apart. */
export const DETECTION_SPREAD_MS = 15_000;

export const startOf = ({ from }: Span): number =>
  from === null ? Number.NEGATIVE_INFINITY : Date.parse(from);
export const endOf = ({ until }: Span): number =>
  until === null ? Number.POSITIVE_INFINITY : Date.parse(until);
/** Zero if they overlap. */
export const distance = (a: Span, b: Span): number =>
  Math.max(0, startOf(a) - endOf(b), startOf(b) - endOf(a));
/** An outage is noticed late, so its effects may precede it. The end of the agent is dated early, and explains nothing before it. */
const mayCause = (cause: Item, effect: Item): boolean =>
  distance(cause, effect) <= DETECTION_SPREAD_MS &&
  (!['agent_stopped', 'agent_crashed'].includes(cause.cause) || startOf(cause) <= startOf(effect));
export const byStart = (a: Span, b: Span): number => (a.from ?? '').localeCompare(b.from ?? '');
export const worst = (all: readonly Severity[]): Severity =>
  SEVERITIES.find((one) => all.includes(one)) ?? 'info';

function severityOf(lapse: Lapse): Severity {
  const { hub: _, ...own } = lapse;
  if (isPartial(own)) return 'info';
  // The operator has asked for this pause.
  if (lapse.cause === 'standby_only') return 'warning';
  return lapse.protocols === 'all' && (lapse.traffic === 'direct' || lapse.traffic === 'refused')
    ? 'critical'
    : 'warning';
}

const labelOf = ({ label, service }: NonNullable<Item['period']>): string => label ?? `service ${service}: `;

function itemsOf({ conditions, periods }: Evidence): readonly Item[] {
  const items: Item[] = periods.map((period) => ({
    cause: period.cause,
    severity: severityOf(period),
    subject: period.service,
    text: `${labelOf(period)}${lapseText(period)}`,
    from: period.from,
    until: period.until,
    period,
  }));
  for (const { code, severity, subject, text, since = null, until = null, times = 1 } of conditions) {
    const span = { from: since, until };
    const at = items.findIndex(
      (one) =>
        one.subject === subject &&
        !one.period?.hub &&
        REPEATS[code]?.includes(one.cause) &&
        distance(one, span) === 0,
    );
    const same = items[at];
    const { counted, detail } = same?.period ?? {};
    const headline = counted && { text: `service ${subject}: ${HEADLINES[counted.outcome]}: ${detail}` };
    if (same) items[at] = { ...same, ...headline, severity: worst([same.severity, severity]) };
    else if (severity !== 'info')
      items.push({
        cause: code,
        severity,
        subject,
        text: text.replace(/\.$/, '') + (times > 1 ? ` (${times} times)` : ''),
        ...span,
      });
  }
  return items.sort(byStart);
}

/** One fault of an exit, or of the agent, has a period for each service. A change of `on_failure` begins another one. */
function haveOneCause(a: Item, b: Item): boolean {
  if (!a.period || !b.period || a.period.counted || causeText(a.period) !== causeText(b.period)) return false;
  return a.subject === b.subject ? a.until === b.from : distance(a, b) === 0;
}

/** The items of one host that have one first cause. `parts` includes the root. */
export interface Group {
  readonly root: Item;
  readonly parts: readonly Item[];
}

/** Oldest first. */
export const incidentsOf = (evidence: Evidence): readonly Incident[] => groupsOf(evidence).map(incidentOf);

export function groupsOf(evidence: Evidence): readonly Group[] {
  const items = itemsOf(evidence);
  const candidates = EXPLAINS.map(([causes]) => items.filter(({ cause }) => causes.includes(cause)));

  function causeOf(item: Item, index: number): Item | undefined {
    for (const [row, [, reach, effects]] of EXPLAINS.entries()) {
      if (!effects.includes(item.cause)) continue;
      const reaches = (one: Item): boolean =>
        reach === 'service' || item.period?.hub
          ? reach === 'service' &&
            one.subject === item.subject &&
            (AFTERMATH.includes(item.cause) || one.period?.hub?.service === item.period?.hub?.service)
          : reach === 'host' ||
            one.subject === item.subject ||
            evidence.ends.get(item.subject ?? '')?.includes(one.subject ?? '') === true;
      const [nearest] = (candidates[row] ?? [])
        .filter((one) => reaches(one) && mayCause(one, item))
        .sort((a, b) => distance(a, item) - distance(b, item));
      if (nearest) return nearest;
    }
    return items.slice(0, index).find((one) => haveOneCause(one, item));
  }

  const causes = new Map(items.map((item, index) => [item, causeOf(item, index)]));
  const groups = new Map<Item, Item[]>();
  for (const item of items) {
    let root = item;
    for (let cause = causes.get(root); cause !== undefined; cause = causes.get(root)) root = cause;
    groups.set(root, [...(groups.get(root) ?? []), item]);
  }
  return [...groups].map(([root, parts]) => ({ root, parts }));
}

export function incidentOf({ root, parts }: Group): Incident {
  const head = root.period && parts.length > 1 ? causeText(root.period) : undefined;
  const told = new Set([head]);
  const consequences = parts
    .filter((one) => one !== root || head !== undefined)
    .map(({ cause, text, from, until, period }): Consequence => {
      const isTold = period !== undefined && told.has(causeText(period));
      if (period) told.add(causeText(period));
      return { cause, text: isTold ? `${labelOf(period)}${fateText(period)}` : text, from, until };
    });
  return {
    cause: root.cause,
    severity: worst(parts.map(({ severity }) => severity)),
    text: head ?? root.text,
    from: parts.find(({ from }) => from !== null)?.from ?? null,
    until: parts.reduce((last, one) => (endOf(one) > endOf(last) ? one : last)).until,
    consequences,
  };
}

export const worstFirst = <One extends Pick<Incident, 'severity'>>(
  incidents: readonly One[],
): readonly One[] =>
  incidents.toSorted((a, b) => SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity));
