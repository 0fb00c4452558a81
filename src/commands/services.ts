import { ulid } from 'ulid';
import type { AnyNewEvent } from '../../events/envelope.ts';
import { countServices } from '../../projections/sites/stored-connections.ts';
import type { ServiceView, Views } from '../../projections/views.ts';
import type { PeerId, ServiceId } from '../vocabulary/brand.ts';
import { ArcticError, type ErrorDetail } from '../vocabulary/errors.ts';
import {
  ADDED_SETTINGS,
  addedValues,
  fieldsWrittenBy,
  peersIn,
  RELEASED_FIELDS,
  SETTINGS,
  type ServiceSettings,
  settingOf,
} from '../vocabulary/service-settings.ts';
import { interfaceCidr } from './cidr.ts';
import { withKeptSource } from './client-networks.ts';
import type { Decision, DecisionContext } from './decision.ts';
import { type FlowEffect, flowEvents } from './flows.ts';
import { requireChangeable, requireUnexpired } from './gate.ts';
import { isMember } from './peers.ts';
import { sameValue } from './same-value.ts';
import { refuseDeletingConnection, refuseMovingConnection, refuseOtherSources } from './sites/fixed-parts.ts';

/** An omitted setting keeps its value, or gets its default on creation. */
export type ServiceChange = Partial<Settings>;
type Settings = ServiceSettings<string, string>;

/** The kernel's limit for interface names, without the final zero (IFNAMSIZ - 1, linux/if.h). */
const INTERFACE_NAME_LENGTH = 15;
const ID_TRIES = 64;

export const interfaceNameOf = (id: ServiceId): string => id.slice(0, INTERFACE_NAME_LENGTH);

/** `isSuccessor`: it takes the routes of a connection between sites that has ended, for example because the hub has moved. */
export function decideCreateService(
  views: Views,
  command: ServiceChange & Pick<Settings, 'target_peer_id'>,
  context: DecisionContext,
  isSuccessor = false,
): Decision<ServiceId> {
  const license = requireChangeable(views, context);
  if (!isSuccessor) requireUnexpired(views, context);
  if (
    !isSuccessor &&
    views.services.size >= license.max_services &&
    countServices(views) >= license.max_services
  ) {
    throw new ArcticError(
      'SERVICE_LIMIT_EXCEEDED',
      `license ${license.license_id} allows ${license.max_services} services and the cluster has ${countServices(views)}; ` +
        'delete one, or install a license that allows more.',
    );
  }
  const id = chooseId(views, context);
  const defaults = Object.fromEntries(RELEASED_FIELDS.map((field) => [field, settingOf(field).default]));
  const settings = {
    ...defaults,
    name: id,
    source_peer_id: context.localPeer,
    ...withImplied(canonical(command)),
  } as Settings;
  checkRules(views, id, settings, new Set(Object.keys(settings)));
  const added = Object.keys(addedValues(settings));
  const events = eventsOf('service.created', id, settings, new Set([...RELEASED_FIELDS, ...added]));
  return {
    events: settings.keep_source ? withKeptSource(views, settings, events, context) : events,
    result: id,
  };
}

/** The rules hold for the result as a whole. */
export function decideUpdateService(
  views: Views,
  id: ServiceId,
  command: ServiceChange,
  context: DecisionContext,
  effect: FlowEffect = {},
): Decision<ServiceId> {
  requireChangeable(views, context);
  const service = requireService(views, id);
  const given = withImplied(canonical(command));
  const settings = { ...service, ...given };
  const changed = new Set(
    SETTINGS.filter(
      ({ field, default: unset }) => !sameValue(settings[field] ?? unset, service[field] ?? unset),
    ).map(({ field }) => field),
  );
  // The stored action may differ from the one in force (`failureActionOf`), and must not reappear with the standbys.
  if (changed.has('use_standby')) changed.add('on_failure');
  if (SETTINGS.some(({ field, kind }) => changed.has(field) && kind.startsWith('peer')))
    refuseMovingConnection(views, service);
  if (changed.has('keep_source')) refuseOtherSources(views, service, settings.keep_source === true);
  if (changed.size > 0) checkRules(views, id, settings, changed);
  const events = [...eventsOf('service.updated', id, settings, changed), ...flowEvents(id, effect)];
  const showsOthers = SETTINGS.some(
    ({ field, kind }) => changed.has(field) && (field === 'keep_source' || kind.startsWith('peer')),
  );
  return {
    events: settings.keep_source && showsOthers ? withKeptSource(views, settings, events, context) : events,
    // A stored name or end would no longer follow the sites.
    named: Object.keys(given)
      .filter((field) => !service.connects || !/^name$|_peer_ids?$/.test(field))
      .flatMap((field) => eventsOf('service.updated', id, settings, new Set([field]))),
    result: id,
  };
}

/** Deletes a service with its routes. */
export function decideDeleteService(
  views: Views,
  id: ServiceId,
  context: DecisionContext,
  effect: FlowEffect = {},
): Decision<null> {
  requireChangeable(views, context);
  refuseDeletingConnection(views, requireService(views, id));
  // Before the service goes: nothing is told of one that is not there.
  return {
    events: [...flowEvents(id, effect), { type: 'service.deleted', entity: id, data: {} }],
    result: null,
  };
}

export function requireService(views: Views, id: ServiceId): ServiceView {
  const service = views.services.get(id);
  if (service === undefined) {
    throw new ArcticError('NOT_FOUND', `there is no service ${id}; see: arctic services list`);
  }
  return service;
}

/**
 * Interfaces are named by the first 15 characters of the service id, of which all but one are time. So the id is drawn
 * until that name is free in the whole cluster as known here; the reconciler reports what a partition still lets through.
 */
function chooseId(views: Views, context: DecisionContext): ServiceId {
  for (let i = 0; i < ID_TRIES; i += 1) {
    const id = `svc_${ulid(context.now, context.fraction)}` as ServiceId;
    const name = interfaceNameOf(id);
    if (!views.services.list().some((service) => service.id.startsWith(name))) return id;
  }
  throw new ArcticError('UNAVAILABLE', 'too many services were created in this millisecond; try again.');
}

function checkRules(views: Views, id: ServiceId, settings: Settings, changed: ReadonlySet<string>): void {
  const faults: ErrorDetail[] = [];
  const fault = (field: keyof Settings, message: string) => faults.push({ pointer: `/${field}`, message });

  if (settings.source_peer_id === settings.target_peer_id) {
    fault(
      'target_peer_id',
      `is the source peer itself (${settings.source_peer_id}); the target must be a different peer`,
    );
  }
  for (const end of ['source', 'target'] as const) {
    if (settings.fallback_peer_ids?.includes(settings[`${end}_peer_id`]))
      fault('fallback_peer_ids', `names the ${end} peer; a fallback exit must be another peer`);
  }
  for (const setting of SETTINGS.filter(({ field }) => changed.has(field))) {
    for (const peer of peersIn(setting, settings[setting.field])) {
      if (!isMember(views.peers.get(peer as PeerId)))
        fault(setting.field, `names ${peer}, which is not a member of the cluster; see: arctic peers list`);
    }
  }
  for (const field of ['desired_ipv4_cidr', 'desired_ipv6_cidr'] as const) {
    if (settings[field] === null) continue;
    if (!settings.requires_interface) {
      fault(field, 'needs requires_interface, because it is the address of the interface');
    } else if (changed.has(field) || changed.has('source_peer_id') || changed.has('requires_interface')) {
      const other = sameAddress(views, id, settings, field);
      if (other !== undefined)
        fault(field, `is already the address of service ${other.name} on the same peer`);
    }
  }
  if (settings.fully_transparent && settings.transport_type !== 'tcp') {
    fault('fully_transparent', 'needs the transport tcp');
  }
  if (settings.fully_transparent && !settings.requires_interface) {
    fault('fully_transparent', 'needs requires_interface');
  }
  if (settings.use_standby === false && settings.on_failure === 'direct') {
    fault(
      'on_failure',
      "cannot be 'direct' for a service that avoids standby uplinks, because bypassed traffic could take one unencrypted. Use 'reject', or allow standby uplinks",
    );
  }
  const [first] = faults;
  if (first !== undefined) {
    throw new ArcticError('INVALID_REQUEST', `${first.pointer.slice(1)} ${first.message}.`, faults);
  }
  if (changed.has('name')) {
    const other = views.services.list().find((one) => one.id !== id && one.name === settings.name);
    if (other !== undefined) {
      throw new ArcticError(
        'ALREADY_EXISTS',
        `the name ${JSON.stringify(settings.name)} is already used by service ${other.id}. Choose another name.`,
        [{ pointer: '/name', message: 'is taken' }],
      );
    }
  }
}

const sameAddress = (
  views: Views,
  id: ServiceId,
  settings: Settings,
  field: 'desired_ipv4_cidr' | 'desired_ipv6_cidr',
): ServiceView | undefined => {
  const addressOf = (cidr: string | null) => cidr?.slice(0, cidr.indexOf('/'));
  return views.services
    .list()
    .find(
      (one) =>
        one.id !== id &&
        one.source_peer_id === settings.source_peer_id &&
        one[field] !== null &&
        addressOf(one[field]) === addressOf(settings[field]),
    );
};

const withImplied = (command: ServiceChange): ServiceChange =>
  command.use_standby === false ? { on_failure: 'reject', ...command } : command;

/** The settings that a command gives, with addresses in canonical form. */
const canonical = (command: ServiceChange): ServiceChange =>
  Object.fromEntries(
    SETTINGS.filter(({ field }) => command[field] !== undefined).map((setting) => {
      const value = command[setting.field];
      const isAddress = setting.kind === 'cidr' && setting.family && typeof value === 'string';
      return [setting.field, isAddress ? interfaceCidr(value, setting.family, `/${setting.field}`) : value];
    }),
  );

/** Writes `fields`: one event for each type that has some of them. */
const eventsOf = (
  released: 'service.created' | 'service.updated',
  id: ServiceId,
  settings: Settings,
  fields: ReadonlySet<string>,
): readonly AnyNewEvent[] =>
  [released, ...new Set(ADDED_SETTINGS.map(({ added }) => added.event))].flatMap((type) => {
    const written = fieldsWrittenBy(type).filter((field) => fields.has(field));
    const data = Object.fromEntries(written.map((field) => [field, settings[field]]));
    return written.length === 0 ? [] : [{ type, entity: id, data } as AnyNewEvent];
  });
