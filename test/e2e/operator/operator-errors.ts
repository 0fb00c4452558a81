/** For every error code of the catalogue what an operator has to do to see it, on real agents. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ExecResult } from '../../../ops/lab/lab.ts';
import type { ErrorCode } from '../../../src/vocabulary/errors.ts';
import { createIssuer, eventually } from '../scenes/cluster.ts';
import { heal, split } from '../scenes/split.ts';
import { MOST_SERVICES, type World } from './operator-world.ts';

export type Scenario =
  /** Commands; the last one is refused with the code. `says`: a text of the troubleshooting page, which may not be reworded. */
  | { readonly refused: (world: World) => Promise<ExecResult>; readonly says?: RegExp }
  /** The command line never gets it, a client of the API of the same agent does. */
  | {
      readonly answered: (world: World) => Promise<{ status: number; text: string }>;
      readonly because: string;
    }
  | { readonly unreachable: string };

const NOBODY = 'svc_01JD0000000000000000000000';

const entry = (world: World, ...argv: string[]) => world.entry(argv);
const third = (world: World, ...argv: string[]) => world.arctic('third', argv);

const service = (world: World, name: string) =>
  entry(world, 'services', 'create', '--target-peer', 'exit', '--name', name, '--trace');

/**
 * In this order: the third agent is bare at first, then a cluster of its own whose license runs out; the exit is stopped
 * last.
 */
export const ERROR_SCENARIOS: Readonly<Record<ErrorCode, Scenario>> = {
  NOT_BOOTSTRAPPED: {
    refused: (world) => third(world, 'peers', 'list', '--trace'),
  },
  LICENSE_INVALID: {
    refused: (world) => {
      const stranger = createIssuer(join(world.lab.directory, 'stranger'));
      return third(
        world,
        'bootstrap',
        '--trace',
        '--license-file',
        world.license('strange.json', {}, stranger),
      );
    },
  },
  LICENSE_EXPIRED: {
    async refused(world) {
      const path = world.license('short.json', { days: 1.5 / 86_400 });
      const { expires_at } = JSON.parse(readFileSync(path, 'utf8'));
      await eventually('the license expires', async () => Date.now() > Date.parse(expires_at));
      return third(world, 'bootstrap', '--trace', '--license-file', path);
    },
  },
  TOO_LARGE: {
    // By curl, which reads an answer that comes while it still sends; what takes the agent's end for an error may not.
    async answered(world) {
      const url = `${world.agent('third').url}/v1/bootstrap`;
      const body = JSON.stringify({ license: { license_id: 'x'.repeat(1_200_000) } });
      const form = ['-H', 'content-type: application/json', '--data-binary', '@-', '-w', '\\n%{http_code}'];
      const { stdout } = await world.lab.exec('third', ['curl', '-sS', ...form, url], { input: body });
      const [text = '', status] = stdout.split('\n');
      return { status: Number(status), text };
    },
    because: 'it reads no file that is larger than what belongs into it',
  },
  INVALID_REQUEST: {
    refused: (world) => entry(world, 'services', 'create', '--target-peer', 'entry', '--trace'),
  },
  UNAUTHORIZED: {
    refused: (world) => entry(world, 'peers', 'list', '--token', 'nonsense', '--trace'),
  },
  FORBIDDEN: {
    refused: async (world) =>
      entry(world, 'services', 'list', '--trace', '--token', await world.token('peers.read')),
  },
  NOT_FOUND: {
    refused: (world) => entry(world, 'services', 'get', NOBODY, '--trace'),
  },
  ALREADY_BOOTSTRAPPED: {
    refused: (world) =>
      entry(world, 'bootstrap', '--license-file', join(world.lab.directory, 'license.json'), '--trace'),
  },
  ALREADY_EXISTS: {
    refused: (world) => entry(world, 'peers', 'add', world.agent('exit').address, '--trace'),
    says: /^Error: peer already exists in cluster$/m,
  },
  HANDSHAKE_FAILED: {
    refused: (world) => entry(world, 'peers', 'add', `${world.lab.host('exit').address.ipv4}:9`, '--trace'),
    says: /^Error: handshake failed: connection refused$/m,
  },
  LICENSE_MISMATCH: {
    refused: (world) =>
      entry(world, 'license', 'install', world.license('other.json', { customer: 'cust_other' }), '--trace'),
  },
  CANNOT_REVOKE_CURRENT: {
    async refused(world) {
      const config = await entry(world, 'config', 'view', '--json');
      const { clusters } = JSON.parse(config.stdout) as { clusters: Record<string, { client_id: string }> };
      const [own] = Object.values(clusters);
      return entry(world, 'credentials', 'revoke', own?.client_id ?? '', '--yes', '--trace');
    },
  },
  SERVICE_LIMIT_EXCEEDED: {
    async refused(world) {
      for (let made = 0; made < MOST_SERVICES; made++) {
        const one = await service(world, `service-${made}`);
        if (one.code !== 0) return one;
      }
      return service(world, 'one-too-many');
    },
  },
  INVALID_CIDR: {
    refused: (world) =>
      entry(
        world,
        ...['routes', 'add', '--service', 'service-0', '--priority', '1', '--dest-cidr', '10.7.0.1/16'],
        '--trace',
      ),
  },
  CONFLICT: {
    async answered(world) {
      const token = await world.token('admin');
      const list = await world.agent('entry').request('GET', '/v1/services', { token });
      const [first] = list.json<{ services: { id: string }[] }>().services;
      return world.agent('entry').request('PUT', `/v1/services/${first?.id}`, {
        token,
        headers: { 'if-match': '"999"' },
        body: { bandwidth_limit_mbps: 1 },
      });
    },
    because: 'the command line sends only what is to change, so it never holds a version that could be stale',
  },
  AMBIGUOUS: {
    async refused(world) {
      const token = await world.token('admin');
      const services = async (host: string) =>
        (await world.agent(host).request('GET', '/v1/services', { token })).json<{
          services: { id: string; routes: { id: number }[] }[];
        }>().services;
      const id = (await services('entry'))[0]?.id ?? '';
      await eventually('the exit knows the token', async () => (await services('exit')).length > 0);
      await split(world.lab, ['entry'], ['exit']);
      let number = 0;
      for (const [n, host] of ['entry', 'exit'].entries()) {
        const body = { routes: [{ priority: 1, dest_cidr: `10.77.${n}.0/24` }] };
        const added = await world.agent(host).request('POST', `/v1/services/${id}/routes`, { token, body });
        number = added.json<{ route_ids: number[] }>().route_ids[0] ?? 0;
      }
      await heal(world.lab);
      const isRenumbered = async () =>
        (await services('entry'))[0]?.routes.some((route) => route.id > 2 ** 32);
      await eventually('both routes are at the entry', isRenumbered, 60_000);
      return entry(world, 'routes', 'delete', String(number), '--service', id, '--yes', '--trace');
    },
  },
  IDEMPOTENCY_KEY_REUSED: {
    async answered(world) {
      const token = await world.token('admin');
      const create = (scope: string) =>
        world.agent('entry').request('POST', '/v1/credentials', {
          token,
          headers: { 'idempotency-key': '"once"' },
          body: { scopes: [scope] },
        });
      await create('peers.read');
      return create('services.read');
    },
    because: 'the command line gives each request its own key',
  },
  CLUSTER_LOCKED: {
    async refused(world) {
      const taken = await world.agent('entry').request('POST', '/v1/cluster/lock', {
        token: await world.token('admin'),
        body: { holder: 'alice@ws-1', purpose: 'a test' },
      });
      if (taken.status !== 201) throw new Error(taken.text);
      const result = await entry(
        world,
        'services',
        'update',
        'service-0',
        '--bandwidth-limit',
        '5',
        '--trace',
      );
      await entry(world, 'cluster', 'unlock', '--yes');
      return result;
    },
  },
  RATE_LIMITED: {
    async refused(world) {
      const config = world.file(
        'wrong.yaml',
        `current_cluster: clu_01JD0000000000000000000000
clusters:
  clu_01JD0000000000000000000000:
    cluster_id: clu_01JD0000000000000000000000
    customer_id: cust_lab
    client_id: cli_01JD0000000000000000000000
    client_secret: sec_${'A'.repeat(43)}
    peers: [{ peer_id: peer_01JD0000000000000000000000, endpoints: ['http://localhost:8080'] }]
    default_peer: peer_01JD0000000000000000000000
`,
      );
      const form = new URLSearchParams({
        grant_type: 'client_credentials',
        client_id: 'cli_01JD0000000000000000000000',
        client_secret: 'sec_wrong',
      });
      const ask = () => world.agent('exit').request('POST', '/v1/oauth/token', { body: form });
      // Bounded by the burst of the rate limit.
      for (let tries = 0; tries < 500 && (await ask()).status !== 429;) tries += 1;
      // The bucket gains a token each second, and the command may need longer to start.
      for (let round = 1; ; round += 1) {
        let running = true;
        const command = world.arctic('exit', ['peers', 'list', '--config', config, '--trace']).finally(() => {
          running = false;
        });
        while (running) await ask().then(() => sleep(20));
        if ((await command).stderr.includes('RATE_LIMITED') || round === 5) return command;
      }
    },
  },
  NODE_LIMIT_EXCEEDED: {
    async refused(world) {
      const path = world.license('alone.json', { maxNodes: 1, days: 5 });
      const made = await third(world, 'bootstrap', '--license-file', path, '--name', 'third');
      if (made.code !== 0) return made;
      return third(world, 'peers', 'add', world.agent('entry').address, '--trace');
    },
    says: /^Error: handshake failed: node limit exceeded$/m,
  },
  LICENSE_READ_ONLY: {
    async refused(world) {
      await world.later('third', 5 + 14 + 1);
      return third(world, 'peers', 'invite', '--trace');
    },
  },
  UNAVAILABLE: {
    async refused(world) {
      await world.agent('exit').stop();
      return eventually('the exit is missed', async () => {
        const result = await entry(world, 'services', 'list', '--peer', 'exit', '--trace');
        return result.code === 0 ? undefined : result;
      });
    },
  },
  INTERNAL: {
    unreachable:
      'it answers a fault of the agent itself; what a client, a disk or another peer can do to it has a code of its own ' +
      '(test/unit/api throws inside a handler to see it)',
  },
};
