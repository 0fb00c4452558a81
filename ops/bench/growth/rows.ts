/** The operations of the growth table, in the order in which they run. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { stringify } from 'yaml';
import { eventually } from '../../../test/e2e/scenes/cluster.ts';
import { LIMIT_MS, networkOf, ROUTES_A_SERVICE, routesFrom } from './data.ts';
import type { Site } from './site.ts';

export interface Row {
  /** Not measured. */
  readonly prepare?: (site: Site) => Promise<unknown>;
  readonly run: (site: Site, round: number) => Promise<unknown>;
  /** Time is the median of this many runs, and CPU their mean. */
  readonly rounds?: number;
}

const command = (line: string | ((site: Site) => string), accepted?: readonly number[]): Row => ({
  run: (site) => site.arctic(typeof line === 'string' ? line : line(site), accepted),
});
/** No round number, so that it does not meet a waypoint. */
const middle = ({ size }: Site): number => Math.round(size.events * 0.5437);
const routesOfFirst = ({ data }: Site): string => `/v1/services/${data.services[0]}/routes`;

/** Runs a compose command on a file with all services, each with this many routes. */
const compose = (line: string, routes: number, accepted?: readonly number[]): Row => ({
  ...command(`compose ${line}`, accepted),
  async prepare({ lab, entry, exit, data }) {
    const file = {
      version: 'v1',
      peers: [entry, exit].map(({ host, address }) => ({ name: host.name, address })),
      services: data.services.map((_, n) => ({
        name: `s${n}`,
        source_peer: 'entry',
        target_peer: 'exit',
        routes: routesFrom(n * ROUTES_A_SERVICE, routes),
      })),
    };
    writeFileSync(join(lab.directory, 'cluster.yaml'), stringify(file));
  },
});

/** The words are the arguments of clients.mjs after the port. */
const clients = (words: (site: Site) => string): Row => ({
  run(site) {
    const program = fileURLToPath(new URL('./clients.mjs', import.meta.url));
    const argv = [process.execPath, program, String(site.entry.apiPort), ...words(site).split(' ')];
    return site.lab.exec('entry', argv, { env: { ARCTIC_TOKEN: site.token }, timeout: LIMIT_MS });
  },
});
const EXPENSIVE =
  '/v1/services?limit=500,/metrics,/v1/cluster/status,/v1/events?limit=1000,/v1/which?address=20.0.2.1';

/** Adds routes to the second service, then changes each of them in one transaction. */
function changeEach(first: number, change: object): Row {
  let numbers: number[] = [];
  return {
    async run({ call, data }) {
      const service_id = data.services[1];
      const changes = numbers.map((id) => ({ service_id, id, ...change }));
      await call('POST', '/v1/changes', { changes });
    },
    async prepare({ call, data, scale }) {
      const routes = routesFrom(first, 100 * scale);
      numbers = JSON.parse(
        await call('POST', `/v1/services/${data.services[1]}/routes`, { routes }),
      ).route_ids;
    },
  };
}

export const isApplied = (site: Site) =>
  eventually(
    'the reconcilers',
    async () => {
      await sleep(100);
      const { reconcilers } = JSON.parse(await site.call('GET', '/v1/reconcilers'));
      return reconcilers.every(({ state }: { state: string }) => state === 'applied');
    },
    LIMIT_MS,
  );

const isReplicated = (site: Site) =>
  eventually(
    'the exit',
    async () => {
      await sleep(200);
      const [entry, exit] = await Promise.all(
        [site.entry, site.exit].map(async (agent) => {
          const path = `/v1/services/${site.data.services[3]}?routes=false`;
          return JSON.parse((await agent.request('GET', path, { token: site.token, timeout: LIMIT_MS })).text)
            .version;
        }),
      );
      return entry === exit;
    },
    LIMIT_MS,
  );

export const ROWS: Readonly<Record<string, Row>> = {
  'first-pass': { run: isApplied },
  'services-list': command('services list'),
  'routes-list': command('routes list'),
  status: command('status'),
  doctor: command('doctor', [0, 1, 7]),
  metrics: { run: (site) => site.call('GET', '/metrics'), rounds: 5 },
  which: command('which 20.0.2.1'),
  drift: command('drift'),
  'compose-export': command('compose export'),
  'events-list': command(({ scale }) => `events list --limit ${1_000 * scale}`),
  'idle-clients': clients(({ scale }) => `${50 * scale} idle /metrics`),
  'stalled-streams': clients(({ scale }) => `${5 * scale} stall /v1/events text/event-stream`),
  'reset-streams': clients(({ scale }) => `${2 * scale} reset /v1/events text/event-stream`),
  'many-readers': clients(({ scale }) => `${2 * scale} read ${EXPENSIVE}`),
  'stalled-exports': clients(() => '24 stall /v1/timeline/export,/v1/audit'),
  'many-pasts': clients(
    (site) =>
      `64 read ${EXPENSIVE},/v1/history?of=s1,/v1/replay?until=${middle(site)},/v1/which?address=20.0.2.1&at=${middle(site) >> 1}`,
  ),
  'drift-at': command((site) => `drift --at ${middle(site)}`, [0, 7]),
  'replay-until': command((site) => `replay --until ${middle(site) + 1_000}`),
  'replay-services': command((site) => `replay --until ${middle(site) + 1_500} --projection services`),
  'replay-diff': command((site) => `replay --until ${middle(site)} --diff-with ${middle(site) - 500}`),
  'rollback-plan': command(({ size }) => `compose rollback --dry-run --to ${size.events - 500}`),
  'history-cluster': command('history'),
  history: command('history s1'),
  'history-network': command('history 20.0.0.0/16'),
  'which-at': command((site) => `which 20.0.2.1 --at ${middle(site) + 2_000}`),
  timeline: {
    async run(site) {
      const at = middle(site) + 3_000;
      for (const path of ['', `/state?at=${at}`, `/observations?at=${at}`, '/events?kind=drift'])
        await site.call('GET', `/v1/timeline${path}`);
    },
  },
  'replay-verify': command('replay --verify'),
  'audit-export': command('audit export --file audit.jsonl'),
  'bundle-export': command('audit export --all --file audit.tar.gz --yes'),
  'bundle-verify': command('audit verify audit.tar.gz'),
  backup: command('backup backup.tar.gz --yes'),
  'one-route': {
    run: (site, round) =>
      site.call('POST', routesOfFirst(site), {
        routes: [{ priority: 1, dest_cidr: networkOf(100_000 + round) }],
      }),
    rounds: 200,
  },
  'one-route-changed': {
    run: (site, round) =>
      site.call('PUT', `${routesOfFirst(site)}/1`, { dest_cidr: networkOf(110_000 + round) }),
    rounds: 200,
  },
  'one-route-deleted': {
    run: (site, round) => site.call('DELETE', `${routesOfFirst(site)}/${ROUTES_A_SERVICE - round}`),
    rounds: 50,
  },
  'new-network': { run: ({ lab }) => lab.exec('entry', 'ip address add 10.99.0.1/24 dev lan0'.split(' ')) },
  'one-service': {
    run: ({ call, data }, round) =>
      call('POST', '/v1/services', { name: `new${round}`, target_peer_id: data.exit.peer_id }),
    rounds: 5,
  },
  // Long enough for a resync of every reconciler.
  'at-rest': { run: () => sleep(65_000) },
  'compose-prune': compose('apply --prune --yes', ROUTES_A_SERVICE / 10),
  'compose-validate': compose('validate', ROUTES_A_SERVICE),
  'compose-apply': compose('apply --yes', ROUTES_A_SERVICE),
  'compose-diff': compose('diff', ROUTES_A_SERVICE, [0, 7]),
  'many-routes': {
    run: (site) => site.call('POST', routesOfFirst(site), { routes: routesFrom(200_000, 100 * site.scale) }),
  },
  'many-deletions': changeEach(220_000, { kind: 'delete_route' }),
  'many-updates': changeEach(240_000, { kind: 'update_route', priority: 2 }),
  'delete-service': { run: ({ call, data }) => call('DELETE', `/v1/services/${data.services[1]}`) },
  'largest-change': {
    run: ({ call, data, scale }) =>
      call('POST', '/v1/changes', {
        changes: [260_000, 280_000].map((first) => ({
          kind: 'add_routes',
          service_id: data.services[2],
          routes: routesFrom(first, 99 * scale),
        })),
      }),
  },
  'catch-up': {
    // The first reading of the meter lets the exit continue.
    async prepare({ call, data, exit, scale }) {
      exit.process.kill('SIGSTOP');
      for (let round = 1; round <= 200; round += 1) {
        const changes = Array.from({ length: scale }, (_, n) => ({
          kind: 'update_service',
          id: data.services[3],
          bandwidth_limit_mbps: round * scale + n,
        }));
        await call('POST', '/v1/changes', { changes });
      }
    },
    run: isReplicated,
  },
  'delete-peer': { run: ({ call, data }) => call('DELETE', `/v1/peers/${data.exit.peer_id}`) },
};
