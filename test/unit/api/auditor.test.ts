/** The scope `audit.read`, and the record of refusals. */
import t from 'tap';
import { createHarness } from './harness.ts';

t.setTimeout(120_000);
const MINUTE = 60_000;

async function given(t: Parameters<typeof createHarness>[0], scopes: readonly string[]) {
  const agent = createHarness(t);
  const admin = await agent.admin();
  const made = (await agent.send('POST', '/v1/credentials', { token: admin, body: { name: 'eve', scopes } }))
    .body;
  const signIn = (client_secret: string, client_id = made.client_id) =>
    agent.send('POST', '/v1/oauth/token', {
      form: { grant_type: 'client_credentials', client_id, client_secret },
    });
  const recorded = (type: string) => agent.log.read({ types: [type] });
  return {
    ...agent,
    admin,
    made,
    signIn,
    recorded,
    token: await agent.token(made.client_id, made.client_secret),
  };
}

t.test('a copy of a record gives history.read no raw events', async (t) => {
  const { send, token } = await given(t, ['history.read']);
  const statusOf = async (request: string) =>
    (
      await send(
        'GET',
        `/v1/copies/peer_01JD0000000000000000000000/query?${new URLSearchParams({ request })}`,
        { token },
      )
    ).status;
  t.equal(await statusOf('/v1/problems?at=1'), 404, 'the request is allowed, and there is no such copy');
  for (const path of ['/v1/events', '/v1/%65vents', '/v1/replay/../events', '/v1/replay/verify'])
    t.equal(await statusOf(path), 400, path);
});

t.test('an auditor exports, and gets nothing that grants access', async (t) => {
  const { send, admin, token, made, recorded } = await given(t, ['audit.read']);
  t.same(made.scopes, ['audit.read']);
  t.notMatch(JSON.stringify(recorded('credential.created')), made.client_id, 'older agents do not know it');
  const { signature } = (await send('GET', '/v1/license', { token: admin })).body;
  t.match((await send('GET', '/v1/audit?without_license=false', { token: admin })).text, signature);
  for (const path of [
    'audit',
    'audit?format=csv',
    'audit?format=report',
    'audit?type=license.installed',
    'license',
  ]) {
    const { status, text } = await send('GET', `/v1/${path}`, { token });
    t.same([status, text.includes(signature)], [200, false], path);
  }
  for (const path of ['audit?without_license=false', 'events', 'replay', 'peers', 'credentials'])
    t.equal((await send('GET', `/v1/${path}`, { token })).status, 403, path);
  await send('DELETE', `/v1/credentials/${made.client_id}`, { token: admin });
  t.equal((await send('GET', '/v1/audit', { token })).status, 401);
});

t.test('admin includes the scope', async (t) => {
  const { send, admin } = await given(t, ['peers.read']);
  const create = (...scopes: string[]) => send('POST', '/v1/credentials', { token: admin, body: { scopes } });
  t.hasStrict(await create('audit.read', 'admin'), { status: 201, body: { scopes: ['admin'] } });
});

t.test('refused changes are recorded with their credential, at a bounded rate', async (t) => {
  const { send, token, made, admit, recorded, lines, clock, api } = await given(t, ['peers.read']);
  const rome = admit('rome');
  await send('GET', '/v1/services', { token });
  await send('DELETE', `/v1/peers/${rome}`, { token });
  await send('DELETE', '/v1/invitations/a-secret', { token });
  await send('DELETE', `/v1/peers/${rome}`);
  const actor = { kind: 'client', id: made.client_id, address: '127.0.0.1' };
  t.same(
    recorded('credential.refused').map(({ actor, data }) => [actor, data]),
    [`/v1/peers/${rome}`, '/v1/invitations/:id'].map((path) => [
      actor,
      { method: 'DELETE', path, code: 'FORBIDDEN', attempts: 1 },
    ]),
  );
  t.same(
    lines
      .map((line) => JSON.parse(line))
      .filter(({ status }) => status === 403)
      .map(({ level, client_name }) => [level, client_name]),
    Array(3).fill([30, 'eve']),
    'the journal names the credential',
  );
  for (let n = 0; n < 28; n += 1) await send('DELETE', `/v1/peers/${rome}`, { token });
  t.equal(recorded('credential.refused').length, 10);
  clock.advance(6 * MINUTE);
  for (let n = 0; n < 3; n += 1) await send('DELETE', `/v1/peers/${rome}`, { token });
  await api.stop();
  t.match(recorded('credential.refused').slice(10), [{ data: { attempts: 21 } }, { data: { attempts: 2 } }]);
});

t.test('a stranger who knows a client id cannot keep the log growing', async (t) => {
  const { send, admin, token, made, signIn, recorded, clock, log } = await given(t, ['peers.read']);
  const failures = () => recorded('credential.sign_in_failed');
  const head = log.head;
  await signIn('wrong', 'cli_01JD0000000000000000000000');
  t.equal(log.head, head, 'an unknown client leaves no event');
  await signIn('wrong');
  await signIn('wrong');
  t.same(
    failures().map(({ entity, actor, data }) => [entity, actor, data]),
    [
      [
        made.client_id,
        { kind: 'system', id: null, address: '127.0.0.1' },
        { reason: 'wrong secret', attempts: 1 },
      ],
    ],
  );
  for (let n = 0; n < 10; n += 1) {
    clock.advance(5 * MINUTE);
    t.equal((await signIn('wrong')).status, 401);
  }
  t.equal(log.head, head + 3);
  await send('DELETE', `/v1/credentials/${made.client_id}`, { token: admin });
  await send('GET', '/v1/peers', { token });
  t.match(
    failures().at(-1),
    { data: { reason: 'revoked' } },
    'wrong secrets do not hide the use of the right one',
  );
  for (let day = 0; day < 10; day += 1) {
    clock.advance(1_440 * MINUTE);
    for (const secret of ['wrong', made.client_secret]) await signIn(secret);
  }
  t.equal(failures().length, 6);
});

t.test('a use of the credential renews the bound, and the count is not lost', async (t) => {
  const { made, signIn, recorded, clock } = await given(t, ['peers.read']);
  for (const secret of [...Array(5).fill('wrong'), made.client_secret, 'wrong']) {
    clock.advance(20 * MINUTE);
    await signIn(secret);
  }
  t.same(
    recorded('credential.sign_in_failed').map(({ data }) => Object(data).attempts),
    [1, 1, 1, 3],
  );
});

t.test('a token request without a client is challenged', async (t) => {
  const { send } = await given(t, ['peers.read']);
  t.hasStrict(await send('POST', '/v1/oauth/token', { form: { grant_type: 'client_credentials' } }), {
    status: 401,
    headers: { 'www-authenticate': 'Basic realm="arctic"' },
    body: { error: 'invalid_client' },
  });
});
