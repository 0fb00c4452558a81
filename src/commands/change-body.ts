import type { ChangeBody } from '../api/schemas/changes.ts';
import type { PeerId, ServiceId } from '../vocabulary/brand.ts';
import type { Change } from './changes.ts';
import type { RouteName } from './routes.ts';

/** The schema has checked the shape of the ids. */
export function changeOf(body: ChangeBody): Change {
  switch (body.kind) {
    case 'create_site':
      return { kind: body.kind, settings: body };
    case 'update_site':
      return { kind: body.kind, id: body.id, settings: body };
    case 'connect_sites':
      return { kind: body.kind, settings: body };
    case 'add_access_rule':
      return { kind: body.kind, settings: body };
    case 'delete_access_rule':
    case 'delete_site':
      return body;
    case 'update_peer': {
      const { kind, id, ...settings } = body;
      return { kind, id: id as PeerId, settings };
    }
    case 'create_service': {
      const { kind, routes = [], connects_sites = false, ...settings } = body;
      return { kind, settings, routes, connects_sites };
    }
    case 'update_service': {
      const { kind, id, ...settings } = body;
      return { kind, id: id as ServiceId, settings };
    }
    case 'delete_service':
      return { kind: body.kind, id: body.id as ServiceId };
    case 'add_routes':
      return { kind: body.kind, service: body.service_id as ServiceId, routes: body.routes };
    case 'update_route': {
      const { kind, service_id, id, ...settings } = body;
      return { kind, service: service_id as ServiceId, number: id as RouteName, settings };
    }
    case 'delete_route':
      return { kind: body.kind, service: body.service_id as ServiceId, number: body.id as RouteName };
  }
}
