import t from 'tap';
import { watchLine } from '../../../ops/lab/line-counters.ts';
import { forgetMappings } from '../../../ops/lab/routers.ts';
import { applied } from '../scenes/barrier.ts';
import { createBranches, DIRECT_MS, HUB_ROUND_TRIP_MS, now } from './direct.ts';
import { startPhones } from './phones.ts';

/** Room for the agents' heartbeats beside an echo of 8 MiB. */
const MAX_HUB_BYTES = 32 * 1024;

t.test('branches behind ordinary routers take a direct path', { timeout: 240_000 }, async (t) => {
  const s = await createBranches(t, { a: 'ordinary', b: 'ordinary' });
  const hubLine = await watchLine(s.lab, 'hq');

  const client = s.probe('a', 'b');
  const starting = startPhones(t, s);
  const [first] = await client.next('ping', 1, 0);
  t.ok(first > DIRECT_MS && first < 2 * HUB_ROUND_TRIP_MS, `the first ping passes the hub, in ${first} ms`);
  const isDirect = await client.turnsDirect('ping, UDP and new TCP connections are direct');
  const phones = await starting;
  await phones.goOn('when they move to the path');
  if (!isDirect) return;

  const before = hubLine().received;
  const [took] = await s.probe('a', 'b', ['download']).next('download', 1, 0);
  const passed = hubLine().received - before;
  t.ok(took < Infinity, 'a download is intact');
  t.ok(passed < MAX_HUB_BYTES, `it does not pass the hub, which received ${passed} bytes`);

  const rule = { action: 'deny', from: ['a'], to: ['b'], ports: '7000' };
  const { key } = await s.call('hq', 'POST', '/v1/access-rules', rule);
  await applied(s.members);
  const [tcp, udp, pings] = await Promise.all([
    client.next('tcp', 2),
    client.next('udp', 2),
    client.next('ping', 5),
  ]);
  t.strictSame([...tcp, ...udp], Array(4).fill(Infinity), 'a rule denies the port');
  t.ok(Math.min(...pings) < DIRECT_MS, 'the path is in use meanwhile');
  await s.call('hq', 'DELETE', `/v1/access-rules/${key}`);
  await applied(s.members);

  await forgetMappings(s.lab, 'a');
  await phones.goOn('when a NAT forgets its mappings');
  await client.turnsDirect('the path returns', now());

  await s.setBetween('cut');
  await phones.goOn('when the path is cut');
  await client.staysOnHub('the hub carries all kinds again', 3);
  s.findsNoPlaintext();
});
