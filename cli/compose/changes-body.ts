/** Steps as the API takes them, for the plan and for the run. */
import { EXIT } from '../../src/vocabulary/errors.ts';
import { mapPeers } from '../../src/vocabulary/service-settings.ts';
import { settingsIn } from '../../src/vocabulary/setting.ts';
import { ADDED_SITE_SETTINGS } from '../../src/vocabulary/site-settings.ts';
import { Failure } from '../failure.ts';
import type { Row } from '../fields.ts';
import { routeSpecOf, SERVICE_FIELDS, type ServiceSettings } from './spec.ts';
import type { ChangeStep } from './steps.ts';

type PeerIds = (name: string) => string;

export function requirePeerId(ids: ReadonlyMap<string, string>, name: string): string {
  const id = ids.get(name);
  if (id === undefined) throw new Failure(EXIT.general, `peer '${name}' is not in the cluster.`);
  return id;
}

/** Settings as the API names them; peers by id. */
const serviceBody = (settings: Partial<ServiceSettings>, peerId: PeerIds): Row =>
  Object.fromEntries(
    SERVICE_FIELDS.flatMap(({ field, setting }) => {
      const value = settings[field];
      return value === undefined ? [] : [[setting.field, mapPeers(setting, value, peerId)] as const];
    }),
  );

function changeOf(step: ChangeStep, peerId: PeerIds): Row {
  switch (step.kind) {
    case 'update peer':
      return { kind: 'update_peer', id: step.id, ...step.body };
    case 'write site': {
      const { name, gateways, networks, shared_address } = step.site;
      const settings = {
        name,
        gateway_ids: gateways.map(peerId),
        networks,
        shared_address,
        ...settingsIn(ADDED_SITE_SETTINGS, step.site),
      };
      return { kind: step.id === undefined ? 'create_site' : 'update_site', id: step.id, ...settings };
    }
    case 'delete site':
      return { kind: 'delete_site', id: step.id };
    case 'connect sites':
      return { ...step, kind: 'connect_sites' };
    case 'add rule':
      return { kind: 'add_access_rule', ...step.rule };
    case 'delete rule':
      return { kind: 'delete_access_rule', id: step.key };
    case 'delete service':
      return { kind: 'delete_service', id: step.id };
    case 'update service':
      return { kind: 'update_service', id: step.id, ...serviceBody(step.changes, peerId) };
    case 'create service':
      return {
        kind: 'create_service',
        ...serviceBody(step.service, peerId),
        ...(step.service.isConnection && { connects_sites: true }),
        ...(step.routes.length === 0 ? {} : { routes: step.routes.map(routeSpecOf) }),
      };
    case 'add routes':
      return {
        kind: 'add_routes',
        service_id: step.id ?? step.service,
        routes: step.routes.map(routeSpecOf),
      };
    case 'update route':
      return {
        kind: 'update_route',
        service_id: step.id,
        id: step.route,
        priority: step.priority,
        ...step.choice,
        ...step.settings,
      };
    case 'delete route':
      return { kind: 'delete_route', service_id: step.id, id: step.route };
  }
}

/** @param peerIds by name. It gains the new names of peers, by which sites and services call them. */
export function changesBody(
  steps: readonly ChangeStep[],
  peerIds: Map<string, string>,
  covers: readonly string[],
) {
  for (const step of steps) if (step.kind === 'update peer') peerIds.set(step.peer, step.id);
  const changes = steps.map((step) => changeOf(step, (name) => requirePeerId(peerIds, name)));
  return { changes, covers, keep_services: true };
}
