/** A site's request counts once, with its own body, under its own name, and within its share. */
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import type { AnyEvent } from '../../../events/envelope.ts';
import { GENESIS_HASH, hashOf, signTransaction } from '../../../events/proof/chain.ts';
import { PROOF_HEADER, writeProof } from '../../../src/api/auth/site-proof.ts';
import { createUsedHops } from '../../../src/api/auth/used-hops.ts';
import { createIds, newClientId, newEventId } from '../../../src/vocabulary/ids.ts';
import { formatHlc } from '../../../src/vocabulary/time/hlc.ts';
import { random } from '../local-peer.ts';
import { withBranch } from './branch.ts';

const PATH = '/v1/services';

t.test('a request is served once, however its header is spelled', async (t) => {
  const { send, identity, headersOf, sign } = await withBranch(t);
  const body = { target_peer_id: identity.peerId };
  const headers = sign(headersOf('POST', PATH), body);
  t.match(await send('POST', PATH, { headers, body }), { status: 201 });
  const hop = headers['x-arctic-hop'];
  for (const again of [hop, `${hop}=`, hop.replace(' ', ' 0')])
    t.match(await send('POST', PATH, { headers: sign({ ...headers, 'x-arctic-hop': again }, body), body }), {
      status: 401,
      body: { error: /cannot be replayed/ },
    });
});

t.test('a dry run of a site has its rights, and changes nothing', async (t) => {
  const { log, identity, asBranch } = await withBranch(t);
  const { body } = await asBranch('POST', PATH, { body: { target_peer_id: identity.peerId } });
  const { head } = log;
  const add = (dest_cidr: string) =>
    asBranch('POST', `/v1/dry-run/services/${body.id}/routes`, {
      body: { routes: [{ priority: 1, dest_cidr }] },
    });
  t.match((await add('10.2.1.0/24')).body, {
    effect: { changes: [{ kind: 'carried', entry: { name: 'branch' } }] },
  });
  t.equal((await add('10.9.0.0/24')).status, 403, 'outside its reach');
  t.equal((await asBranch('DELETE', '/v1/dry-run/peers/self')).status, 403);
  t.equal(log.head, head);
});

t.test('a change is not served again after a restart', async (t) => {
  const { log, clock, branch } = await withBranch(t);
  const hop = { from: branch, at: clock.now(), address: '', id: 'a' };
  await createUsedHops({ log, clock }).add(hop, true);
  const restarted = createUsedHops({ log, clock });
  t.ok(restarted.has(hop, true));
  t.notOk(restarted.has({ ...hop, id: 'b', at: hop.at + 1_000 }, true));
});

t.test('the signature covers the body and the headers', async (t) => {
  const { send, identity, theirs, headersOf } = await withBranch(t);
  const raw = JSON.stringify({ target_peer_id: identity.peerId, name: 'signed' });
  const signed = () => {
    const headers = { ...headersOf('POST', PATH), 'idempotency-key': 'k' };
    return { ...headers, [PROOF_HEADER]: writeProof(theirs, headers, raw) };
  };
  const changed = {
    'no proof': { raw, headers: headersOf('POST', PATH) },
    'another body': { raw: raw.replace('signed', 'other'), headers: signed() },
    'no body': { headers: signed() },
    'another key': { raw, headers: { ...signed(), 'idempotency-key': 'l' } },
    'another operator': { raw, headers: { ...signed(), 'x-arctic-site-client': 'recovery' } },
    'the proof of another request': { raw, headers: { ...signed(), [PROOF_HEADER]: signed()[PROOF_HEADER] } },
  };
  for (const [what, request] of Object.entries(changed))
    t.match(await send('POST', PATH, request), { status: 401 }, what);
  t.match(await send('POST', PATH, { raw, headers: signed() }), { status: 201 });
});

t.test("slow requests take no slot of the head office's", async (t) => {
  const { send, token, identity, asBranch, headersOf, sign, listening } = await withBranch(t);
  const { body } = await asBranch('POST', PATH, { body: { target_peer_id: identity.peerId } });
  const path = `${PATH}/${body.id}/routes`;
  const { port } = await listening();
  const sockets = Array.from({ length: 12 }, () => {
    const lines = Object.entries(sign(headersOf('POST', path))).map(
      ([name, value]) => `${name}: ${value}\r\n`,
    );
    const socket = connect(port, '127.0.0.1').on('error', () => {});
    socket.write(`POST ${path} HTTP/1.1\r\nhost: hq\r\n${lines.join('')}`);
    socket.write('content-type: application/json\r\ncontent-length: 9999\r\n\r\n ');
    return socket;
  });
  const drip = setInterval(() => sockets.map((socket) => socket.write(' ')), 200);
  await sleep(500);
  const routes = [{ priority: 1, dest_cidr: '10.9.0.0/24' }];
  t.match(await send('POST', path, { token, body: { routes } }), { status: 201 });
  clearInterval(drip);
  for (const socket of sockets) socket.destroy();
});

t.test('a site leaves services of the license, and imitates no name', async (t) => {
  const { send, token, identity, branch, asBranch } = await withBranch(t);
  const create = (name: string) =>
    asBranch('POST', PATH, { body: { name, target_peer_id: identity.peerId } });
  const own = (name: string) => send('POST', PATH, { token, body: { name, target_peer_id: branch } });
  const { body } = await own('hq-paris');
  for (const name of ['HQ-Paris', 'hq-p\u0430ris', 'hq\u2011paris ', 'hq-\u200bparis', body.id, 'svc_0'])
    t.match(await create(name), { status: 403, body: { error: /may not choose a name/ } }, name);
  const statuses: number[] = [];
  for (let at = 0; at < 7; at += 1) statuses.push((await create(`s${at}`)).status);
  t.same(statuses, [201, 201, 201, 201, 201, 403, 403]);
  t.match(await own('urgent'), { status: 201 });
});

t.test("a site's credential neither takes nor passes for a name of the cluster", async (t) => {
  const { send, token, client, clock, log, identity, branch, theirs, headersOf, sign } = await withBranch(t);
  const ids = createIds({ clock, random });
  const [admin, monitor] = [newClientId(ids), newClientId(ids)];
  const [created] = log.read({ types: ['credential.created'] });
  let prev_hash = GENESIS_HASH;
  const events = [
    [admin, 'first-admin'],
    [monitor, 'monitor'],
  ]
    .flatMap(([entity, name]) => [
      { type: 'credential.created', entity, data: { ...created?.data, client_id: entity, shared: false } },
      { type: 'credential.named', entity, data: { name } },
    ])
    .map((said, at) => {
      const place = { id: newEventId(ids), origin: branch, seq: at + 1, hlc: formatHlc(clock.now(), 0) };
      const event = { ...created, ...place, ...said, prev_hash } as AnyEvent;
      prev_hash = hashOf(event);
      return { ...event, hash: prev_hash, signature: signTransaction(theirs, prev_hash) };
    });
  t.match(await log.writes.run(log.receiving(branch, theirs.publicKey, events)), { kind: 'appended' });
  const body = { name: 'own', target_peer_id: identity.peerId };
  await send('POST', PATH, {
    headers: sign({ ...headersOf('POST', PATH), 'x-arctic-site-client': admin }, body),
    body,
  });

  const get = (path: string) => send('GET', path, { token });
  t.match((await get('/v1/history?of=own')).body.events, [{ actor_name: 'branch/first-admin' }]);
  t.match((await get('/v1/audit?format=report')).text, /"branch\/first-admin",[^\n]*service own created/);
  t.match((await get('/v1/history?of=first-admin')).body.matches, [{ id: client }, { id: admin }]);
  t.match(await send('POST', '/v1/credentials', { token, body: { name: 'monitor' } }), { status: 201 });
});
