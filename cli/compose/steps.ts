import { schemeOf } from '../../src/vocabulary/net/endpoint.ts';
import { type Choice, choiceOf, isNarrowed } from '../../src/vocabulary/net/route-choice.ts';
import type { PeerSettings } from '../../src/vocabulary/peer-settings.ts';
import { ADDED_ROUTE_SETTINGS, type AddedRouteSettings } from '../../src/vocabulary/route-settings.ts';
import { settingsIn } from '../../src/vocabulary/setting.ts';
import { type AccessStep, accessSteps } from './access/steps.ts';
import type { Plan } from './plan.ts';
import { type SiteStep, siteSteps } from './sites/steps.ts';
import {
  type PeerSpec,
  type RouteSpec,
  SERVICE_FIELDS,
  type ServiceField,
  type ServiceSettings,
  type ServiceSpec,
} from './spec.ts';

/**
 * One thing to do. Peers and services that do not exist yet are named; ids come as they are made. The settings of
 * a peer that joins are a change of the plan made after it has joined.
 */
export type Step =
  | SiteStep
  | AccessStep
  | { readonly kind: 'bootstrap'; readonly peer: PeerSpec }
  | { readonly kind: 'join'; readonly peer: PeerSpec }
  | { readonly kind: 'update peer'; readonly peer: string; readonly id: string; readonly body: PeerBody }
  | { readonly kind: 'delete service'; readonly service: string; readonly id: string }
  | {
      readonly kind: 'update service';
      readonly service: string;
      readonly id: string;
      readonly changes: Partial<ServiceSettings>;
    }
  | {
      readonly kind: 'create service';
      readonly service: ServiceSpec;
      /** Those that are made with it; the rest follow. */
      readonly routes: readonly RouteSpec[];
    }
  | {
      readonly kind: 'add routes';
      readonly service: string;
      /** Undefined: of a service created in an earlier transaction of this run. */
      readonly id: string | undefined;
      readonly routes: readonly RouteSpec[];
    }
  | {
      readonly kind: 'update route';
      readonly service: string;
      readonly id: string;
      readonly route: number;
      readonly priority: number;
      readonly choice?: Choice<string> | undefined;
      readonly settings: AddedRouteSettings;
    }
  | { readonly kind: 'delete route'; readonly service: string; readonly id: string; readonly route: number }
  /** Last of all: afterwards this peer answers nobody but its recovery token. */
  | { readonly kind: 'close api'; readonly peer: string };

export type PeerBody = PeerSettings & { readonly endpoints?: readonly string[] };

/** A request body may not be larger than 1 MiB; a plain route takes some 140 bytes of it. */
const PLAIN_BYTES = 140;
const BYTES_AT_ONCE = 2_000 * PLAIN_BYTES;

const choiceBytes = (choice: Choice<string> | undefined): number =>
  choice ? JSON.stringify(choice).length : 0;
const bytesOf = (route: RouteSpec): number => PLAIN_BYTES + choiceBytes(choiceOf(route));

/** Steps that one transaction can make together, in their order. */
export type ChangeStep = Exclude<Step, { readonly kind: 'bootstrap' | 'join' | 'close api' }>;

export const isChange = (step: Step): step is ChangeStep =>
  step.kind !== 'bootstrap' && step.kind !== 'join' && step.kind !== 'close api';

/** What goes into one request (bytes of JSON) and into one transaction of the log (events), with some room left. */
const MOST_BYTES = 900_000;
const MOST_EVENTS = 9_000;

/** How much of a request and of a transaction a step takes. */
function sizeOf(step: ChangeStep): { readonly bytes: number; readonly events: number } {
  const routes = 'routes' in step ? step.routes : [];
  if (step.kind === 'write site') return { bytes: 1_000 + JSON.stringify(step.site).length, events: 9 };
  if (step.kind === 'add rule' || step.kind === 'delete rule')
    return { bytes: Buffer.byteLength(JSON.stringify(step)) + 20, events: 2 };
  const own = 1_000 + choiceBytes('choice' in step ? step.choice : undefined);
  return { bytes: routes.reduce((sum, route) => sum + bytesOf(route), own), events: 2 + routes.length };
}

/**
 * The steps in as few transactions as possible: one, unless the change is larger than a request may be. Routes of a service
 * that is only just made wait for the next one, in which it has an id.
 */
export function transactionsOf(steps: readonly ChangeStep[]): readonly (readonly ChangeStep[])[] {
  const transactions: ChangeStep[][] = [];
  let bytes = 0;
  let events = 0;
  for (const step of steps) {
    const size = sizeOf(step);
    const fits = bytes + size.bytes <= MOST_BYTES && events + size.events <= MOST_EVENTS;
    const waits = step.kind === 'add routes' && step.id === undefined;
    const open = transactions.at(-1);
    if (open === undefined || !fits || waits) {
      transactions.push([step]);
      ({ bytes, events } = size);
      continue;
    }
    open.push(step);
    bytes += size.bytes;
    events += size.events;
  }
  return transactions;
}

/**
 * The plan as steps, in an order in which each is allowed when its turn comes: peers first; then what makes room (services
 * that go, addresses that change hands); then sites and services, each with its routes, new routes before old ones go, so that
 * traffic always has one. Pure.
 * @param host the peer that is asked, whose API has to stay open to the end
 */
export function stepsOf(plan: Plan, host: string): readonly Step[] {
  const { changes } = plan;
  const peers = changes.flatMap((change) => (change.kind === 'peer' ? [change] : []));
  const added = peers.flatMap((change) => (change.action === 'add' ? [change] : []));
  const updated = changes.flatMap((change) =>
    change.kind === 'service' && change.action === 'change' ? [change] : [],
  );
  const sites = changes.filter((change) => change.kind === 'site');
  const afterSites: Step[] = [];
  const closing: Step[] = [];
  const steps: Step[] = [];

  for (const { contact, peer } of added) {
    // It has been bootstrapped before there was anybody to ask.
    if (peer.name === host) continue;
    if (contact.kind === 'bare') steps.push({ kind: 'bootstrap', peer });
    steps.push({ kind: 'join', peer });
  }
  for (const change of peers) {
    if (change.action !== 'change') continue;
    const { api_access, ...wanted }: PeerSettings = Object.fromEntries(
      change.fields.map(({ field, after }) => [field, after]),
    );
    const finalName = wanted.name ?? change.name;
    if (api_access === 'internal') closing.push({ kind: 'close api', peer: finalName });
    const body: PeerBody = {
      ...wanted,
      ...(wanted.address && { endpoints: [`${schemeOf(change.member.endpoints)}://${wanted.address}`] }),
      ...(api_access === 'open' && { api_access }),
    };
    // A gateway leaves its site before it gets networks of its own, and the hub before it is limited.
    const waits =
      (body.client_networks || body.role === 'limited') &&
      sites.some(({ before }) => before?.gateways.includes(finalName));
    if (Object.keys(body).length > 0)
      (waits ? afterSites : steps).push({ kind: 'update peer', peer: finalName, id: change.member.id, body });
  }

  for (const change of changes)
    if (change.kind === 'service' && change.action === 'remove')
      steps.push({ kind: 'delete service', service: change.name, id: change.service.id });
  const rules = accessSteps(
    changes.filter((change) => change.kind === 'access'),
    sites.flatMap(({ before, after }) => (before && !after ? before.id : [])),
  );
  steps.push(...rules.early, ...siteSteps(plan.sites), ...afterSites, ...rules.late);

  // An address is free for its next holder only when the last one has given it back.
  const released = new Map<string, ServiceField[]>();
  for (const { name, before, fields } of updated)
    for (const field of ['interface_ipv4', 'interface_ipv6'] as const) {
      const moves = fields.some((one) => one.field === field || one.field === 'source_peer');
      if (before[field] === null || !moves || !wantedElsewhere(plan, before.id, before[field])) continue;
      steps.push({ kind: 'update service', service: name, id: before.id, changes: { [field]: null } });
      released.set(before.id, [...(released.get(before.id) ?? []), field]);
    }

  for (const { after, before, fields, routes } of updated) {
    const { id } = before;
    const service = after.name;
    if (fields.length > 0)
      steps.push({
        kind: 'update service',
        service,
        id,
        changes: pick(after, [...fields.map(({ field }) => field), ...(released.get(id) ?? [])]),
      });
    steps.push(
      ...chunks(routes.added).map((part): Step => ({ kind: 'add routes', service, id, routes: part })),
    );
    for (const { before: route, after: wanted } of routes.changed)
      steps.push({
        kind: 'update route',
        service,
        id,
        route: route.id,
        priority: wanted.priority,
        ...(isNarrowed(wanted) && { choice: choiceOf(wanted) }),
        settings: settingsIn(ADDED_ROUTE_SETTINGS, wanted),
      });
    for (const route of routes.removed) steps.push({ kind: 'delete route', service, id, route: route.id });
  }
  for (const change of changes) {
    if (change.kind !== 'service' || change.action !== 'add') continue;
    const { service } = change;
    const [first = [], ...rest] = chunks(service.routes);
    steps.push({ kind: 'create service', service, routes: first });
    for (const routes of rest)
      steps.push({ kind: 'add routes', service: service.name, id: undefined, routes });
  }
  const last = closing.filter((step) => step.kind === 'close api' && step.peer === host);
  return [...steps, ...closing.filter((step) => !last.includes(step)), ...last];
}

const addressOf = (cidr: string): string => cidr.slice(0, cidr.indexOf('/'));

function wantedElsewhere(plan: Plan, id: string, cidr: string): boolean {
  return plan.changes.some((change) => {
    if (change.kind !== 'service' || change.action === 'remove') return false;
    if (change.action === 'change' && change.before.id === id) return false;
    const service = change.action === 'add' ? change.service : change.after;
    return [service.interface_ipv4, service.interface_ipv6].some(
      (one) => one !== null && addressOf(one) === addressOf(cidr),
    );
  });
}

const pick = (service: ServiceSettings, fields: readonly ServiceField[]): Partial<ServiceSettings> =>
  Object.fromEntries(
    SERVICE_FIELDS.filter(({ field }) => fields.includes(field)).map(({ field }) => [field, service[field]]),
  );

function chunks(routes: readonly RouteSpec[]): readonly (readonly RouteSpec[])[] {
  const parts: RouteSpec[][] = [];
  let room = 0;
  for (const route of routes) {
    const bytes = bytesOf(route);
    if (bytes > room) {
      parts.push([]);
      room = BYTES_AT_ONCE;
    }
    parts.at(-1)?.push(route);
    room -= bytes;
  }
  return parts;
}

/** A step in words: what it does, for progress and for the account of a run that ended early. */
export function describeStep(step: Step): string {
  const count = (n: number) => `${n} route${n === 1 ? '' : 's'}`;
  switch (step.kind) {
    case 'bootstrap':
      return `bootstrap ${step.peer.name} (${step.peer.address})`;
    case 'join':
      return `join ${step.peer.name} (${step.peer.address})`;
    case 'update peer':
      return `update peer ${step.peer}`;
    case 'write site':
      return `${step.id === undefined ? 'create' : 'update'} site ${step.site.name}`;
    case 'delete site':
      return `delete site ${step.site}`;
    case 'connect sites':
      return step.hub === null ? 'disconnect the sites' : `connect the sites through ${step.hub}`;
    case 'add rule':
      return `add access rule ${step.name}`;
    case 'delete rule':
      return `delete access rule ${step.name}`;
    case 'delete service':
      return `delete service ${step.service}`;
    case 'update service':
      return `update service ${step.service}`;
    case 'create service':
      return `create service ${step.service.name} with ${count(step.routes.length)}`;
    case 'add routes':
      return `add ${count(step.routes.length)} to service ${step.service}`;
    case 'update route':
      return `update route ${step.route} of service ${step.service}`;
    case 'delete route':
      return `delete route ${step.route} of service ${step.service}`;
    case 'close api':
      return `close the API of peer ${step.peer} (api_access: internal)`;
  }
}
