import t from 'tap';
import { configOf } from '../../../cli/compose/await-applied.ts';
import { createHarness } from '../api/harness.ts';
import { peer } from '../projections/history.ts';

t.test('a service is the same on a host that carries it and on one that cannot', async (t) => {
  const since = '2026-03-01T12:00:00Z';
  const path = {
    exit: peer(2),
    skipped: [],
    fault: { since, reason: 'TCP port 61000 of 192.0.2.2 cannot be reached' },
  };
  const here = createHarness(t, {
    paths: { tcp: path, tunnel: path },
    traffic: { carriage: () => ({ transport: 'tcp', reason: 'asked for', roundTripMs: 1, loss: 0 }) },
  });
  const token = await here.admin();
  const made = await here.send('POST', '/v1/services', {
    token,
    body: { target_peer_id: here.admit('exit') },
  });
  t.ok(made.body.unreachable && made.body.carried_by);
  const there = { ...made.body, unreachable: null, carried_by: null, status: {} };
  t.equal(configOf(made.body), configOf(there));
  t.not(configOf(made.body), configOf({ ...there, name: 'other' }));
});
