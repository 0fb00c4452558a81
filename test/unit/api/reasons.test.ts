import t, { type Test } from 'tap';
import { PROOF_HEADER, writeProof } from '../../../src/api/auth/site-proof.ts';
import { withBranch } from './branch.ts';
import { createHarness } from './harness.ts';

const because = (reason: string) => ({ 'x-arctic-reason': encodeURIComponent(reason) });
const route = (dest_cidr: string) => ({ priority: 1, dest_cidr });

async function withService(t: Test) {
  const scene = await withBranch(t);
  const { send, token, branch } = scene;
  const body = { name: 'web', target_peer_id: branch };
  const created = await send('POST', '/v1/services', { token, body, headers: because('CHG-1') });
  const get = async (url: string) => (await send('GET', url, { token })).body;
  return { ...scene, created, get, path: `/v1/services/${created.body.id}` };
}

t.test('the reason is signed with its change, and stands in every answer about it', async (t) => {
  const { send, token, log, created, path, get } = await withService(t);
  t.match(created, { status: 201, body: { name: 'web', version: 1 } });
  const reason = '=1+1; 打印机 "neu" <b>שלום</b> 100%';
  const before = log.head;
  const body = { routes: [route('10.1.0.0/16'), route('10.3.0.0/16')] };
  const headers = { 'x-request-id': 'ticket', 'idempotency-key': 'k', ...because(reason) };
  const added = await send('POST', `${path}/routes`, { token, body, headers });
  t.same((await send('POST', `${path}/routes`, { token, body, headers })).body, added.body);
  const [first, ...rest] = log.read({ after: before, stream: 'config' });
  t.match(first, { type: 'change.explained', data: { reason, events: rest.length }, signature: null });
  t.equal(rest.filter(({ signature }) => signature !== null).length, 1, 'in one transaction');
  await send('PUT', path, {
    token,
    body: { bandwidth_limit_mbps: 5 },
    headers: { 'x-request-id': 'ticket' },
  });

  const reasons = (events: readonly { reason?: string }[]) => events.map((one) => one.reason);
  t.same(reasons((await get('/v1/history?of=web')).events), ['CHG-1', reason, reason, undefined]);
  t.same(reasons((await get('/v1/which?address=10.3.0.1')).now.route.events), ['CHG-1', reason, undefined]);
  t.match((await get(`/v1/timeline/difference?from=${before}`)).changes.at(-1), { by: { reason } });
  const report = await send('GET', '/v1/audit?annotate=true&type=route.added', { token });
  t.equal(report.text.split('priority 1 -- reason: =1+1; 打印机 ""neu""').length, 3);
});

t.test('a request that changes nothing writes no reason', async (t) => {
  const { send, token, log, path } = await withService(t);
  const headers = because('nothing');
  await send('PUT', path, { token, body: { name: 'web' }, headers });
  await send('PUT', path, { token, body: { transport_type: 'x' }, headers });
  const { body } = await send('POST', '/v1/cluster/lock', { token, headers });
  await send('DELETE', '/v1/cluster/lock', {
    token,
    headers: { ...headers, 'x-arctic-fence': String(body.lock.fence) },
  });
  t.equal(log.read({ entity: 'change' }).length, 1);
});

t.test('a reason is one bounded line of text', async (t) => {
  const { send, token, path, get } = await withService(t);
  let limit = 0;
  const change = (header: string) =>
    send('PUT', path, {
      token,
      body: { bandwidth_limit_mbps: ++limit },
      headers: { 'x-arctic-reason': header },
    });
  for (const bad of ['x'.repeat(501), '%1b[2J', '%c2%9b', '%ff', '%ed%a0%80'])
    t.match(await change(bad), { status: 400, body: { error: /X-Arctic-Reason/ } }, bad.slice(0, 9));
  const stored = {
    [encodeURIComponent('🧊'.repeat(500))]: '🧊'.repeat(500),
    [Buffer.from('Zürich, 50% more').toString('latin1')]: 'Zürich, 50% more',
    'one%0D%0Atwo': 'one two',
    '%E2%80%AEturned': '\ufffdturned',
    '%20': undefined,
  };
  for (const [header, reason] of Object.entries(stored)) {
    t.match(await change(header), { status: 200 });
    t.equal((await get('/v1/history?of=web')).events.at(-1).reason, reason);
  }
});

t.test("a full member writes a site's reason, which the site has signed", async (t) => {
  const { send, identity, theirs, headersOf, get } = await withService(t);
  const raw = JSON.stringify({ target_peer_id: identity.peerId, name: 'till' });
  const given = { ...headersOf('POST', '/v1/services'), ...because('new till') };
  const headers = { ...given, [PROOF_HEADER]: writeProof(theirs, given, raw) };
  t.match(await send('POST', '/v1/services', { raw, headers: { ...headers, ...because('other') } }), {
    status: 401,
  });
  t.match(await send('POST', '/v1/services', { raw, headers }), { status: 201 });
  t.match((await get('/v1/history?of=till')).events, [{ reason: 'new till' }]);
});

t.test('a host that may still join as a limited member keeps its reasons to itself', async (t) => {
  const { send, bootstrap, token: signIn, log } = createHarness(t);
  const { client_id, client_secret } = await bootstrap();
  const token = await signIn(client_id, client_secret);
  await send('POST', '/v1/credentials', {
    token,
    body: { name: 'ops', scopes: ['admin'] },
    headers: because('first'),
  });
  t.match(log.read({ entity: 'change' }), [{ type: 'change.explained_locally', stream: 'local' }]);
  t.match((await send('GET', '/v1/history?of=ops', { token })).body.events, [{ reason: 'first' }]);
});
