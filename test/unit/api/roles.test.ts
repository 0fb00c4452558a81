/** A full member's API towards a limited member that has a changed program. */

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import t from 'tap';
import { createTokens } from '../../../src/identity/tokens.ts';
import { systemRandom } from '../../../src/vocabulary/clock.ts';
import { createIds } from '../../../src/vocabulary/ids.ts';
import { withBranch } from './branch.ts';

t.test("its key signs no token, and its signature opens only a site's operations", async (t) => {
  const { send, clock, client, token, theirs, asBranch } = await withBranch(t);
  const ids = createIds({ clock, random: systemRandom });
  const forged = createTokens({ identity: theirs, clock, ids, issuers: () => [] }).issue(client, ['admin']);
  t.match(await send('GET', '/v1/peers', { token: forged }), { status: 401 });
  t.match(await asBranch('GET', '/v1/credentials'), { status: 403 });
  t.match(
    await asBranch('POST', '/v1/invitations', { token, body: {} }),
    { status: 403 },
    'also with a token',
  );
});

t.test('its requests are recorded in its own name, within a budget', async (t) => {
  const { log, identity, branch, asBranch } = await withBranch(t);
  const { body } = await asBranch('POST', '/v1/services', { body: { target_peer_id: identity.peerId } });
  t.match(log.read({ types: ['service.created'] }), [
    { actor: { kind: 'peer', id: branch, address: '127.0.0.1' }, data: { source_peer_id: branch } },
  ]);
  const add = (from: number) => {
    const routes = Array.from({ length: 1_500 }, (_, at) => ({
      priority: from + at,
      dest_cidr: '10.2.1.0/24',
    }));
    return asBranch('POST', `/v1/services/${body.id}/routes`, { body: { routes } });
  };
  t.match(await add(0), { status: 201 });
  t.match(await add(2_000), { status: 403, body: { error: /at most 2000 events a day/ } });
});

t.test("the widest reach does not include the exit's loopback or link-local addresses", async (t) => {
  const { send, token, identity, branch, asBranch } = await withBranch(t);
  await send('PUT', `/v1/peers/${branch}`, { token, body: { reach: ['0.0.0.0/0', '::/0'] } });
  const exit = { target_peer_id: identity.peerId };
  const path = `/v1/services/${(await asBranch('POST', '/v1/services', { body: exit })).body.id}`;
  const add = (dest_cidr: string) =>
    asBranch('POST', `${path}/routes`, { body: { routes: [{ priority: 1, dest_cidr }] } });
  for (const network of ['0.0.0.0/32', '0.0.0.0/8', '::/128'])
    t.match(await add(network), { status: 403, body: { error: /loopback/ } }, network);
  t.match(await add('0.0.0.0/0'), { status: 201 });
  t.match(await add('169.254.7.2/32'), { status: 403, body: { error: /may not route to/ } }, 'link-local');
  await send('PUT', `/v1/peers/${branch}`, { token, body: { reach: ['169.254.7.0/24'] } });
  t.match(await add('169.254.7.2/32'), { status: 201 }, 'a reach that names it');
});

t.test('in a transparent service it uses only source networks that a full member has named', async (t) => {
  const { send, token, identity, branch, asBranch } = await withBranch(t);
  const ends = { source_peer_id: branch, target_peer_id: identity.peerId };
  const body = { ...ends, transport_type: 'tcp', requires_interface: true, fully_transparent: true };
  const path = `/v1/services/${(await send('POST', '/v1/services', { token, body })).body.id}/routes`;
  const route = (source_cidr?: string) => ({
    routes: [{ priority: 1, dest_cidr: '10.2.1.0/24', source_cidr }],
  });
  const codes = async () =>
    (await send('GET', '/v1/cluster/status', { token })).body.conditions.map(
      ({ code }: { code: string }) => code,
    );
  await send('POST', path, { token, body: route('10.1.0.0/16') });
  t.match(await asBranch('POST', path, { body: route('10.1.7.0/24') }), { status: 201 });
  const refusal = { status: 403, body: { error: /only source networks/ } };
  for (const source of ['10.3.0.0/24', '10.0.0.0/8', undefined])
    t.match(await asBranch('POST', path, { body: route(source) }), refusal, source ?? 'no source');
  t.match(await asBranch('PUT', `${path}/1`, { body: { source_cidr: '10.3.0.0/24' } }), refusal);
  t.notOk((await codes()).includes('service-any-source'));
  await send('POST', path, { token, body: route() });
  t.ok((await codes()).includes('service-any-source'));
});

t.test('a request that is forwarded to it carries a token that works nowhere else', async (t) => {
  const seen: string[] = [];
  const server = createServer(({ headers }, answer) => {
    seen.push(String(headers.authorization).replace('Bearer ', ''));
    answer.setHeader('content-type', 'application/json').end('{"peers":[],"next_cursor":null}');
  }).listen(0, '127.0.0.1');
  t.teardown(() => void server.close().closeAllConnections());
  await once(server, 'listening');
  const { send, token, branch } = await withBranch(
    t,
    `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
  );
  t.match(await send('GET', '/v1/peers', { token, headers: { 'x-arctic-peer': branch } }), { status: 200 });
  t.equal(seen.length, 1);
  t.match(await send('GET', '/v1/peers', { token: seen[0] }), { status: 401, body: { error: /wrong aud/ } });
});
