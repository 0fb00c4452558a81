import t from 'tap';
import { awaitApplied } from '../../../cli/compose/await-applied.ts';
import { systemClock } from '../../../src/vocabulary/clock.ts';

const event = (id: string, stream: string, correlation_id: string) => ({ id, stream, correlation_id });
const PAGES = [
  { events: [event('evt_4', 'config', 'other'), event('evt_3', 'local', 'run')], next_cursor: '1' },
  { events: [event('evt_2', 'config', 'run'), event('evt_1', 'config', 'run')], next_cursor: null },
];
const [SERVICE, LAST_EVENT] = ['/v1/services/svc_1', '/v1/events/evt_2'];

for (const arrivals of [
  [SERVICE, LAST_EVENT],
  [LAST_EVENT, SERVICE],
])
  t.test(`a member has a run only after ${arrivals.join(' and ')} have arrived`, async (t) => {
    const missing = [...arrivals];
    const client = {
      get: async (path, { query }) =>
        path === '/v1/events'
          ? PAGES[query.cursor ?? 0]
          : { reconcilers: [{ name: 'firewall', state: 'applied' }] },
      call: async (_method, path) => ({
        status: missing.includes(path) ? 404 : 200,
        body: { id: 'svc_1', status: {} },
      }),
    };
    const [peer] = await awaitApplied(
      { runId: 'run', peers: [{ id: 'peer_1', name: 'exit', api_access: 'open' }], touched: ['svc_1'] },
      { client, clock: systemClock, progress: () => undefined, keepLease: async () => missing.shift() },
    );
    t.strictSame(missing, []);
    t.has(peer, { received: true, settled: true, failed: false });
  });
