import type { OPERATIONS } from '../schemas/operations.ts';

type OperationId = (typeof OPERATIONS)[keyof typeof OPERATIONS]['id'];

const service = { name: 'sydney-london', target_peer_id: 'peer_01JD0000000000000000000000' };
const routes = [{ priority: 100, dest_cidr: '192.168.100.0/24' }];

/** Typical request bodies. Tools compose the other examples from those of the fields. */
export const EXAMPLES: Readonly<Record<string, object>> = {
  createToken: { grant_type: 'client_credentials', scope: 'services.read' },
  previewPeer: { address: '198.51.100.7:8080' },
  addPeer: { address: '198.51.100.7:8080', name: 'london' },
  updatePeer: { api_access: 'internal' },
  createSite: { name: 'paris', networks: ['10.1.0.0/24'] },
  updateSite: { networks: ['10.1.0.0/24', '10.1.20.0/24'] },
  connectSites: { hub: 'london' },
  createService: service,
  updateService: { transport_type: 'kcp', bandwidth_limit_mbps: 100 },
  addRoutes: { routes },
  updateRoute: { priority: 200 },
  applyChanges: { changes: [{ kind: 'create_service', ...service, routes }] },
  createCredential: { name: 'monitoring', scopes: ['peers.read', 'services.read'] },
  renameCredential: { name: 'ansible' },
  acquireLock: { purpose: 'maintenance', ttl_seconds: 300 },
  setLogLevel: { level: 'debug', seconds: 600 },
} satisfies Partial<Record<OperationId, object>>;
