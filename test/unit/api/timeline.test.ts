/** The history under read scopes, the samples, and the commands that the console offers. */
import { execFileSync } from 'node:child_process';
import t from 'tap';
import { CATALOGUE } from '../../../events/catalogue.ts';
import { samplesFor } from '../../../fixtures/histories/samples.ts';
import { readerOf } from '../../../src/api/timeline/reader.ts';
import { SCOPES } from '../../../src/commands/scopes.ts';
import type { Change } from '../../../src/console/answers.ts';
import { undoCommand } from '../../../src/console/undo.ts';
import { createHome } from '../cli/run-cli.ts';
import { FIRST_PASSES } from '../events/given-log.ts';
import { createHarness } from './harness.ts';

t.setTimeout(180_000);

const agent = createHarness(t);
const home = createHome();
t.teardown(() => home.remove());
const { client_id, client_secret } = await agent.bootstrap();
const admin = await agent.token(client_id, client_secret);
const alone = agent.log.head;
const paris = agent.admit('paris');
const get = (path: string, token = admin) => agent.send('GET', `/v1/timeline${path}`, { token });

/** Runs a line as a shell would split it. */
async function type(line: string): Promise<void> {
  const [, ...argv] = execFileSync('sh', ['-c', `printf '%s\\n' ${line}`], { encoding: 'utf8' })
    .split('\n')
    .slice(0, -1);
  const { port } = await agent.listening();
  const { code, stderr } = await home.run([
    ...argv,
    '--yes',
    '--url',
    `http://127.0.0.1:${port}`,
    '--token',
    admin,
  ]);
  if (code !== 0) throw new Error(`${line}: ${stderr}`);
}
await type('arctic services create --name webshop --target-peer paris --on-failure direct');
await type('arctic routes add --service webshop --priority 0 --dest-cidr 10.7.0.0/16');
await type('arctic credentials create --name auditor');

t.test('each scope sees its own resources, and none sees a secret', async (t) => {
  const { signature } = (await agent.send('GET', '/v1/license', { token: admin })).body;
  const words = ['paris', 'webshop', '10.7.0.0', 'auditor', 'first-admin', 'lic_', 'sha256', signature];
  for (const [scope, visible] of Object.entries({
    'peers.read': ['paris'],
    'services.read': ['webshop', '10.7.0.0'],
    'credentials.read': ['auditor', 'first-admin'],
    'services.write': [],
    admin: words.slice(0, 6),
  })) {
    const token = await agent.token(client_id, client_secret, scope);
    let all = '';
    for (const path of [
      '/events',
      '/export',
      '/state',
      '/difference?from=0',
      '/observations',
      '/observations?at=9',
    ]) {
      const { status, text } = await get(path, token);
      t.equal(status, 200, path);
      all += text;
    }
    t.same(
      words.filter((word) => all.includes(word)),
      visible,
      scope,
    );
    t.equal(
      (await get('/events?search=paris', token)).body.events.length > 0,
      all.includes('paris'),
      'a search finds no hidden name',
    );
    const counts: number[] = (await get('?buckets=7', token)).body.buckets.flatMap(Object.values);
    t.equal(
      counts.reduce((sum, count) => sum + count),
      (await get('/events', token)).body.events.length,
    );
  }
});

t.test('the console and an auditor see every kind of configuration event', async (t) => {
  const types = Object.keys(CATALOGUE).filter((type) => CATALOGUE[type].stream === 'config');
  const ofConsole = SCOPES.filter((scope) => scope.endsWith('.read') && scope !== 'audit.read');
  for (const scopes of [ofConsole, ['audit.read']])
    t.strictSame(
      types.filter((type) => !readerOf(scopes, () => undefined).maySee(type)),
      [],
    );

  const other = createHarness(t);
  const credential = await other.bootstrap();
  const token = await other.token(credential.client_id, credential.client_secret, ofConsole.join(' '));
  const read = async (path: string) => (await other.send('GET', `/v1/timeline${path}`, { token })).body;
  const keys = { 1: other.views.peers.list()[0].public_key, 2: other.views.peers.list()[0].public_key };
  const missing = new Set(types);
  for (const { type, entity, data } of samplesFor(keys).filter(({ type }) => missing.has(type))) {
    const from = other.log.head;
    other.log.append([{ type, entity, data }], {
      actor: { kind: 'system', id: null, address: null },
      correlationId: type,
    });
    const { events } = await read(`/events?order=desc&limit=9`);
    const { total, other_events } = await read(`/difference?from=${from}`);
    if (
      events.some((one) => one.type === type) &&
      (total > 0 || other_events.some((one) => one.type === type))
    )
      missing.delete(type);
  }
  t.strictSame([...missing], [], 'each is in Audit and in Changes');
});

t.test("the event of an access rule has the rule's reason", async (t) => {
  const other = createHarness(t);
  const credential = await other.bootstrap();
  const token = await other.token(credential.client_id, credential.client_secret);
  const [rule] = samplesFor({}).filter(({ type }) => type === 'access.rule_added');
  other.log.append([{ ...rule, data: { ...rule.data, reason: 'ticket 7' } }], {
    actor: { kind: 'system', id: null, address: null },
    correlationId: 'rule',
  });
  const { body } = await other.send('GET', '/v1/timeline/events?search=ticket', { token });
  t.match(body.events, { length: 1, 0: { type: 'access.rule_added', reason: 'ticket 7' } });
});

t.test('no command deletes the host itself, or the cluster that it joined', async (t) => {
  const undos = async (from: number, host: Parameters<typeof undoCommand>[2]) => {
    const changes: Change[] = (await get(`/difference?from=${from}`)).body.changes;
    return changes
      .filter(({ resource }) => resource === 'peers')
      .map((one) => undoCommand(one, changes, host));
  };
  const id = agent.log.origin;
  t.strictSame(new Set(await undos(0, { id })), new Set([undefined]));
  t.strictSame(await undos(alone, { id }), [`arctic peers delete ${paris}`]);
  t.strictSame(await undos(alone, { id, reach: [] }), [undefined], 'a limited member deletes no peer');
});

t.test('pages, and bad questions', async (t) => {
  for (const order of ['asc', 'desc']) {
    const { events, next_cursor } = (await get(`/events?order=${order}&limit=3`)).body;
    const rest = (await get(`/events?order=${order}&cursor=${next_cursor}`)).body.events;
    t.same([...events, ...rest], (await get(`/events?order=${order}`)).body.events);
  }
  for (const path of ['/state?at=soon', '/events?kind=all', '/export?since=x', '?buckets=0', '/difference'])
    t.equal((await get(path)).status, 400, path);
});

t.test('an outage is part of the past', async (t) => {
  const context = { actor: { kind: 'system', id: null, address: null }, correlationId: 'test' } as const;
  agent.log.append(
    [
      ...FIRST_PASSES,
      { type: 'peer.unreachable', entity: paris, data: { peer_id: paris, reason: 'timeout' } },
      { type: 'agent.stopped', entity: 'agent', data: { reason: 'SIGTERM' } },
    ],
    context,
  );
  const states = async (back: number) =>
    (await get(`/observations?at=${agent.log.head - back}`)).body.observations.map(
      ({ state }: { state: string }) => state,
    );
  t.same(
    [await states(2), await states(1), await states(0)],
    [
      ['up', 'up', 'up'],
      ['up', 'down', 'up'],
      ['down', 'down'],
    ],
  );
  t.match((await get(`/observations?at=${agent.log.head}`)).body.observations, [
    { id: agent.log.origin, state: 'down', reason: 'agent stopped' },
    { traffic: 'direct', reason: 'bypassed and NOT encrypted: agent stopped (SIGTERM)' },
  ]);
});

t.test('the command to copy undoes its change', async (t) => {
  const state = async () =>
    JSON.stringify((await get('/state')).body, (key, value) =>
      ['id', 'position', 'time'].includes(key) ? undefined : value,
    );
  const [{ id }] = (await get('/state')).body.services;
  await type(`arctic services update ${id} --name="-it's \\$(odd)"`);
  for (const line of [
    `services update ${id} --name plain --bandwidth-limit 5 --requires-interface --desired-ipv4 10.8.0.5/24`,
    `routes update 1 --service ${id} --priority 9 --source-cidr 10.9.0.0/16`,
    `routes add --service ${id} --priority 1 --dest-cidr 10.10.0.0/16`,
    `routes update 1 --service ${id} --include-local`,
    `routes delete 1 --service ${id}`,
    'services create --name other --target-peer paris',
    'peers update paris --name lyon --address 192.0.2.9:8080',
    `services delete ${id}`,
  ]) {
    const [before, from] = [await state(), agent.log.head];
    await type(`arctic ${line}`);
    const changes: Change[] = (await get(`/difference?from=${from}`)).body.changes;
    for (const change of changes)
      await type(undoCommand(change, changes, { id: agent.log.origin }) ?? 'no command');
    t.equal(await state(), before, line);
    t.same([...new Set(changes.map(({ by }) => by?.actor))], ['first-admin']);
    t.ok(
      changes.every(({ by, fields }) => fields.every((one) => one.by?.position === by?.position)),
      'one event made it',
    );
  }
});

t.test("a service's events leave out other things, and name the old values", async (t) => {
  const since = agent.log.head + 1;
  await type('arctic services create --name plotted --target-peer paris --bandwidth-limit 50');
  await type('arctic services create --name other --target-peer paris');
  await type('arctic credentials create --name unrelated');
  await type('arctic services update plotted --bandwidth-limit 70');
  await type('arctic routes add --service other --priority 0 --dest-cidr 10.77.0.0/16');
  await type('arctic peers update paris --address 192.0.2.9:8080');
  const { id } = (await get('/state')).body.services.find(({ name }: { name: string }) => name === 'plotted');
  const { events } = (await get(`/events?since=${since}&about=${id}`)).body;
  t.strictSame(
    events.map(({ type }: { type: string }) => type),
    ['service.created', 'service.updated', 'peer.updated'],
  );
  t.match(events[1].text, 'bandwidth limit from 50 Mbit/s to 70 Mbit/s');
});

t.test(
  'the console has a strict policy, serves only its files, and is closed on an internal peer',
  async (t) => {
    t.match(await agent.send('GET', '/console'), {
      status: 200,
      headers: { 'content-security-policy': /^default-src 'none'; script-src 'self';/ },
    });
    t.equal((await agent.send('GET', '/console/..%2fbuild.json')).status, 404);
    await type('arctic peers update first --api-access internal');
    for (const path of ['/console', '/console/main.js']) t.equal((await agent.send('GET', path)).status, 403);
  },
);
