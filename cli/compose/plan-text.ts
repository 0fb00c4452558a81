import { choiceSuffix, choiceText } from '../../src/vocabulary/net/route-choice.ts';
import { PEER_SETTINGS } from '../../src/vocabulary/peer-settings.ts';
import { ADDED_ROUTE_SETTINGS, addedTexts } from '../../src/vocabulary/route-settings.ts';
import { isDefault, settingsIn } from '../../src/vocabulary/setting.ts';
import { utcText } from '../../src/vocabulary/time/moment.ts';
import { effectText } from '../effect/text.ts';
import type { Style } from '../output/style.ts';
import { printable } from '../output/terminal.ts';
import type { AddPeer, Change, ChangeService, FieldChange, Plan, Undone, Value } from './plan.ts';
import {
  type PeerSpec,
  type RouteSpec,
  routeSpecOf,
  SERVICE_FIELDS,
  type ServiceSpec,
  sidesOf,
} from './spec.ts';

type Sign = '+' | '~' | '-';
const SIGNS = { add: '+', change: '~', remove: '-' } as const;

/** A plan shows this many routes of a service and counts the rest. */
const MOST_ROUTES = 50;
const MOST_UNDONE = 5;

export interface Counts {
  readonly add: number;
  readonly change: number;
  readonly remove: number;
}

export const countsOf = (plan: Plan): Counts => ({
  add: plan.changes.filter(({ action }) => action === 'add').length,
  change: plan.changes.filter(({ action }) => action === 'change').length,
  remove: plan.changes.filter(({ action }) => action === 'remove').length,
});

export const summaryLine = (plan: Plan): string => {
  const { add, change, remove } = countsOf(plan);
  return `Plan: ${add} to add, ${change} to change, ${remove} to remove.`;
};

/** A value as the file would have it; text that YAML would take for something else stands in quotes. */
function showValue(value: Value): string {
  if (value === null) return 'none';
  if (typeof value === 'object') return `[${value.map(showValue).join(', ')}]`;
  const text = printable(String(value));
  return typeof value === 'string' && /^$|^\s|\s$|^(none|true|false|\d+)$/.test(text) ? `'${text}'` : text;
}

const showRoute = (route: RouteSpec): string => `${printable(sidesOf(route))}${choiceSuffix(route)}`;

/** The plan for a person: a block a thing, a line a field, a summary at the end. */
export function renderPlan(plan: Plan, style: Style, now: number): string {
  const paint = { '+': style.green, '~': style.yellow, '-': style.red } as const;
  const line = (indent: number, sign: Sign, text: string) =>
    `${' '.repeat(indent)}${paint[sign](sign)} ${text}`;
  const blocks = plan.changes.map((change) => {
    const sign = SIGNS[change.action];
    const name = change.kind === 'access' ? printable(change.name) : showName(change.name);
    const head = line(2, sign, `${change.kind} ${style.bold(name)}${remark(change)}`);
    const undone = undoneLines(plan.undoes?.get(change) ?? []).map(
      (text) => `      ${style.yellow('!')} ${text}`,
    );
    return [head, ...bodyOf(change).map(([inner, text]) => line(6, inner, text)), ...undone].join('\n');
  });
  const effect = plan.effect ? [effectText(plan.effect, style, now)] : [];
  return `${[...blocks, ...effect, summaryLine(plan)].join('\n\n')}\n`;
}

function undoneLines(undone: readonly Undone[]): readonly string[] {
  const lines = undone
    .slice(0, MOST_UNDONE)
    .map(
      ({ actor, time, text, events }) =>
        `undoes a change by ${actor} at ${utcText(time)}: ${text}${events > 1 ? ` (and ${events - 1} more)` : ''}`,
    );
  const earlier = new Set(undone.slice(MOST_UNDONE).map(({ actor }) => actor));
  if (earlier.size > 0) lines.push(`undoes earlier changes by ${[...earlier].join(', ')}`);
  return lines.map(printable);
}

const showName = (name: string): string => (/^[\w.-]+$/.test(name) ? name : `'${printable(name)}'`);

type Line = readonly [Sign, string];

const peerRows = ({ name: _, ...peer }: PeerSpec): readonly (readonly [string, Value])[] =>
  Object.entries(settingsIn(PEER_SETTINGS, peer));

function bodyOf(change: Change): readonly Line[] {
  if (change.kind === 'site' || change.kind === 'access')
    return change.action === 'add'
      ? aligned(
          '+',
          change.fields.map(({ label, after }) => [label, after]),
        )
      : change.fields.map(changedField);
  if (change.kind === 'peer')
    return change.action === 'add' ? aligned('+', peerRows(change.peer)) : change.fields.map(changedField);
  if (change.action === 'add') return newService(change.service);
  if (change.action === 'change') return changedService(change);
  return [];
}

/** What happens to a thing besides its fields. */
function remark(change: Change): string {
  if (change.kind === 'peer') return change.action === 'add' ? `  (${arrival(change)})` : '';
  if (change.kind === 'access') return change.before ? `  (rule ${change.before.id})` : '';
  if (change.action !== 'remove') return '';
  if (change.kind === 'site') return `  (${change.before?.networks.join(', ')})`;
  const count = change.service.routes.length;
  return `  (${showName(change.service.source_peer)} to ${showName(change.service.target_peer)}, ${count} route${count === 1 ? '' : 's'})`;
}

function arrival({ contact }: AddPeer): string {
  if (contact.kind === 'bare') return 'bootstrap, then join';
  return contact.kind === 'bootstrapped' ? 'join' : `cannot be reached: ${contact.reason}`;
}

const aligned = (sign: Sign, rows: readonly (readonly [string, Value])[]): readonly Line[] => {
  const width = Math.max(...rows.map(([label]) => label.length)) + 1;
  return rows.map(([label, value]) => [sign, `${`${label}:`.padEnd(width)} ${showValue(value)}`]);
};

const changedField = ({ label, before, after }: FieldChange): Line => [
  '~',
  `${label}: ${showValue(before)} -> ${showValue(after)}`,
];

/** Of a new service the fields that say something; what is off or unlimited goes without saying. */
function newService(service: ServiceSpec): readonly Line[] {
  const rows = SERVICE_FIELDS.flatMap(({ field, label, setting }): readonly (readonly [string, Value])[] => {
    const value = service[field];
    const silent =
      field === 'name' || (!['transport_type', 'on_failure'].includes(field) && isDefault(setting, value));
    return silent ? [] : [[label, value]];
  });
  return [...aligned('+', rows), ...cutRoutes(service.routes.map((route) => ['+', addedRoute(route)]))];
}

const addedRoute = (route: RouteSpec): string =>
  [`route ${showRoute(route)}`, `priority ${route.priority}`, ...addedTexts(route, 'field')].join(', ');

const changedRoute = (before: RouteSpec, after: RouteSpec): string =>
  [
    `route ${showRoute(after)}`,
    ...(choiceText(before) === choiceText(after) ? [] : [`was ${choiceText(before)}`]),
    ...(['priority', ...ADDED_ROUTE_SETTINGS.map(({ field }) => field)] as const)
      .filter((field) => before[field] !== after[field])
      .map((field) => `${field} ${before[field] ?? 'unset'} -> ${after[field] ?? 'unset'}`),
  ].join(', ');

const changedService = ({ fields, routes }: ChangeService): readonly Line[] => [
  ...fields.map(changedField),
  ...cutRoutes([
    ...routes.added.map((route): Line => ['+', addedRoute(route)]),
    ...routes.changed.map(({ before, after }): Line => ['~', changedRoute(before, after)]),
    ...routes.removed.map((route): Line => ['-', addedRoute(route)]),
  ]),
];

function cutRoutes(lines: readonly Line[]): readonly Line[] {
  if (lines.length <= MOST_ROUTES) return lines;
  const counts = (['+', '~', '-'] as const).flatMap((sign) => {
    const count = lines.slice(MOST_ROUTES).filter(([one]) => one === sign).length;
    return count === 0 ? [] : [[sign, `and ${count} more routes (-o json shows them all)`] as const];
  });
  return [...lines.slice(0, MOST_ROUTES), ...counts];
}

/** The plan for a machine. */
export const planData = (plan: Plan) => ({
  changes: plan.changes.map((change) => ({ ...changeData(change), undoes: plan.undoes?.get(change) ?? [] })),
  ...(plan.effect && { effect: plan.effect }),
  summary: countsOf(plan),
  warnings: plan.warnings,
});

/** Whether two plans do the same. Peers that the confirmed plan adds may have joined meanwhile. */
export function isSamePlan(confirmed: Plan, fresh: Plan): boolean {
  const added = new Set(
    confirmed.changes.flatMap((one) => (one.kind === 'peer' && one.action === 'add' ? [one.name] : [])),
  );
  const isArrival = (change: Change): boolean =>
    change.kind === 'peer' &&
    added.has(
      String(
        (change.action === 'change' && change.fields.find(({ field }) => field === 'name')?.after) ||
          change.name,
      ),
    );
  const effects = ({ changes }: Plan): string =>
    JSON.stringify(
      changes
        .filter((change) => !isArrival(change))
        .map((change) => (change.action === 'remove' ? change : changeData(change))),
    );
  return effects(confirmed) === effects(fresh);
}

interface RouteData {
  readonly action: 'add' | 'change' | 'remove';
  readonly before: RouteSpec | null;
  readonly after: RouteSpec | null;
}

const addition = (label: string, after: Value) => ({ field: label, before: null, after });

function changeData(change: Change) {
  const { kind, action, name } = change;
  const head = { kind, action, name, id: idOf(change) };
  if (change.kind !== 'service') {
    const fields =
      change.kind === 'peer' && change.action === 'add'
        ? peerRows(change.peer).map((row) => addition(...row))
        : change.fields.map(({ label, before, after }) => ({ field: label, before, after }));
    return { ...head, fields, routes: [] as RouteData[] };
  }
  if (change.action === 'remove') return { ...head, fields: [], routes: [] as RouteData[] };
  if (change.action === 'add')
    return {
      ...head,
      fields: SERVICE_FIELDS.filter(
        ({ field, setting }) =>
          field !== 'name' && !(setting.added && isDefault(setting, change.service[field])),
      ).map(({ field, label }) => addition(label, change.service[field])),
      routes: change.service.routes.map(
        (route): RouteData => ({ action: 'add', before: null, after: routeSpecOf(route) }),
      ),
    };
  const { added, changed, removed } = change.routes;
  return {
    ...head,
    fields: change.fields.map(({ label, before, after }) => ({ field: label, before, after })),
    routes: [
      ...added.map((route): RouteData => ({ action: 'add', before: null, after: routeSpecOf(route) })),
      ...changed.map(
        ({ before, after }): RouteData => ({
          action: 'change',
          before: routeSpecOf(before),
          after: routeSpecOf(after),
        }),
      ),
      ...removed.map((route): RouteData => ({ action: 'remove', before: routeSpecOf(route), after: null })),
    ],
  };
}

function idOf(change: Change): string | null {
  if (change.kind === 'site') return change.before?.id ?? null;
  if (change.kind === 'access') return change.before?.key ?? null;
  if (change.action === 'add') return null;
  if (change.kind === 'peer') return change.member.id;
  return change.action === 'change' ? change.before.id : change.service.id;
}
